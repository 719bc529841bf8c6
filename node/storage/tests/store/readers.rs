//! A replica that no consumer reads frees the memory of its entries early, and loses none of them.

use std::sync::Arc;

use bytes::Bytes;
use waymark_node_config::JournalSection;
use waymark_node_storage::journal::{Journal, JournalOptions, ShardLog};
use waymark_node_storage::raft_record::{EntryKind, LogEntry, LogId};
use waymark_node_storage::shard_store::{ShardStore, Store};
use waymark_proto::ids::{NodeId, ReplicaId};
use waymark_sim_disk::SimDisk;
use waymark_sim_disk::store_model::{KEY, open_with, options, simulated};

const LARGE: usize = 16_000;
const SMALL: usize = 100;

struct Follower {
    journal: Journal,
    log: ShardLog,
    shard: ShardStore,
    _store: Store,
}

impl Follower {
    async fn start() -> Self {
        let disk = SimDisk::new(1);
        let settings = JournalOptions::from(JournalSection::default());
        let journal = Journal::open(Arc::new(disk.attach()), settings).await.unwrap();
        let (store, shard) = open_with(&disk, options()).await.unwrap();
        let log = journal.shard(KEY);
        shard.follow_log(log.clone());
        shard.expect_readers(false);
        Self { journal, log, shard, _store: store }
    }

    fn append(&self, index: u64, len: usize) -> LogEntry {
        let id = LogId { term: 1, leader: ReplicaId { node: NodeId(1), incarnation: 1 }, index };
        let entry = LogEntry { id, kind: EntryKind::Command, payload: Bytes::from(vec![7; len]) };
        self.log.append(vec![entry.clone()], Box::new(|_| {})).unwrap();
        entry
    }

    fn is_cached(&self, index: u64) -> bool {
        self.log.cached_payload(index, 1).is_some()
    }
}

#[test]
fn a_follower_keeps_only_small_and_unapplied_entries_in_memory() {
    simulated(async {
        let follower = Follower::start().await;
        let entries = [(1, LARGE), (2, SMALL), (3, LARGE), (4, LARGE)];
        let entries = entries.map(|(index, len)| follower.append(index, len));
        follower.journal.barrier().await.unwrap();
        follower.shard.note_applied(3);
        assert_eq!([1, 2, 3, 4].map(|index| follower.is_cached(index)), [false, true, false, true]);
        assert_eq!(follower.log.read(1, 5, usize::MAX).await.unwrap(), entries);
    });
}

#[test]
fn an_entry_that_is_applied_before_its_sync_stays_readable() {
    simulated(async {
        let follower = Follower::start().await;
        let entry = follower.append(1, LARGE);
        follower.shard.note_applied(1);
        assert!(
            follower.log.read(1, 2, usize::MAX).await.is_ok_and(|read| read == [entry]),
            "the entry cannot be read"
        );
    });
}

#[test]
fn a_follower_that_is_read_keeps_its_entries_like_a_leader() {
    simulated(async {
        let follower = Follower::start().await;
        follower.shard.note_reader();
        follower.append(1, LARGE);
        follower.journal.barrier().await.unwrap();
        follower.shard.note_applied(1);
        assert!(follower.is_cached(1));
    });
}
