//! Log and state machine in isolation: openraft's test suite, and the state after a restart (S5).

use std::sync::Arc;
use std::time::Duration;

use futures::{TryStreamExt, stream};
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage, RaftStateMachine};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{EntryPayload, RaftSnapshotBuilder};
use tempfile::TempDir;
use tokio::sync::Notify;
use waymark_node_base::mutants;
use waymark_node_config::{JournalSection, Size};
use waymark_node_consensus::FeatureGate;
use waymark_node_consensus::raft::log::RaftLog;
use waymark_node_consensus::raft::state_machine::{StateMachine, StateMachineParts};
use waymark_node_consensus::raft::types::{C, Entry, Payload, to_raft_log_id};
use waymark_node_state::Features;
use waymark_node_storage::disk::Disk;
use waymark_node_storage::journal::{Journal, JournalOptions};
use waymark_node_storage::raft_record::LogId;
use waymark_node_storage::real_disk::RealDisk;
use waymark_node_storage::shard_store::Store;
use waymark_node_storage::tables::MemoryTables;
use waymark_proto::ids::{NodeId, ReplicaId, ReplicaKey, ShardId};

use crate::fixtures::{Notes, StalledDisk, offset_commit, store_options};

const SHARD: ShardId = ShardId(1);
/// A page holds a few of the entries of these tests.
const PAGE_BYTES: usize = 256;

async fn open(folder: &TempDir) -> (RaftLog, StateMachine) {
    open_on(Arc::new(RealDisk::open(folder.path()).unwrap())).await
}

async fn open_on(disk: Arc<dyn Disk>) -> (RaftLog, StateMachine) {
    let options = JournalOptions::from(JournalSection {
        file_bytes: Size::mib(1),
        ..JournalSection::default()
    });
    let journal = Journal::open(disk.clone(), options).await.unwrap();
    let tables = Arc::new(MemoryTables::default());
    let store = Store::open(disk, tables, store_options()).await.unwrap();
    let key = ReplicaKey { shard: SHARD, incarnation: 0 };
    let log = RaftLog::new(journal.shard(key), PAGE_BYTES);
    let ground = StateMachineParts {
        directory: waymark_node_consensus::Directory::default(),
        shard: SHARD,
        replica: ReplicaId { node: NodeId(0), incarnation: 0 },
        journal,
        store: store.open_shard(key, None).await.unwrap(),
        observer: Arc::new(Notes::default()),
        catalog_changed: Arc::new(Notify::new()),
        features: FeatureGate::default(),
    };
    (log.clone(), StateMachine::open(ground, log).await.unwrap())
}

struct Stores;

