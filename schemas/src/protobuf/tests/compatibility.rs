//! Each rule of compatibility, with a pair that passes and one that fails.

use super::*;
use crate::model::{MAX_INCOMPATIBILITIES, Sides};

const SIDES: Sides<'_> = Sides { reader: "the new schema", writer: "version 1" };

/// The rule, the writer's fields, those of a reader that passes, and of one that fails.
const PROTO3: [[&str; 4]; 19] = [
    ["MESSAGE_REMOVED", "message N {}", "message O {} message N {}", "message O {}"],
    ["FIELD_NAMED_TYPE_CHANGED", "A a = 1;", ".A renamed = 1;", "B a = 1;"],
    [
        "FIELD_NAMED_TYPE_CHANGED",
        "map<bool, A> a = 1;",
        "map<int32, A> b = 1;",
        "map<bool, B> a = 1;",
    ],
    ["FIELD_KIND_CHANGED", "A a = 1;", "repeated A a = 1;", "bytes a = 1;"],
    ["FIELD_KIND_CHANGED", "map<bool, A> a = 1;", "", "repeated A a = 1;"],
    ["FIELD_SCALAR_KIND_CHANGED", "map<bool, A> a = 1;", "", "map<string, A> a = 1;"],
    ["FIELD_SCALAR_KIND_CHANGED", "int32 a = 1;", "uint64 a = 1;", "sint32 a = 1;"],
    ["FIELD_SCALAR_KIND_CHANGED", "E a = 1;", "bool a = 1;", "string a = 1;"],
    ["FIELD_SCALAR_KIND_CHANGED", "sint32 a = 1;", "sint64 a = 1;", "int64 a = 1;"],
    ["FIELD_SCALAR_KIND_CHANGED", "string a = 1;", "bytes a = 1;", "uint32 a = 1;"],
    ["FIELD_SCALAR_KIND_CHANGED", "fixed32 a = 1;", "sfixed32 a = 1;", "float a = 1;"],
    ["FIELD_SCALAR_KIND_CHANGED", "fixed64 a = 1;", "sfixed64 a = 1;", "fixed32 a = 1;"],
    ["FIELD_SCALAR_KIND_CHANGED", "float a = 1;", "float b = 1;", "double a = 1;"],
    ["FIELD_NUMERIC_LABEL_CHANGED", "optional bool a = 1;", "bool a = 1;", "repeated bool a = 1;"],
    ["FIELD_NUMERIC_LABEL_CHANGED", "repeated bool a = 1;", "bool a = 1;", "optional bool a = 1;"],
    ["ONEOF_FIELD_REMOVED", "oneof o { A a = 1; B b = 2; }", "", "oneof o { A a = 1; }"],
    ["ONEOF_FIELD_REMOVED", "oneof o { A a = 1; B b = 2; }", "A a = 1; B b = 2;", "A a = 1;"],
    [
        "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
        "optional A a = 1; B b = 2;",
        "oneof o { A a = 1; A c = 3; } B b = 2;",
        "oneof o { A a = 1; B b = 2; }",
    ],
    [
        "FIELD_MOVED_TO_EXISTING_ONEOF",
        "oneof o { A a = 1; } B b = 2;",
        "oneof renamed { A a = 1; B c = 3; }",
        "oneof o { A a = 1; B b = 2; }",
    ],
];
const PROTO2: [[&str; 4]; 4] = [
    ["REQUIRED_FIELD_ADDED", "", "optional A a = 1;", "required A a = 1;"],
    ["REQUIRED_FIELD_REMOVED", "required A a = 1; optional B b = 2;", "required A a = 1;", ""],
    ["FIELD_KIND_CHANGED", "optional string a = 1;", "repeated string a = 1;", "optional A a = 1;"],
    [
        "FIELD_KIND_CHANGED",
        "optional group G = 1 {}",
        "repeated group G = 1 {}",
        "optional G g = 1; message G {}",
    ],
];

fn rules(reader: &ProtobufSchema, writer: &ProtobufSchema) -> Vec<&'static str> {
    reader.incompatibilities(writer, SIDES).unwrap().iter().map(|found| found.rule).collect()
}

#[test]
fn each_rule_has_a_pair_that_passes_and_one_that_fails() {
    for (syntax, table) in [("proto3", &PROTO3[..]), ("proto2", &PROTO2)] {
        let around = |fields| {
            let others = "message A { repeated M m = 1; } message B {} enum E { X = 0; }";
            schema(&format!("syntax = '{syntax}'; message M {{ {fields} }} {others}"))
        };
        for [rule, writer, passes, fails] in table {
            assert_eq!(rules(&around(passes), &around(writer)), [""; 0], "{writer} to {passes}");
            assert_eq!(rules(&around(fails), &around(writer)), [*rule], "{writer} to {fails}");
        }
    }
}

#[test]
fn the_package_and_every_message_must_stay() {
    let writer = schema("package a; message M { optional M m = 1; }");
    assert_eq!(rules(&schema("package a; message N {} message M {}"), &writer), [""; 0]);
    assert_eq!(rules(&schema("message M { optional M m = 1; }"), &writer), ["PACKAGE_CHANGED"]);
    assert_eq!(rules(&schema("package a; message N {}"), &writer), ["MESSAGE_REMOVED"]);
}

#[test]
fn a_refusal_leads_into_an_imported_message() {
    let [reader, writer] = ["string", "int32"].map(|kind| {
        let address = proto3(&format!("message Address {{ {kind} zip = 4; }}"));
        importing(&proto3("import 'a'; message Order { Address address = 1; }"), &[("a", &address)])
    });
    assert_eq!(
        reader.incompatibilities(&writer, SIDES).unwrap()[0].to_string(),
        "Order.address.zip: Field 4 is string in the new schema, but int32 in version 1. Keep it \
         as it was, and add a field with a new number. (FIELD_SCALAR_KIND_CHANGED)"
    );
}

#[test]
fn a_check_is_bounded() {
    let chain = |length: usize| {
        let link = |at| format!("message C{at} {{ C{0} a = 1; C{0} b = 2; }}", at + 1);
        let links = (0..length).map(link).collect::<String>() + &format!("message C{length} {{}}");
        importing(&proto3("import 'c'; message M { C0 c = 1; }"), &[("c", &proto3(&links))])
    };
    assert_eq!(rules(&chain(90), &chain(90)), [""; 0]);
    assert_refused(chain(200).incompatibilities(&chain(200), SIDES), "more than 100 deep");
    let many: String = (0..50).map(|at| format!("message M{at} {{}}")).collect();
    assert_eq!(rules(&schema("message N {}"), &schema(&many)).len(), MAX_INCOMPATIBILITIES);
}
