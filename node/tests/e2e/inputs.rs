//! Inputs of `produce`: every kind of standard input, and the output of `consume`.

use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::{Command, Stdio};

use serde_json::Value;
use waymark_client::{Client, ProducerConfig, ProducerRecord};

use crate::cluster::{Cluster, Program};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn standard_input_is_read_from_where_it_stands_whatever_it_is() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create t");
    let program = Program::Current.path();
    let mut half_read = Command::new("bash");
    half_read.args(["-c", "{ read -r header; \"$0\" produce t; } < \"$1\""]);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("f.csv");
    std::fs::write(&file, "id,name\n1,a\n").unwrap();
    half_read.arg(&program).arg(&file).stdin(Stdio::null());
    half_read.env("WAYMARK_BOOTSTRAP", cluster.addresses().join(","));
    assert!(half_read.output().unwrap().status.success());
    let (ours, theirs) = UnixStream::pair().unwrap();
    let mut through_socket = Command::new(&program);
    through_socket.args(["produce", "t"]).stdin(Stdio::from(OwnedFd::from(theirs)));
    through_socket.env("WAYMARK_BOOTSTRAP", cluster.addresses().join(",")).stdout(Stdio::null());
    let mut sending = through_socket.spawn().unwrap();
    drop(through_socket);
    std::io::Write::write_all(&mut &ours, b"2,b\n").unwrap();
    drop(ours);
    assert!(sending.wait().unwrap().success());
    assert_eq!(cluster.run("consume t -e"), "1,a\n2,b\n");
}

/// Produces records with and without key, value and headers, including binary data.
async fn fill(client: &Client, topic: &str) {
    let producer = client.producer(ProducerConfig::default()).await.unwrap();
    for number in 0..60_u8 {
        let mut record =
            ProducerRecord::new(topic).timestamp_ms(1_700_000_000_000 + i64::from(number));
        if number % 3 != 0 {
            record = record.key(vec![b'k', number % 7]);
        }
        if number % 5 != 0 {
            record = record.value(vec![number, b'\n', 0xff - number]);
        }
        if number % 4 == 0 {
            record = record.header(vec![0xfe, number], "text").header("a", vec![number]);
        }
        producer.send_and_wait(record).await.unwrap();
    }
}

/// Returns all records of a topic, sorted by partition and offset.
fn content(cluster: &Cluster, topic: &str) -> Vec<Value> {
    let lines = cluster.run(&format!("consume {topic} -e --output json"));
    let mut records: Vec<Value> =
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    records.sort_by_key(|record| (record["partition"].as_i64(), record["offset"].as_i64()));
    for record in &mut records {
        record["topic"] = Value::Null;
    }
    records
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_copied_by_a_pipe_is_the_same() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create from to --partitions 3");
    fill(&cluster.client().await, "from").await;
    let lines = cluster.run("consume from -e --output json");
    cluster.run_with("produce to --input json", &lines);
    let copied = content(&cluster, "to");
    assert_eq!(copied.len(), 60);
    assert_eq!(copied, content(&cluster, "from"));
    assert!(copied.iter().all(|copy| copy["headers"].as_array().is_some_and(|all| all.len() != 1)));
    assert_a_time_without_a_zone_is_local(&cluster, "to");
}

/// Reads the second half of what [`fill`] wrote, by the time two hours east of Greenwich.
fn assert_a_time_without_a_zone_is_local(cluster: &Cluster, topic: &str) {
    let mut reader = Command::new(Program::Current.path());
    reader.args(["consume", topic, "-e", "--output", "json"]);
    reader.args(["--from", "time:2023-11-15 00:13:20.030"]).env("TZ", "EET-2");
    let ran = reader.env("WAYMARK_BOOTSTRAP", cluster.addresses().join(",")).output().unwrap();
    let note = String::from_utf8_lossy(&ran.stderr);
    assert!(note.contains("is local time: 2023-11-15T00:13:20.030+02:00"), "{note}");
    assert_eq!(String::from_utf8_lossy(&ran.stdout).lines().count(), 30, "{note}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_that_takes_small_batches_gets_them() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create t -c max.message.bytes=10000");
    let lines: String = (0..20_000).map(|line| format!("{line:0100}\n")).collect();
    let sent = cluster.run_with("produce t --output json", &lines);
    let sent: Value = serde_json::from_str(&sent).unwrap();
    assert_eq!((&sent["records"], &sent["failed"]), (&20_000.into(), &0.into()));
    assert_eq!(cluster.run("consume t -e"), lines, "each once, in order");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_saved_by_windows_has_the_keys_of_any_other() {
    let cluster = Cluster::start("").await;
    cluster.run("topic create t");
    cluster.run_with("produce t --key-separator ,", "\u{feff}c-7,open\nc-7,closed\n");
    cluster.run_with("produce t --key-regex ([^,]+)$", "1,c-7\r\n");
    assert_eq!(cluster.run("consume t -e -f %k;"), "c-7;c-7;c-7;");
    cluster.run_with("produce t --input whole", "{\n}\n");
    assert_eq!(cluster.run("consume t --from 3 -e -f %v;"), "{\n}\n;");
}
