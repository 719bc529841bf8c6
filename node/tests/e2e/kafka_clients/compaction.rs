//! Tests that every library reads a compacted topic.
//!
//! Each library's program knows `read ADDRESS TOPIC LAST START,START…`. It reads partition 0 from
//! each start to the offset `LAST`, and prints `OFFSET KEY VALUE`. A tombstone's value is `null`.

use super::installed;
use super::libraries::ALL;
use super::steps::Steps;
use crate::cluster::TOPIC;
use crate::compacted_topic::CompactedTopic;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn every_library_reads_a_compacted_topic_from_any_offset_in_every_codec() {
    let programs = installed(&ALL);
    let (cluster, topic) = CompactedTopic::start().await;
    let (address, last) = (cluster.kafka_addresses(), topic.last_offset().to_string());
    let starts = topic.starts.iter().map(usize::to_string).collect::<Vec<_>>().join(",");
    let expected: Vec<_> = topic.starts.iter().map(|at| (at, topic.lines_from(*at))).collect();
    for program in programs {
        let command = program.command(["read", &address, TOPIC, &last, &starts]);
        let mut reader = Steps::of(program.package, command);
        for (start, lines) in &expected {
            let step = format!("read from {start}");
            for line in lines {
                assert_eq!(reader.answer(&step).await, *line, "{}: {step}", program.package);
            }
        }
    }
}
