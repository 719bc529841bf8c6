//! Records as JSON, and back.

use prost_reflect::DynamicMessage;

use super::*;

fn with_field(declaration: &str) -> ProtobufSchema {
    let imports = ["duration", "timestamp", "struct", "wrappers"];
    let imports = imports.map(|name| format!("import 'google/protobuf/{name}.proto';")).concat();
    let others = "enum E { A = 0; B = 1; }";
    schema(&proto3(&format!("{imports} message M {{ {declaration} v = 1; }} {others}")))
}

#[test]
fn every_type_comes_back_as_it_went_in_and_as_the_library_writes_it() {
    for (kind, value) in [
        ("int32", "-2147483648"),
        ("int64", "-9223372036854775808"),
        ("uint32", "4294967295"),
        ("uint64", "18446744073709551615"),
        ("sint32", "-2147483648"),
        ("sint64", "9223372036854775807"),
        ("fixed32", "4294967295"),
        ("sfixed32", "-2"),
        ("fixed64", "9007199254740993"),
        ("sfixed64", "-2"),
        ("repeated float", r#"[0.1,-0.0,1e30,"NaN","-Infinity"]"#),
        ("double", "0.30000000000000004"),
        ("bool", "true"),
        ("optional bool", "false"),
        ("repeated string", r#"["é\n\"[",""]"#),
        ("bytes", r#""/+8=""#),
        ("repeated E", r#"["B",7]"#),
        ("map<sint64, E>", r#"{"-1":"B"}"#),
        ("map<bool, M>", r#"{"true":{"v":{}}}"#),
        ("google.protobuf.Timestamp", r#""2030-01-31T12:00:00.500Z""#),
        ("google.protobuf.Timestamp", r#"{"seconds":9223372036854775807,"nanos":-1}"#),
        ("google.protobuf.Duration", r#""-0.500s""#),
        ("google.protobuf.Int64Value", "0"),
        ("google.protobuf.Struct", r#"{"a":[null,1.5,"x",true,{},[]]}"#),
        ("google.protobuf.Value", "null"),
    ] {
        let (schema, json) = (with_field(kind), format!("{{\"v\":{value}}}"));
        let payload = schema.encode(&json, None).unwrap();
        assert_eq!(schema.decode(&payload).unwrap(), json);
        let message = schema.file.messages().next().unwrap();
        let read = DynamicMessage::decode(message, &payload[1..]).unwrap();
        assert_eq!(prost::Message::encode_to_vec(&read), payload[1..], "{kind}");
    }
}

#[test]
fn fields_keep_their_names_and_order_and_show_defaults_without_presence() {
    let order = schema(ORDER);
    let empty = r#"{"order_id":0,"lines":{},"sizes":[],"flags":{}}"#;
    assert_eq!(order.decode(&[0]).unwrap(), empty);
    assert_eq!(order.encode(empty, None).unwrap(), [0]);
    for json in [r#"{"order_id":7}"#, r#"{"orderId":"7"}"#, r#"{"id":7.0,"email":null}"#] {
        assert_eq!(order.encode(json, None).unwrap(), [0, 16, 7]);
    }
    assert_eq!(order.encode(r#"{"sizes":[1,2]}"#, None).unwrap(), [0, 48, 1, 48, 2]);
}

#[test]
fn groups_come_back() {
    let json = r#"{"id":1,"item":[{"size":2},{}],"pick":{"which":0},"codes":[3]}"#;
    let payload = schema(LEGACY).encode(json, None).unwrap();
    assert_eq!(payload, [0, 8, 1, 59, 8, 2, 60, 59, 60, 75, 8, 0, 76, 82, 4, 3, 0, 0, 0]);
    assert_eq!(schema(LEGACY).decode(&payload).unwrap(), json);
}

#[test]
fn repeated_values_merge_as_the_wire_format_says() {
    let fields = "int32 a = 1; M m = 2; oneof o { int32 x = 3; int32 y = 4; }";
    let merging = schema(&proto3(&format!("message M {{ {fields} }}")));
    let payload = [0, 8, 1, 18, 2, 8, 5, 32, 1, 8, 2, 18, 2, 32, 6, 24, 3, 120, 9];
    assert_eq!(merging.decode(&payload).unwrap(), r#"{"a":2,"m":{"a":5,"y":6},"x":3}"#);
    let entries = [0, 10, 4, 8, 1, 16, 1, 10, 0, 10, 4, 8, 1, 16, 2];
    assert_eq!(with_field("map<int32, int32>").decode(&entries).unwrap(), r#"{"v":{"0":0,"1":2}}"#);
}

#[test]
fn indexes_name_the_message() {
    let order = schema(ORDER);
    for (name, indexes) in [
        ("Order", &[0][..]),
        ("io.confluent.shop.Ack", &[2, 2]),
        ("Order.Line", &[4, 0, 0]),
        ("Note", &[4, 0, 4]),
    ] {
        assert_eq!(order.encode("{}", Some(name)).unwrap(), indexes);
    }
    for indexes in [[4, 0, 4], [4, 0, 2]] {
        assert_eq!(order.decode(&indexes).unwrap(), r#"{"body":""}"#);
    }
    assert_eq!(order.decode(&[2, 0]), order.decode(&[0]));
    assert_refused(order.decode(&[2, 4]), "no message with the record's index 2");
    assert_refused(order.decode(&[]), "does not begin with message indexes");
    assert_refused(order.encode("{}", Some("Nope")), "it has: io.confluent.shop.Order");
    let twice = schema("message A { message N {} } message B { message N {} }");
    assert_refused(twice.encode("{}", Some("N")), "several messages named N; it has: A.N, B.N");
}

#[test]
fn an_error_names_the_field_and_the_cause() {
    let order = schema(ORDER);
    for (json, cause) in [
        ("{", "not JSON"),
        ("[]", "Order: expected an object"),
        (r#"{"nope":1}"#, "Order.nope: io.confluent.shop.Order has no such field"),
        (r#"{"sizes":[1,2147483648]}"#, "Order.sizes[1]: expected a value of int32"),
        (r#"{"lines":{"a":{"count":0.5}}}"#, "Order.lines.a.count: expected a value of sint32"),
        (r#"{"card":"","credit":"NEW"}"#, "Order.credit: card is set too"),
        (r#"{"credit":"OLD"}"#, "expected a value of io.confluent.shop.State"),
        (r#"{"id":1,"order_id":1}"#, "set under two names"),
        (r#"{"placed_at":"today"}"#, "Order.placed_at: expected a time"),
    ] {
        assert_refused(order.encode(json, None), cause);
    }
    assert_refused(schema(LEGACY).encode("{}", None), "Legacy.id: the field is required");
    assert_refused(with_field("float").encode(r#"{"v":1e39}"#, None), "a value of float");
    assert_refused(order.decode(&[0, 26, 1, 255]), "Order.email: it is not UTF-8");
    assert_refused(order.decode(&[0, 24, 1]), "Order.email: the schema has string");
}