impl StoreBuilder<C, RaftLog, StateMachine, TempDir> for Stores {
    async fn build(&self) -> Result<(TempDir, RaftLog, StateMachine), openraft::StorageError<C>> {
        let folder = tempfile::tempdir().unwrap();
        let (log, machine) = open(&folder).await;
        Ok((folder, log, machine))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_and_state_machine_pass_the_suite_of_the_consensus_library() {
    Suite::<C, RaftLog, StateMachine, Stores, TempDir>::test_all(Stores).await.unwrap();
}

fn entry(index: u64) -> Entry {
    let leader = ReplicaId { node: NodeId(0), incarnation: 0 };
    let log_id = to_raft_log_id(LogId { term: 1, leader, index });
    let command = offset_commit(i32::try_from(index).unwrap(), 7).encode(Features::NONE).unwrap();
    Entry { log_id, payload: EntryPayload::Normal(Payload(command)) }
}

#[tokio::test]
async fn a_replica_stops_at_an_entry_of_an_unknown_kind_and_names_it() {
    let folder = tempfile::tempdir().unwrap();
    let (_log, mut machine) = open(&folder).await;
    // Format 1 with an empty field 500, as a later program might write it.
    let later = Payload(vec![1, 0xa2, 0x1f, 0].into());
    let entries = [entry(0), Entry { payload: EntryPayload::Normal(later), ..entry(1) }, entry(2)];
    let error = machine.apply(stream::iter(entries.map(|it| Ok((it, None))))).await.unwrap_err();
    assert!(error.to_string().contains("index 1: command kind 500"), "{error}");
    let (applied, _) = machine.applied_state().await.unwrap();
    assert_eq!(applied.map(|id| id.index), Some(0));
}

#[tokio::test]
async fn entries_that_wait_to_be_applied_hold_no_commands_in_memory() {
    let folder = tempfile::tempdir().unwrap();
    let (mut log, mut machine) = open(&folder).await;
    let blank = Entry { payload: EntryPayload::Blank, ..entry(20) };
    let unknown = EntryPayload::Normal(Payload(vec![1, 0xa2, 0x1f, 0].into()));
    let entries = (0..20).map(entry).chain([blank]).chain((21..50).map(entry));
    let entries = entries.chain([Entry { payload: unknown, ..entry(50) }]);
    log.append(entries, IOFlushed::noop()).await.unwrap();

    let waiting: Vec<Entry> = log.entries_stream(0..51).await.try_collect().await.unwrap();
    let bytes = |entry: &Entry| match &entry.payload {
        EntryPayload::Normal(command) => command.0.len(),
        _ => 0,
    };
    assert_eq!(waiting.iter().map(bytes).collect::<Vec<_>>(), [0; 51]);

    // Only the last command is unknown, so the error shows that each entry got its own.
    let waiting = stream::iter(waiting.into_iter().map(|entry| Ok((entry, None))));
    let error = machine.apply(waiting).await.unwrap_err();
    assert!(error.to_string().contains("index 50: command kind 500"), "{error}");
}

/// Appends ten entries, applies five, checkpoints and restarts. Returns the applied index and the
/// snapshot's index.
async fn believed_after_a_restart() -> (Option<u64>, Option<u64>) {
    let folder = tempfile::tempdir().unwrap();
    {
        let (mut log, mut machine) = open(&folder).await;
        log.append((0..10).map(entry), IOFlushed::noop()).await.unwrap();
        machine.apply(stream::iter((0..5).map(|at| Ok((entry(at), None))))).await.unwrap();
        let mut builder = machine.try_create_snapshot_builder(true).await.unwrap();
        builder.build_snapshot().await.unwrap();
        machine.apply(stream::iter((5..8).map(|at| Ok((entry(at), None))))).await.unwrap();
    }
    // The journal's flusher ends with its last handle.
    let (_, mut machine) = loop {
        if RealDisk::open(folder.path()).is_ok() {
            break open(&folder).await;
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    };
    let (applied, _) = machine.applied_state().await.unwrap();
    let snapshot = machine.get_current_snapshot().await.unwrap().unwrap();
    (applied.map(|id| id.index), snapshot.meta.last_log_id.map(|id| id.index))
}

#[tokio::test]
async fn a_restart_believes_the_checkpoint_and_nothing_above() {
    assert_eq!(believed_after_a_restart().await, (Some(4), Some(4)));
}

#[tokio::test]
async fn a_checkpoint_that_claims_more_than_was_applied_is_caught() {
    let _bug = mutants::plant("checkpoint-above-applied");
    assert_ne!(believed_after_a_restart().await, (Some(4), Some(4)));
}

/// Returns whether a checkpoint completes although the journal cannot sync the entries that it
/// covers (S6).
async fn checkpoint_overtakes_the_journal() -> bool {
    let folder = tempfile::tempdir().unwrap();
    let disk = Arc::new(StalledDisk::over(RealDisk::open(folder.path()).unwrap()));
    let (mut log, mut machine) = open_on(disk.clone()).await;
    disk.stall(true);
    log.append((0..5).map(entry), IOFlushed::noop()).await.unwrap();
    machine.apply(stream::iter((0..5).map(|at| Ok((entry(at), None))))).await.unwrap();
    let mut builder = machine.try_create_snapshot_builder(true).await.unwrap();
    let early = tokio::time::timeout(Duration::from_millis(300), builder.build_snapshot()).await;
    disk.stall(false);
    if early.is_err() {
        builder.build_snapshot().await.unwrap();
    }
    early.is_ok()
}

#[tokio::test]
async fn a_checkpoint_waits_for_the_journal() {
    assert!(!checkpoint_overtakes_the_journal().await);
}

/// Blocks a state machine on its log forever. Returns whether it counts as ended before it is
/// dropped, and whether it ends once shutdown is requested.
async fn ends() -> (bool, bool) {
    let folder = tempfile::tempdir().unwrap();
    let (_log, mut machine) = open(&folder).await;
    let life = machine.shutdown();
    let applying = tokio::spawn(async move { machine.apply(stream::pending()).await });
    let ended = |within| tokio::time::timeout(Duration::from_millis(within), life.ended());
    let before = ended(50).await.is_ok();
    life.begin();
    let after = ended(10_000).await.is_ok();
    assert!(applying.await.unwrap().is_err(), "it has not applied what it was to apply");
    (before, after)
}

#[tokio::test]
async fn a_replica_has_ended_once_nothing_is_applied_any_more() {
    assert_eq!(ends().await, (false, true));
}

#[tokio::test]
async fn a_replica_that_ends_reads_its_log_no_more() {
    let folder = tempfile::tempdir().unwrap();
    let (mut log, machine) = open(&folder).await;
    log.append((0..3).map(entry), IOFlushed::noop()).await.unwrap();
    assert!(log.limited_get_log_entries(0, 3).await.is_ok());
    machine.shutdown().begin();
    assert!(log.limited_get_log_entries(0, 3).await.is_err());
}

/// A stopped replica and its restarted successor must not write rows concurrently.
#[tokio::test]
async fn a_replica_has_ended_once_nobody_writes_a_checkpoint_of_it_any_more() {
    let folder = tempfile::tempdir().unwrap();
    let (_log, mut machine) = open(&folder).await;
    machine.apply(stream::iter((0..3).map(|at| Ok((entry(at), None))))).await.unwrap();
    let (life, mut builder) = (machine.shutdown(), machine.get_snapshot_builder().await);
    drop(machine);
    let ended = |within| tokio::time::timeout(Duration::from_millis(within), life.ended());
    assert!(ended(50).await.is_err(), "a checkpoint may be written");
    life.begin();
    builder.build_snapshot().await.unwrap_err();
    drop(builder);
    ended(10_000).await.unwrap();
}
