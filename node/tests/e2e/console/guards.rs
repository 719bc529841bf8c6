//! What the console's server enforces, whatever a page asks for.

use std::net::TcpListener;

use serde_json::json;

use super::node_with_console;
use crate::cluster::{Cluster, Program};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_taken_port_stops_only_a_node_that_has_asked_for_it() {
    // If another program has the port already, it is taken all the same.
    let _taken = TcpListener::bind("127.0.0.1:7301");
    let mut cluster = Cluster::of_size(1, Program::Current, "");
    cluster.set(1, "WAYMARK_CONSOLE_ADDRESS", "auto");
    let mut cluster = cluster.begin().await;
    cluster.run("topic create orders");
    cluster.stop(1).await;

    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    cluster.set(1, "WAYMARK_CONSOLE_ADDRESS", taken.local_addr().unwrap().to_string());
    cluster.boot(1);
    let refusal = cluster.refusal(1).await;
    assert!(refusal.contains("console.address") && refusal.contains("in use"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_host_another_origin_and_a_large_request_are_refused() {
    let (cluster, console) = node_with_console("").await;
    let (create, body) = ("POST /api/v1/topic/create", r#"{"topic":"a"}"#);
    let json = "content-type: application/json\r\ncontent-length: 13\r\n";
    for (headers, code) in [
        (format!("host: other.example\r\n{json}"), "FOREIGN_HOST"),
        (format!("host: localhost\r\norigin: http://other.example\r\n{json}"), "FOREIGN_ORIGIN"),
        (
            "host: localhost\r\ncontent-type: text/plain\r\ncontent-length: 13\r\n".to_owned(),
            "INVALID_ARGUMENT",
        ),
        (format!("host: localhost\r\n{}", json.replace("13", "1048577")), "TOO_LARGE"),
    ] {
        let (status, answer) = console.send(create, &headers, body).await;
        assert!(status >= 400 && answer.contains(code), "{headers}: {answer}");
    }
    assert_eq!(console.get("topic/create?topic=a").await.0, 404);
    assert_eq!(console.send("GET /../Cargo.toml", "host: localhost\r\n", "").await.0, 404);
    assert!(cluster.client().await.admin().list_topics().await.unwrap().is_empty());
    assert_eq!(console.post("topic/create", &json!({ "topic": "a" })).await.0, 200);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_console_behind_a_proxy_changes_nothing_and_gives_no_masked_field_away() {
    let (cluster, console) =
        node_with_console("hosts = ['proxy.example']\nmask = ['*.iban']").await;
    cluster.run("topic create orders");
    cluster.run_with(
        "produce orders -H note=DE02",
        "{\"payer\":{\"iban\":\"DE02\"},\"id\":7}\niban DE02\n",
    );
    let (status, refusal) = console.post("topic/delete", &json!({ "topic": "orders" })).await;
    assert!(status == 403 && refusal.contains("READ_ONLY"), "{refusal}");

    let (records, _) = console.search(&json!({ "topic": "orders", "from": "oldest" })).await;
    assert_eq!(records[0]["value"]["text"], "{\"payer\":{\"iban\":\"••••\"},\"id\":7}");
    assert_eq!(records[1]["value"], json!({ "hidden": true }));
    for offset in 0..2 {
        let (status, whole) =
            console.get(&format!("record?topic=orders&partition=0&offset={offset}")).await;
        assert!(status == 200 && !whole.contains("DE02"), "{whole}");
    }
    for (filter, found) in [
        (json!({ "text": "DE0" }), 0),
        (json!({ "field": "payer.iban=DE02" }), 0),
        (json!({ "header": "note=DE02" }), 0),
        (json!({ "field": "id=7" }), 1),
    ] {
        let (records, _) = console.search(&json!({ "topic": "orders", "filter": filter })).await;
        assert_eq!(records.len(), found, "{filter}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_console_that_hides_records_shows_only_their_offsets_and_times() {
    let (cluster, console) = node_with_console("show_records = false").await;
    cluster.run("topic create orders");
    cluster.run_with("produce orders --key secret -H secret=secret", "secret\n");
    let (records, _) = console.search(&json!({ "topic": "orders" })).await;
    let (_, whole) = console.get("record?topic=orders&partition=0&offset=0").await;
    assert!(
        records[0]["offset"] == 0 && !format!("{records:?}{whole}").contains("secret"),
        "{whole}"
    );
    let searched = json!({ "topic": "orders", "filter": { "key": "secret" } });
    assert_eq!(console.post("records/search", &searched).await.0, 403);
    let export = "records/export?format=csv&search=%7B%22topic%22:%22orders%22%7D";
    assert_eq!(console.get(export).await.0, 403);
}
