//! Tests the names of branches, and Avro's own JSON.

use super::{assert_fails, json, record, schema};
use crate::model::SchemaResult;
use crate::{Branches, DecodeOptions, EncodedValue, Schema, SchemaType};

const NAMING: DecodeOptions = DecodeOptions {
    hides_bytes: false,
    names_branches: true,
    shows_times: false,
    map_entries: None,
};

fn events(names: [&str; 2]) -> String {
    format!("['null',{}]", names.map(|name| record(name, &["cents 'int'"])).join(","))
}

fn encode(text: &str, value: &str, name: Option<&str>) -> SchemaResult<EncodedValue> {
    let branches = Branches::from_iter(name.map(|name| (String::new(), name.to_owned())));
    Schema::parse(SchemaType::Avro, &json(text), &[])?.encode_with(&json(value), None, &branches)
}

#[test]
fn only_a_branch_that_another_could_be_taken_for_is_named() {
    let map = format!("all {{'type':'map','values':{}}}", events(["Deposit", "Withdrawal"]));
    let text = record("R", &["note ['null','double','string']", &map]);
    let decoded = schema(&text).decode_with(b"\x04\x02x\x02\x04~/\x04\x02\0", NAMING).unwrap();
    assert_eq!(decoded.json, json("{'note':'x','all':{'~/':{'cents':1}}}"));
    assert_eq!(decoded.branches, [("/all/~0~1".to_owned(), "Withdrawal".to_owned())].into());
}

#[test]
fn a_named_branch_is_found_in_another_version_or_the_record_is_refused() {
    let withdraw = |text: &str| encode(text, "{'cents':1}", Some("Withdrawal"));
    assert_eq!(withdraw(&events(["Withdrawal", "Deposit"])).unwrap().payload, [2, 2]);
    assert_eq!(withdraw(&events(["Deposit", "moved.Withdrawal"])).unwrap().payload, [4, 2]);
    let renamed = events(["Deposit", "Debit"]);
    assert_fails(withdraw(&renamed), "has no branch `Withdrawal`");
    let aliased = renamed.replace("'Debit'", "'Debit','aliases':['Withdrawal']");
    assert_eq!(withdraw(&aliased).unwrap().payload, [4, 2]);
    assert_eq!(encode(&renamed, "null", Some("Debit")).unwrap().payload, [0]);
    assert_eq!(encode("['null','long']", "1", Some("int")).unwrap().payload, [2, 2]);
}

#[test]
fn a_value_without_a_name_takes_the_first_branch_and_says_if_that_is_a_guess() {
    let guessed = encode(&events(["Deposit", "Withdrawal"]), "{'cents':1}", None).unwrap();
    assert_eq!(guessed.payload, [2, 2]);
    assert!(guessed.guess.unwrap().contains("as `Deposit`, but also fits the branch `Withdrawal`"));
    assert_eq!(encode("['string','bytes']", "'a b'", None).unwrap().guess, None);
}

#[test]
fn the_json_of_avro_itself_is_read_where_the_bare_form_fails() {
    let all: [(&str, &str, &[u8]); 4] = [
        (&events(["Deposit", "b.Withdrawal"]), "{'b.Withdrawal':{'cents':1}}", b"\x04\x02"),
        ("['null','bytes']", "{'bytes':'AAAA'}", b"\x02\x08AAAA"),
        ("'bytes'", "'\\u0000\\u00ff'", b"\0\xff"),
        ("['int',{'type':'map','values':'int'}]", "{'int':1}", b"\x02\x02\x06int\x02\0"),
    ];
    for (text, value, bytes) in all {
        assert_eq!(encode(text, value, None).unwrap().payload, bytes, "{value}");
    }
    assert_fails(encode("['null','int']", "{'int':'x'}", None), "does not fit the type int");
}

#[test]
fn bytes_that_both_forms_of_json_could_mean_are_refused() {
    let decimal = "[{'type':'bytes','logicalType':'decimal','precision':20,'scale':2}]";
    assert_fails(encode(decimal, "{'bytes':'0.50'}", None), "without quotes");
    assert_eq!(encode(decimal, "{'bytes':0.50}", None).unwrap().payload, [0, 2, 50]);
    let text = record("R", &["a ['int']", "b ['null','int','bytes']"]);
    assert_fails(encode(&text, "{'a':{'int':1},'b':'AAAA'}", None), "the branch of every union");
    assert_eq!(encode(&text, "{'a':{'int':1},'b':1}", None).unwrap().payload, [0, 2, 2, 2]);
}

#[test]
fn many_names_under_a_long_key_stay_within_the_limit_of_a_record() {
    let lists = schema("{'type':'map','values':{'type':'array','items':['int','long']}}");
    let value = format!("{{\"{}\":{:?}}}", "k".repeat(10_000), [1; 2_000]);
    let payload = lists.encode(&value).unwrap();
    assert!(lists.decode(&payload).is_ok());
    assert_fails(lists.decode_with(&payload, NAMING), "more than 16777216 bytes");
}
