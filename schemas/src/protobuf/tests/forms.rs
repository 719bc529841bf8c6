//! Text, descriptors, imports and the canonical form.

use prost_reflect::DescriptorPool;

use super::*;

#[test]
fn the_canonical_form_never_changes() {
    let both = format!("{}\n{}\n", schema(ORDER).canonical(), schema(LEGACY).canonical());
    assert_eq!(both, include_str!("canonical.txt"));
}

#[test]
fn both_forms_have_one_canonical_form() {
    for (text, descriptor) in [(ORDER, ORDER_DESCRIPTOR), (LEGACY, LEGACY_DESCRIPTOR)] {
        let (written, compiled) = (schema(text), schema(descriptor));
        assert_eq!(written.text(), text);
        assert_eq!(compiled.serialized(), descriptor.replace('\n', ""));
        for other in [descriptor, &written.serialized(), &compiled.text()] {
            assert_eq!(schema(other).canonical(), written.canonical());
        }
    }
}

#[test]
fn printed_text_compiles_to_its_descriptor() {
    let texts = [ORDER, LEGACY].map(schema);
    assert!(
        texts.iter().all(|written| {
            let again = schema(&super::super::print::print(&written.file));
            again.file.file_descriptor_proto() == written.file.file_descriptor_proto()
        }),
        "a printed text has another descriptor"
    );
}

#[test]
fn the_canonical_form_ignores_only_what_records_and_readers_cannot_see() {
    let map = "map<int32, int32>";
    let pairs: [(&str, &str, bool); 10] = [
        ("int32 a = 1; int32 b = 2;", "int32 b=2; /* /* */ int32 a=0x1; // c\n", true),
        ("int32 a_b = 1;", "int32 a_b = 1 [json_name = 'aB'];", true),
        ("M m = 1;", ".M m = 1;", true),
        (&format!("{map} a = 1; {map} b = 2;"), &format!("{map} b = 2; {map} a = 1;"), true),
        (
            &format!("{map} a = 1;"),
            "repeated AEntry a = 1; message AEntry { option map_entry = true;
                optional int32 key = 1; optional int32 value = 2; }",
            true,
        ),
        (&format!("{map} a = 1; message N {{}}"), &format!("message N {{}} {map} a = 1;"), false),
        ("message A {} message B {}", "message B {} message A {}", false),
        ("int32 a = 1;", "optional int32 a = 1;", false),
        ("int32 a = 1;", "int32 a = 1 [json_name = 'b'];", false),
        ("int32 a = 1;", "int32 a = 1 [deprecated = true];", false),
    ];
    for (one, other, is_same) in pairs {
        let form = |body| schema(&proto3(&format!("message M {{ {body} }}"))).canonical();
        assert_eq!(form(one) == form(other), is_same, "{one} and {other}");
    }
}

#[test]
fn a_reference_may_have_either_form_and_pass_on_its_imports() {
    let base = proto3("package a; message Base { int32 id = 1; }");
    let own = proto3("import 'c.proto'; message M { a.Base base = 1; }");
    for base in [schema(&base).serialized(), base] {
        let b = importing("import public 'a.proto';", &[("a.proto", &base)]).serialized();
        let all = [("a.proto", &*base), ("b.proto", &b), ("c.proto", "import public 'b.proto';")];
        let compiled = importing(&importing(&own, &all).serialized(), &all);
        assert_eq!(compiled.decode(&[0, 10, 2, 8, 7]).unwrap(), r#"{"base":{"id":7}}"#);
    }
}

#[test]
fn common_imports_are_built_in() {
    let google = "calendar_period color date datetime dayofweek decimal expr fraction interval \
        latlng localized_text money month phone_number postal_address quaternion timeofday";
    let google = google.split(' ').map(|name| format!("google/type/{name}"));
    let others = ["confluent/meta", "confluent/types/decimal", "confluent/type/variant"];
    let paths = google.chain(others.map(str::to_owned));
    let imports: String = paths.map(|path| format!("import '{path}.proto';")).collect();
    schema(&proto3(&format!("{imports} message M {{ confluent.type.Decimal price = 1; }}")));
}

#[test]
fn a_client_may_register_googles_own_files() {
    for file in DescriptorPool::global().files() {
        let text = base64::Engine::encode(&base64::prelude::BASE64_STANDARD, file.encode_to_vec());
        schema(&text);
        importing(&format!("import '{}';", file.name()), &[(file.name(), &text)]);
    }
}

#[test]
fn a_refusal_names_its_line_and_cause() {
    let references = referenced(&[("bad", "\n\nmessage {"), ("loop", "import 'loop';")]);
    for (text, cause) in [
        (" ", "the schema is empty"),
        ("abcd", "neither .proto text nor a valid descriptor"),
        ("// é\nedition = \"2023\";", "line 2, column 1: Protobuf editions are not supported"),
        ("YghlZGl0aW9ucw==", "Protobuf editions are not supported"),
        ("message M {\n optional int32 a = ; }", "line 2, column 21: expected an integer"),
        ("message M {\n", "line 1, column 12: expected"),
        ("message M {\n optional N a = 1; }", "line 2, column 11: name 'N' is not defined"),
        ("\nmessage M { reserved 1 to 5, 3; }", "line 2, column 1: the number 3 is in two"),
        ("\nimport 'x';", "line 2, column 1: import \"x\": no reference has this name"),
        ("import 'bad';", "import \"bad\": line 3, column 9: expected an identifier"),
        ("import 'loop';", "import \"loop\" is circular"),
        ("/* open", "line 1, column 1: the comment does not end"),
    ] {
        assert_refused(ProtobufSchema::parse(text, &references), cause);
    }
}
