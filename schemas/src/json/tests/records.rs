//! Decoding and encoding.

use super::{assert_fails, parse_with, quoted, schema};

#[test]
fn a_record_keeps_its_order_and_its_digits_on_one_line() {
    let schema = schema("{'type':'object'}");
    let json = quoted("{ 'z': [1.10, 12345678901234567890123],\r\n\t'a': ' é\\' \\n' }\n");
    let line = quoted("{'z':[1.10,12345678901234567890123],'a':' é\\' \\n'}");
    assert_eq!(schema.decode(json.as_bytes()).unwrap(), line);
    assert_eq!(schema.decode(&schema.encode(&json).unwrap()).unwrap(), line);
}

#[test]
fn decoding_checks_the_syntax_and_not_the_schema() {
    let schema = schema("false");
    assert_eq!(schema.decode(b" 1e999 ").unwrap(), "1e999");
    for payload in ["", "1 2", "[1,]", "\"a\nb\"", "\"\\", "nul", "01", "\u{c}1"] {
        assert_fails(schema.decode(payload.as_bytes()), "not JSON");
    }
    assert_fails(schema.decode(b"\"\xff\""), "byte 1 of the record is not UTF-8");
}

/// A schema, a valid record, an invalid one, and its error.
#[rustfmt::skip]
const CASES: &[(&str, &str, &str, &str)] = &[
    ("{'properties':{'a':{'items':{'minimum':1}}}}", "{'a':[1]}", "{'a':[1,0]}",
        "$.a[1] fails `minimum`"),
    ("{'properties':{'a.b':{'type':'integer'}}}", "{'a.b':1.0}", "{'a.b':1.5}",
        "$[\"a.b\"] fails `type`"),
    ("{'required':['a']}", "{'a':1}", "{}", "$ fails `required`: missing properties 'a'"),
    ("{CLOSED}", "{}", "{'a':1}", "$ fails `additionalProperties`"),
    ("{'properties':{'a':false}}", "{}", "{'a':1}", "$.a fails `properties`: no value"),
    ("{'items':{'propertyNames':{'maxLength':1}}}", "[{'a':1}]", "[{'ab':1}]",
        "$[0] fails `propertyNames`"),
    ("{'items':[{},{}],'additionalItems':{'items':{'const':1}}}", "[0,0,[1]]", "[0,0,[1,2]]",
        "$[2][1] fails `const`"),
    ("{D2020,'prefixItems':[{}],'items':false}", "[0]", "[0,1]", "$[1] fails `items`"),
    ("{'multipleOf':0.01}", "19.99", "19.995", "$ fails `multipleOf`"),
    ("{'anyOf':[{'type':'null'},{'multipleOf':0.1}]}", "0.3", "0.35", "$ fails `multipleOf`"),
    ("{D4,'maximum':1,'exclusiveMaximum':true}", "0", "1", "`exclusiveMaximum`"),
    ("{'enum':[1.0,{'a':[]}]}", "1", "2", "$ fails `enum`"),
    (r"{'pattern':'^[\\w-.]\\d$'}", "'-1'", "'é1'", "$ fails `pattern`"),
    ("{'pattern':'(?!a)'}", "1", "'b'", "the pattern `(?!a)` cannot be run"),
    ("{'patternProperties':{'^a':{'type':'null'}}}", "{'b':1}", "{'a':1}", "$.a fails `type`"),
    ("{'not':{'type':'null'}}", "1", "null", "$ fails `not`"),
    ("{'if':{'minimum':5},'then':{'const':7}}", "1", "6", "$ fails `const`"),
    ("{'contains':{'const':1}}", "[0,1]", "[0]", "$ fails `contains`"),
    ("{'dependencies':{'a':['b'],'c':{'required':['d']}}}", "{'a':1,'b':1}", "{'c':1}",
        "`required`"),
    ("{'oneOf':[{'minimum':1},{'maximum':2}]}", "3", "2", "$ fails `oneOf`"),
    ("{'oneOf':[{'type':'null'},{'type':'string'}]}", "null", "2", "no branch has the type"),
    ("{'oneOf':[{'properties':{'k':{'const':1}}},{'properties':{'k':{'const':2},'n':false}}]}",
        "{'k':2}", "{'k':2,'n':0}", "`oneOf`: no branch fits; in the nearest, $.n"),
    ("{'$ref':'#/x','x':{'minimum':1},'maximum':2}", "3", "0", "`minimum`"),
    ("{D2019,'$ref':'#/x','x':{'minimum':1},'maximum':2}", "2", "3", "`maximum`"),
    ("{D2019,'allOf':[{'properties':{'a':{}}}],'unevaluatedProperties':false}",
        "{'a':1}", "{'c':1}", "$.c fails `unevaluatedProperties`"),
    ("false", "", "1", "$ fails `false`"),
];

#[test]
fn an_invalid_record_is_refused_with_its_place_and_keyword() {
    for (text, valid, invalid, expected) in CASES {
        let schema = schema(text);
        if !valid.is_empty() {
            assert_eq!(schema.encode(&quoted(valid)), Ok(quoted(valid).into_bytes()), "{text}");
        }
        assert_fails(schema.encode(&quoted(invalid)), expected);
    }
}

#[test]
fn a_dynamic_ref_leads_to_the_extending_schema() {
    for (anchor, link) in [
        ("D2019,'$recursiveAnchor':true", "'$recursiveRef':'#'"),
        ("D2020,'$dynamicAnchor':'node'", "'$dynamicRef':'#node'"),
    ] {
        let tree = format!("{{{anchor},'items':{{{link}}}}}");
        let text = format!("{{{anchor},'$ref':'tree','maxItems':1}}");
        let schema = parse_with(&text, &[("tree", &tree)]).unwrap();
        assert!(schema.encode("[[[]]]").is_ok());
        assert_fails(schema.encode("[[1,2]]"), "$[0] fails `maxItems`");
    }
}
