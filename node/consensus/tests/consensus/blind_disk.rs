//! Tests a replica's log on a disk that is temporarily unreadable.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use tokio::time::sleep;
use waymark_node_config::{JournalSection, Size};
use waymark_node_consensus::raft::log::RaftLog;
use waymark_node_consensus::raft::types::{Entry, Payload, to_raft_log_id};
use waymark_node_storage::journal::{Journal, JournalOptions};
use waymark_node_storage::raft_record::LogId;
use waymark_proto::ids::{NodeId, ReplicaId, ReplicaKey, ShardId};
use waymark_sim_disk::{Faults, SimDisk};

fn entry(index: u64) -> Entry {
    let leader = ReplicaId { node: NodeId(0), incarnation: 0 };
    // A payload counts against the cache, which has no capacity.
    let payload = EntryPayload::Normal(Payload(Bytes::from_static(b"a command")));
    Entry { log_id: to_raft_log_id(LogId { term: 1, leader, index }), payload }
}

/// Reads the log while its disk fails reads for a second. Returns the number of entries, or `None`
/// on an error, which would stop a replica.
async fn given_by_a_blind_disk() -> Option<usize> {
    let disk = SimDisk::new(1);
    let options = JournalOptions::from(JournalSection {
        cache_bytes: Size(0),
        file_bytes: Size::mib(1),
        ..JournalSection::default()
    });
    let journal = Journal::open(Arc::new(disk.clone()), options).await.unwrap();
    let key = ReplicaKey { shard: ShardId(1), incarnation: 0 };
    let mut log = RaftLog::new(journal.shard(key), 1 << 20);
    log.append((0..10).map(entry), IOFlushed::noop()).await.unwrap();
    journal.barrier().await.unwrap();
    disk.set_faults(Faults { read_errors: 1.0, ..Faults::default() });
    let wakes = async {
        sleep(Duration::from_secs(1)).await;
        disk.set_faults(Faults::default());
    };
    let (read, ()) = tokio::join!(log.limited_get_log_entries(0, 10), wakes);
    read.ok().map(|entries| entries.len())
}

#[tokio::test(start_paused = true)]
async fn a_log_waits_for_a_disk_that_cannot_be_read_for_a_moment() {
    assert_eq!(given_by_a_blind_disk().await, Some(10));
}
