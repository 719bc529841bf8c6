//! Start positions of readers, and the messages that they get when a position is unexpected.

use rustix::process::Signal;
use serde_json::Value;
use tokio::time::{Duration, timeout};
use waymark_client::{ConsumerConfig, Error, ErrorCode, Notice, OffsetReset};

use crate::cluster::{Cluster, PATIENCE, eventually};
use crate::commands::waymark;
use crate::running::Running;

/// Upper bound on the time that a consumer needs to detect a deleted topic.
const NOTICED_WITHIN: Duration = Duration::from_secs(4);
const LATEST: &str = "-X auto.offset.reset=latest";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_that_begins_at_the_end_misses_nothing_that_comes_later() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create a-1");
    cluster.run_with("produce a-1", "old\n");
    let reader = format!("consume --pattern a-.* --group g {LATEST}");
    let mut first = Running::start(&cluster, &reader);
    first.read_stderr_until("assigned a-1/0").await;
    first.signal(Signal::INT);
    first.wait().await;
    cluster.run_with("produce a-1", "while it was away\n");
    let mut second = Running::start(&cluster, &reader);
    assert_eq!(second.read_lines(1).await, ["while it was away"]);
    cluster.run("topic alter a-1 --partitions 2");
    cluster.run_with("produce a-1 -p 1", "in a new partition\n");
    assert_eq!(second.read_lines(1).await, ["in a new partition"]);
    cluster.run("topic create a-2");
    cluster.run_with("produce a-2", "in a new topic\n");
    assert_eq!(second.read_lines(1).await, ["in a new topic"]);
    cluster.run("topic delete a-1");
    second.read_stderr_until(r#"topic "a-1" was deleted"#).await;
    cluster.run_with("produce a-2", "after another one was deleted\n");
    assert_eq!(second.read_lines(1).await, ["after another one was deleted"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_to_the_end_waits_for_partitions_of_which_nothing_is_committed() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create t --partitions 2");
    cluster.run_with("produce t -p 0", "a\nb\n");
    cluster.run_with("produce t -p 1", "c\n");
    assert_eq!(cluster.run("consume t --partition 0 --group g --commit -n 1"), "a\n");
    let rest = cluster.run("consume t --group g -e");
    let mut rest: Vec<&str> = rest.lines().collect();
    rest.sort_unstable();
    assert_eq!(rest, ["b", "c"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_that_was_made_anew_is_read_on_when_the_other_one_is_deleted() {
    let cluster = Cluster::start("").await;
    let client = cluster.client().await;
    cluster.run("topic create a");
    cluster.run("topic create b");
    let config = ConsumerConfig::default().group_id("g");
    let consumer = client.consumer(config.auto_offset_reset(OffsetReset::Earliest)).unwrap();
    consumer.subscribe(["a", "b"]).await.unwrap();
    let next = async |value: &str| {
        cluster.run_with("produce a", value);
        let record = timeout(PATIENCE, consumer.recv()).await.expect("a record").unwrap();
        assert_eq!(record.value.as_deref(), Some(value.as_bytes()));
    };
    next("before").await;
    cluster.run("topic delete a");
    cluster.run("topic create a");
    next("made anew").await;
    cluster.run("topic delete b");
    let reported = timeout(NOTICED_WITHIN, consumer.recv()).await;
    assert!(reported.is_err(), "there is a topic to wait for: {reported:?}");
    next("after").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_process_with_an_instance_id_is_told_who_has_it() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create t");
    let mut first = Running::start(&cluster, "consume t --group g --instance seat");
    first.read_stderr_until("assigned t/0").await;
    let mut second = Running::start(&cluster, "consume t --group g --instance seat");
    let reported = second.read_stderr_until("in use").await;
    assert!(reported.contains("waymark-cli") && reported.contains("127.0.0.1"), "{reported}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offset_that_is_not_there_is_told() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create t");
    cluster.run_with("produce t", "1\n2\n3\n");
    let ran = waymark(&cluster, "consume t --from 500 -n 1", "");
    let reported = String::from_utf8_lossy(&ran.stderr);
    assert!(reported.contains("t/0 has no offset 500"), "{reported}");
    assert!(reported.contains("reading resumes at offset 0"), "{reported}");
    assert_eq!(ran.stdout, b"1\n");
}

fn json(cluster: &Cluster, words: &str) -> Value {
    serde_json::from_str(&cluster.run(&format!("{words} --output json"))).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_retention_took_from_a_group_is_counted_and_the_rest_is_read() {
    let cluster = Cluster::start("[broker]\nretention_interval = \"1 s\"\n").await;
    cluster.run("topic create t -c segment.bytes=65536 -c retention.bytes=70000");
    cluster.run("offsets commit g t --to 100");
    let lines: String = (0..4_200).map(|line| format!("{line:0100}\n")).collect();
    cluster.run_with("produce t -X batch.size=16384", &lines);
    let start = eventually("retention removes records", async || {
        let offsets = json(&cluster, "offsets list t");
        let start = offsets["partitions"][0]["earliest"].as_u64().unwrap();
        if start > 3_000 { Ok(start) } else { Err(offsets) }
    })
    .await;
    let lag = json(&cluster, "offsets show g")["total_lag"].as_u64().unwrap();
    assert_eq!(lag, 4_200 - start);
    assert!(cluster.run("group lag g").contains(&lag.to_string()));
    // The first reader is not a group member and commits nothing.
    for words in ["consume t --group g --partition 0", "consume t --group g"] {
        let mut reader = Running::start(&cluster, &format!("{words} {LATEST}"));
        assert_eq!(reader.read_lines(1).await, [format!("{start:0100}")]);
        let reported = reader.read_stderr_until("removed before they were read").await;
        assert!(reported.contains(&format!("{} records", start - 100)), "{reported}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_partition_is_read_from_its_start_although_its_timestamps_are_old() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create t");
    cluster.run_with("produce t", "before the group\n");
    let reader = format!("consume t --group g -e {LATEST}");
    assert_eq!(cluster.run(&reader), "");
    cluster.run("topic alter t --partitions 2");
    let record = r#"{"partition":1,"timestamp_ms":1577836800000,"value":"of 2020"}"#;
    cluster.run_with("produce t --input json", record);
    let mut reader = Running::start(&cluster, &format!("consume t --group g {LATEST}"));
    assert_eq!(reader.read_lines(1).await, ["of 2020"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_of_named_partitions_commits_the_end_at_which_it_begins() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create t --partitions 2");
    let read = |partition: i32| {
        cluster.run(&format!("consume t --partition {partition} --group g --commit -e {LATEST}"))
    };
    cluster.run_with("produce t -p 0", "old\n");
    cluster.run_with("produce t -p 1", "old\n");
    assert_eq!(read(0), "");
    cluster.run_with("produce t -p 0", "between\n");
    assert_eq!(read(0), "between\n");
    assert_eq!(read(1), "", "it existed when the group began");
    cluster.run("topic alter t --partitions 3");
    cluster.run_with("produce t -p 2", "new\n");
    assert_eq!(read(2), "new\n", "it was added after the group began");
    cluster.run("topic alter t --partitions 4");
    cluster.run_with("produce t -p 3", "newer\n");
    let read_by_first_member = cluster.run(&format!("consume t --group g -e {LATEST}"));
    assert_eq!(read_by_first_member, "newer\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_topic_is_a_notice_and_the_last_one_is_an_error() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create a b");
    let consumer = cluster.client().await.consumer(ConsumerConfig::default()).unwrap();
    consumer.assign([("a", 0), ("b", 0)]).await.unwrap();
    for topic in ["a", "b"] {
        cluster.run_with(&format!("produce {topic}"), "read\n");
        timeout(PATIENCE, consumer.recv()).await.expect("a record").unwrap();
    }
    cluster.run("topic delete a");
    let notice = eventually("a notice comes", async || consumer.take_notices().pop().ok_or("none"));
    assert_eq!(notice.await, Notice::TopicDeleted { topic: "a".into() });
    cluster.run("topic delete b");
    let error = timeout(PATIENCE, consumer.recv()).await.expect("an error").unwrap_err();
    assert!(matches!(&error, Error::UnknownTopic { topic, .. } if &**topic == "b"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_assigned_reader_commits_no_offset_of_a_deleted_topic_to_its_successor() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create a b");
    let config = ConsumerConfig::default().group_id("g").auto_offset_reset(OffsetReset::Earliest);
    let consumer = cluster.client().await.consumer(config).unwrap();
    consumer.assign([("a", 0), ("b", 0)]).await.unwrap();
    for topic in ["a", "b"] {
        cluster.run_with(&format!("produce {topic}"), "old\n");
        timeout(PATIENCE, consumer.recv()).await.expect("a record").unwrap();
    }
    cluster.run("topic delete a");
    cluster.run("topic create a");
    cluster.run_with("produce a", "first\nsecond\n");
    eventually("a notice comes", async || consumer.take_notices().pop().ok_or("none")).await;
    let refusal = consumer.commit_offsets([(("a", 0), 1)]).await.unwrap_err();
    assert!(refusal.is(ErrorCode::TopicIdMismatch), "{refusal}");
    consumer.commit_sync().await.expect("the other topic's offset is still committed");
    assert_eq!(cluster.run("consume a --group g -e"), "first\nsecond\n");
    assert_eq!(cluster.run("consume b --group g -e"), "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_time_in_seconds_is_not_taken_for_1970() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create t");
    cluster.run_with("produce t", "before 2100\n");
    assert_eq!(cluster.run("consume t --from time:1700000000 -e"), "before 2100\n");
    assert_eq!(cluster.run("consume t --from time:4102444800 -e"), "");
}
