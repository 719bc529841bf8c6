//! Builds a compacted topic with every kind of gap in every codec, and knows what readers must get.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use uuid::Uuid;

use crate::cluster::{Cluster, TOPIC, assert_replicas_identical, eventually};
use crate::kafka::CODECS;
use crate::kafka_clients::requests::leader;

/// The settings of a node that starts a pass as soon as one is due.
pub(crate) const FREQUENT_PASSES: &str = "[compaction]\ninterval = \"1s\"\n";
/// The setting of a topic that makes a pass due for every record, also in an idle segment.
pub(crate) const SHORT_LAG: &str = "max.compaction.lag.ms=1000";

const SEGMENT_BYTES: usize = 64 << 10;
/// More than half a segment, so that no pass joins two segments that each have so much.
const BALLAST_BYTES: usize = 36 << 10;
/// The key of most records that a pass removes.
const REPLACED: &str = "x";

/// Partition 0 of [`TOPIC`].
#[derive(Default)]
pub(crate) struct CompactedTopic {
    /// Offsets from which a reader should try to read.
    pub(crate) starts: Vec<usize>,
    /// Every record that was written, at its offset.
    written: Vec<Value>,
    /// The end offsets of the segments that end with a gap.
    segment_ends: Vec<usize>,
}

impl CompactedTopic {
    /// Returns a cluster that has compacted the topic, and whose leader of it was killed since.
    pub(crate) async fn start() -> (Cluster, Self) {
        let (mut cluster, client) =
            Cluster::start_for_kafka(FREQUENT_PASSES).await.with_topic(1).await;
        let mut topic = Self::default();
        cluster.run(&format!("topic alter {TOPIC} --set segment.bytes={SEGMENT_BYTES}"));
        topic.write(&cluster);
        cluster.run(&format!("topic alter {TOPIC} --set cleanup.policy=compact --set {SHORT_LAG}"));
        eventually("only the newest record of each key is left", async || {
            let read = lines_of(&cluster.run(&format!("consume {TOPIC} -e --output json")));
            if read == topic.lines_from(0) { Ok(()) } else { Err(read.len()) }
        })
        .await;
        assert_replicas_identical(&client).await;
        let killed = leader(&client, TOPIC).await;
        topic.segments_end_in_gaps(&cluster, killed).await;
        cluster.kill(killed);
        eventually("another node leads", async || {
            if leader(&client, TOPIC).await == killed { Err(killed) } else { Ok(()) }
        })
        .await;
        (cluster, topic)
    }

    pub(crate) fn last_offset(&self) -> usize {
        self.written.len() - 1
    }

    /// Returns `OFFSET KEY VALUE` for each record that is left at or after an offset.
    pub(crate) fn lines_from(&self, start: usize) -> Vec<String> {
        let keys = self.written.iter().map(|record| record["key"].as_str());
        let newest: BTreeMap<_, usize> = keys.zip(0..).collect();
        let mut offsets: Vec<usize> = newest.into_values().filter(|at| *at >= start).collect();
        offsets.sort_unstable();
        offsets.into_iter().map(|offset| line(&json!(offset), &self.written[offset])).collect()
    }

    /// The name of a rewritten segment is its base offset, a dash and its generation.
    async fn segments_end_in_gaps(&self, cluster: &Cluster, node: u32) {
        eventually("each codec's segment ends with its gap", async || {
            let files = format!("{:?}", cluster.files(node, ".log"));
            let begins_another = |end: &usize| files.contains(&format!("/{end:020}-"));
            if self.segment_ends.iter().all(begins_another) { Ok(()) } else { Err(files) }
        })
        .await;
    }

    fn write(&mut self, cluster: &Cluster) {
        let replaced = || json!({"key": REPLACED, "value": ""});
        // The log begins with a gap of whole segments.
        for _ in 0..3 {
            self.append(cluster, "none", vec![replaced(); 5_000], &[0]);
        }
        // Each codec fills one segment, which ends with a gap.
        for codec in CODECS {
            let key = |name: &str| format!("{codec}-{name}");
            let kept = |name: &str| json!({"key": key(name), "value": name.repeat(20)});
            let tombstone = json!({"key": key("deleted"), "value": null});
            self.append(cluster, codec, vec![with_ballast(kept("ballast"))], &[]);
            let filtered = vec![
                kept("deleted"),
                kept("a"),
                kept("b"),
                replaced(),
                tombstone,
                kept("c"),
                replaced(),
            ];
            self.append(cluster, codec, filtered, &[0, 2, 3, 6]);
            self.append(cluster, codec, vec![replaced(); 1_000], &[500]);
            self.append(cluster, codec, vec![kept("d"), kept("e")], &[1]);
            self.append(cluster, codec, vec![replaced(); 1_000], &[0, 999]);
            self.segment_ends.push(self.written.len());
        }
        let last = with_ballast(json!({"key": REPLACED, "value": "last"}));
        self.append(cluster, "zstd", vec![replaced(), last], &[0, 1]);
    }

    /// Writes one batch. Readers will start at the records with these indexes.
    fn append(&mut self, cluster: &Cluster, codec: &str, batch: Vec<Value>, starts: &[usize]) {
        let lines: String = batch.iter().map(|record| format!("{record}\n")).collect();
        // Only the end of the input sends the batch.
        let whole = "-X linger.ms=10000 -X batch.size=1000000";
        cluster.run_with(&format!("produce {TOPIC} -p 0 --input json -z {codec} {whole}"), &lines);
        self.starts.extend(starts.iter().map(|index| self.written.len() + index));
        self.written.extend(batch);
    }
}

/// Adds a header that no codec makes much smaller.
fn with_ballast(mut record: Value) -> Value {
    let random = (0..BALLAST_BYTES / size_of::<Uuid>()).map(|_| Uuid::new_v4().simple());
    let random: String = random.map(|bytes| bytes.to_string()).collect();
    record["headers"] = json!([{"key": "ballast", "value_hex": random}]);
    record
}

fn line(offset: &Value, record: &Value) -> String {
    let [key, value] = ["key", "value"].map(|field| record[field].as_str().unwrap_or("null"));
    format!("{offset} {key} {value}")
}

/// Converts the JSON of `waymark consume` to the form of [`CompactedTopic::lines_from`].
pub(crate) fn lines_of(consumed: &str) -> Vec<String> {
    let records = consumed.lines().map(|text| serde_json::from_str::<Value>(text).unwrap());
    records.map(|record| line(&record["offset"], &record)).collect()
}

/// Returns whether a pass has removed records of a topic: it has fewer records than offsets.
pub(crate) fn has_gaps(cluster: &Cluster, topic: &str) -> bool {
    let positions = cluster.run(&format!("consume {topic} -e -f %p:%o\\n"));
    let mut ends = BTreeMap::new();
    for (partition, offset) in positions.lines().map(|line| line.split_once(':').unwrap()) {
        ends.insert(partition, offset.parse::<usize>().unwrap() + 1);
    }
    positions.lines().count() < ends.values().sum()
}

/// Lets a topic of another program be compacted at once, and waits until it has gaps.
pub(crate) async fn compact(cluster: &Cluster, topic: &str) {
    cluster.run(&format!("topic alter {topic} --set {SHORT_LAG}"));
    eventually(&format!("a pass removes records of {topic}"), async || {
        has_gaps(cluster, topic).then_some(()).ok_or("it has a record at every offset")
    })
    .await;
}
