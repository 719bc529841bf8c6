//! Metadata and rules in each way into and out of the registry, Java's look-ups, and an import from
//! a stand-in for Confluent Cloud.

use serde_json::{Value, json};

use super::{call, start_with_registries};
use crate::cluster::Cluster;
use crate::commands::waymark;
use crate::tiering::scripted_store::{ScriptedStore, answer};

async fn post(address: &str, path: &str, body: Value) -> Value {
    call(address, &format!("POST {path}"), "", &body.to_string()).await.1
}

fn rules() -> Value {
    json!({ "domainRules": [{
        "name": "pii", "type": "ENCRYPT", "kind": "TRANSFORM", "mode": "WRITEREAD", "disabled": false,
    }] })
}

fn shown(cluster: &Cluster, subject: &str, version: u32) -> Value {
    let printed = cluster.run(&format!("schema show {subject} --version {version} --output json"));
    serde_json::from_str(&printed).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_contract_is_inherited_until_it_is_ended_and_outlives_an_export_and_an_import() {
    let (source, [address, ..]) = start_with_registries().await;
    let register = async |body| post(&address, "/subjects/t-value/versions", body).await;
    let owner = |name: &str| json!({ "properties": { "owner": name } });
    let first = json!({ "schema": "\"int\"", "metadata": owner("a"), "ruleSet": rules() });
    assert_eq!(register(first.clone()).await["version"], 1);
    let second = register(json!({ "schema": "\"long\"" })).await;
    assert_eq!((&second["metadata"], &second["ruleSet"]), (&owner("a"), &rules()), "{second}");
    assert_eq!(register(json!({ "schema": "\"long\"" })).await["version"], 2);
    let third = register(json!({ "metadata": owner("b"), "ruleSet": {} })).await;
    assert!(
        third["schema"] == "\"long\"" && third["id"] == 3 && third["ruleSet"].is_null(),
        "{third}"
    );
    assert_eq!(post(&address, "/subjects/t-value", first).await["version"], 1);
    let by_property = call(&address, "GET /subjects/t-value/metadata?key=owner&value=a", "", "");
    assert_eq!(by_property.await.1["version"], 2);

    source.run("topic create t");
    source.run_with("produce t --schema t-value", "1");
    let refused = waymark(&source, "produce t --schema t-value:2", "1");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("the rule \"pii\""), "{refused:?}");

    let (applied, imported) = (Cluster::start("").await, Cluster::start("").await);
    let exported = source.run("export");
    applied.run_with("apply -", &exported);
    applied.run_with("apply - --dry-run", &exported);
    imported.run(&format!("schema import http://{address} --finish"));
    for version in 1..=3 {
        let [original, copies @ ..] = [&source, &applied, &imported].map(|cluster| {
            let schema = shown(cluster, "t-value", version);
            ["guid", "metadata", "rule_set"].map(|key| schema[key].clone())
        });
        assert!(copies.iter().all(|copy| *copy == original), "{original:?} {copies:?}");
    }
    let dropping =
        format!("{exported}\n[[subjects.t-value.versions]]\ntype = 'AVRO'\nschema = '\"double\"'");
    let refused = waymark(&applied, "apply -", &dropping);
    assert!(format!("{refused:?}").contains("lacks the metadata"), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn javas_print_finds_its_version_and_one_with_shifted_indexes_finds_none() {
    let (_cluster, [address, ..]) = start_with_registries().await;
    let schema = |body: &str| json!({ "schemaType": "PROTOBUF", "schema": format!("syntax = 'proto3'; message M {{ {body} }}") });
    let (map, printed) = ("map<int32, A> m = 1;", "map<int32, A> m = 1; message A {} message B {}");
    let registered = schema(&format!("message A {{}} message B {{}} {map}"));
    assert_eq!(post(&address, "/subjects/m/versions", registered).await["id"], 1);
    assert_eq!(post(&address, "/subjects/m", schema(printed)).await["id"], 1);
    let shifted = schema(&format!("{map} message B {{}} message A {{}}"));
    assert_eq!(post(&address, "/subjects/m", shifted).await["error_code"], 40403);
    // The looser comparison serves look-ups alone.
    assert_eq!(post(&address, "/subjects/m/versions", schema(printed)).await["id"], 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_asks_for_guids_waits_after_429_and_reports_another_guid() {
    let (cluster, cloud) = (Cluster::start("").await, ScriptedStore::start(None));
    let import = |guid: &str| {
        let (busy, none) = (answer(429, "", ""), answer(404, "", ""));
        let version = json!({ "id": 100_001, "guid": guid, "schema": "\"int\"" });
        let [subjects, numbers, version] =
            [json!(["a"]), json!([1]), version].map(|body| answer(200, "", &body.to_string()));
        cloud.script(&[&busy, &subjects, &none, &none, &numbers, &none, &numbers, &busy, &version]);
        waymark(&cluster, &format!("schema import http://{}", cloud.address), "")
    };
    let guid = "01010101-0101-0101-0101-010101010101";
    let first = import(guid);
    assert!(first.status.success() && shown(&cluster, "a", 1)["guid"] == guid, "{first:?}");
    let asks = |head: &String| head.contains("confluent-accept-unknown-properties: true");
    assert!(cloud.requests().iter().all(asks));
    let second = import(&guid.replace('1', "2"));
    assert!(
        !second.status.success() && format!("{second:?}").contains("its GUID is"),
        "{second:?}"
    );
}
