//! Moves of a partition between two shards of one node, beside transactions, backups, erasures and
//! changes of its topic.

use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use tokio::time::{Instant, sleep, timeout};
use waymark_node_consensus::Shard;
use waymark_node_state::catalog::TopicPhase;
use waymark_node_state::command::{
    PartitionMoveChange, PartitionMoveReason, Produce, ProduceItem, TopologyChange,
};
use waymark_node_state::groups::Actor;
use waymark_node_state::moves::{MovePhase, PartitionMoveEntry, PartitionMoveStep};
use waymark_node_state::topic_config::KeySet;
use waymark_node_state::{CatalogCommand, Command, SequenceRule};
use waymark_proto::batch::header::{TRANSACTIONAL, field, seal};
use waymark_proto::batch::{Compression, PlainRecord, ProducerStamp, encode};
use waymark_proto::failure::FailureCode;
use waymark_proto::ids::{NodeId, ShardId};

use super::fixture::{BrokerFixture, TOPIC, at, batch, change, from, limits, sized, to};
use crate::admin::{
    AtomicRequest, BackupAdmin, ErasureAdmin, ErasureScope, InitRequest, KeyErasure,
    TransactionAdmin, TransactionalProducer,
};
use crate::logs::{Append, PreparedWrite, RecordLogs as _};

const SECOND: Duration = Duration::from_secs(1);
const FIRST: ShardId = ShardId(1);
pub(super) const OTHER: ShardId = ShardId(2);

impl BrokerFixture {
    async fn change_catalog(&self, command: CatalogCommand) {
        let code = FailureCode::InvalidArgument;
        self.broker.core.change_catalog(command, code, change().deadline).await.unwrap();
    }

    /// Gives the pool a second shard, to which the balance moves nothing.
    pub(super) async fn with_other_shard(self) -> Self {
        let pause = TopologyChange::SetBalance { is_paused: Some(true), rate: None, unpins: false };
        let shards = vec![vec![NodeId(1)]];
        for change in [pause, TopologyChange::ExtendPool { replication: 1, size: 1, shards }] {
            self.change_catalog(CatalogCommand::Topology(change)).await;
        }
        sleep(10 * SECOND).await;
        self
    }

    /// Asks for a move of partition 0, and gives it the time that it needs if nothing holds it up.
    pub(super) async fn move_to(&self, shard: ShardId) {
        let (reason, targets) = (PartitionMoveReason::Reassignment, vec![(0, shard)]);
        self.change_moves(PartitionMoveChange::Queue { topic: TOPIC, reason, targets }).await;
    }

    async fn change_moves(&self, change: PartitionMoveChange) {
        self.change_catalog(CatalogCommand::PartitionMove(change)).await;
        sleep(2 * SECOND).await;
    }

    fn home(&self) -> ShardId {
        self.broker.core.shard_of(at(0)).unwrap()
    }

    fn phase_in(&self, shard: ShardId) -> Option<MovePhase> {
        self.consensus.shard(shard)?.read(|state| Some(state.move_record(at(0))?.phase))
    }

    /// Takes steps of a move that the catalog does not have, so that no driver goes on with it.
    async fn take_steps<const COUNT: usize>(&self, steps: [PartitionMoveStep; COUNT]) {
        for step in steps {
            let entry = Command::PartitionMove(PartitionMoveEntry { at: at(0), id: 1, step });
            self.shard().propose(entry, change().deadline).await.unwrap();
        }
    }

    pub(super) async fn initialized(&self, id: &str) -> TransactionalProducer {
        let (timeout_ms, client) = (Some(60_000), Actor::default());
        let request = InitRequest { id: id.to_owned(), known: None, timeout_ms, client };
        let identity = self.broker.init_transactions(request, change().deadline).await.unwrap();
        TransactionalProducer { id: id.into(), identity }
    }

    async fn transactional(&self, id: &str) -> TransactionalProducer {
        let producer = self.initialized(id).await;
        self.broker.add_to_transaction(&producer, &[at(0)], None, change().deadline).await.unwrap();
        producer
    }

    async fn prepare(&self, producer: &TransactionalProducer) -> PreparedWrite {
        self.broker
            .prepare_writes(producer, &[at(0)], false, change().deadline)
            .await
            .remove(0)
            .unwrap()
    }

    async fn write_in(&self, write: PreparedWrite) -> Result<i64, FailureCode> {
        let identity = write.write.producer;
        let stamp = ProducerStamp { id: identity.id, epoch: identity.epoch, base_sequence: 0 };
        let mut batch = batch(1, Some(stamp)).to_vec();
        batch[field::ATTRIBUTES].copy_from_slice(&TRANSACTIONAL.to_be_bytes());
        seal(&mut batch);
        self.base_of(Append { transaction: Some(write), ..to(0, batch.into()) }).await
    }

    async fn all_bytes(&self) -> Bytes {
        self.read(from(0, 0)).await.unwrap().bytes.join()
    }
}

async fn two_shards(configs: &[(&str, &str)]) -> BrokerFixture {
    BrokerFixture::with(limits(), configs).await.with_other_shard().await
}

#[tokio::test(start_paused = true)]
async fn a_partition_moves_away_and_back_and_has_the_same_bytes_after_a_restart() {
    let node = two_shards(&[]).await;
    for _ in 0..30 {
        node.append(to(0, sized(2, 5_000, None))).await.unwrap();
    }
    for (shard, end) in [(OTHER, 60), (FIRST, 61)] {
        let before = node.all_bytes().await;
        node.move_to(shard).await;
        assert_eq!((node.home(), node.all_bytes().await), (shard, before));
        assert_eq!(node.base_of(to(0, batch(1, None))).await, Ok(end));
    }
    assert_eq!(node.phase_in(OTHER), Some(MovePhase::Dropped));
    let before = node.all_bytes().await;
    assert_eq!(node.restart().await.all_bytes().await, before);
}

#[tokio::test(start_paused = true)]
async fn a_throttled_move_that_is_cancelled_leaves_no_copy() {
    let node = two_shards(&[]).await;
    for _ in 0..30 {
        node.append(to(0, sized(1, 1_000, None))).await.unwrap();
    }
    node.change_moves(PartitionMoveChange::Throttle(Some(2_000))).await;
    node.move_to(OTHER).await;
    assert_eq!(node.phase_in(OTHER), Some(MovePhase::Arriving));
    node.change_moves(PartitionMoveChange::Cancel { topic: TOPIC, partition: None }).await;
    assert_eq!((node.home(), node.phase_in(FIRST)), (FIRST, Some(MovePhase::Stayed)));
    assert_eq!(node.phase_in(OTHER), Some(MovePhase::Dropped));
}

#[tokio::test(start_paused = true)]
async fn a_move_waits_for_a_backup() {
    let node = two_shards(&[]).await;
    let held = node.broker.hold_checkpoint(FIRST, change().deadline).await.unwrap();
    node.move_to(OTHER).await;
    let has_waited = node.home() == FIRST;
    drop(held);
    sleep(SECOND).await;
    assert!(has_waited && node.home() == OTHER, "the move waits for the backup, and then ends");
}

#[tokio::test(start_paused = true)]
async fn a_move_keeps_a_new_transaction_out_only_for_its_pause_and_ends_after_the_open_ones() {
    let node = two_shards(&[]).await;
    let (first, second) = (node.transactional("first").await, node.transactional("second").await);
    node.write_in(node.prepare(&first).await).await.unwrap();
    node.move_to(OTHER).await;
    assert_eq!(node.write_in(node.prepare(&second).await).await, Err(FailureCode::NoLeader));
    sleep(4 * SECOND).await;
    let is_let_in = node.write_in(node.prepare(&second).await).await.is_ok();
    assert_eq!(node.home(), FIRST);
    for id in ["first", "second"] {
        node.broker.abort_transaction(id, None, change().deadline).await.unwrap();
    }
    sleep(SECOND).await;
    assert!(is_let_in && node.home() == OTHER, "the pause ends, and then the move");
}

#[tokio::test(start_paused = true)]
async fn a_transaction_that_has_added_a_partition_before_its_move_ends_in_the_new_shard() {
    let node = two_shards(&[]).await;
    let producer = node.transactional("job").await;
    let early = node.prepare(&producer).await;
    node.move_to(OTHER).await;
    if node.write_in(early).await.is_err() {
        node.write_in(node.prepare(&producer).await).await.unwrap();
    }
    node.broker.abort_transaction("job", None, change().deadline).await.unwrap();
    assert_eq!(
        node.consensus.shard(OTHER).unwrap().read(|state| state.all_open_writes().count()),
        0
    );
}

#[tokio::test(start_paused = true)]
async fn an_atomic_write_that_a_move_keeps_out_follows_its_partition() {
    let node = two_shards(&[]).await;
    node.write_in(node.prepare(&node.transactional("open").await).await).await.unwrap();
    node.move_to(OTHER).await;
    let request = AtomicRequest {
        producer: node.initialized("atomic").await,
        batches: vec![(at(0), batch(2, None)), (at(0), batch(1, None))],
        offsets: None,
        fingerprint: None,
    };
    let end_open_one = async {
        sleep(SECOND).await;
        node.broker.abort_transaction("open", None, change().deadline).await.unwrap();
    };
    let write = node.broker.write_atomically(request, Instant::now() + 20 * SECOND);
    let (outcome, ()) = tokio::join!(write, end_open_one);
    sleep(2 * SECOND).await;
    let target = node.consensus.shard(OTHER).unwrap();
    assert_eq!((node.home(), target.read(|state| state.all_open_writes().count())), (OTHER, 0));
    let receipts = outcome.unwrap().receipts;
    assert!(
        receipts.is_ok_and(|all| all.iter().map(|receipt| receipt.base_offset).eq([2, 4])),
        "both batches are appended, in order"
    );
}

#[tokio::test(start_paused = true)]
async fn a_change_of_settings_reaches_a_partition_that_was_frozen_meanwhile() {
    let node = BrokerFixture::start().await;
    node.take_steps([PartitionMoveStep::Leave, PartitionMoveStep::Freeze]).await;
    let ops = vec![("retention.ms".to_owned(), Some("5000".to_owned()))];
    let keys = KeySet::Original;
    node.change_catalog(CatalogCommand::AlterTopic {
        topic: TOPIC,
        ops,
        keys,
        expected_version: None,
    })
    .await;
    sleep(SECOND).await;
    node.take_steps([PartitionMoveStep::Reopen]).await;
    sleep(SECOND).await;
    let phase = node.broker.core.catalog(|catalog| catalog.topic(TOPIC).unwrap().phase);
    assert_eq!(phase, Ok(TopicPhase::Ready));
    assert_eq!(
        node.shard().read(|state| state.partition(at(0)).unwrap().settings.retention_ms),
        Some(5_000)
    );
}

#[tokio::test(start_paused = true)]
async fn requests_wait_for_a_switch_that_is_stuck_only_at_first() {
    let node = BrokerFixture::start().await;
    node.take_steps([PartitionMoveStep::Leave, PartitionMoveStep::Freeze]).await;
    let mut reading = Box::pin(node.read(from(0, 0)));
    assert!(timeout(SECOND / 2, &mut reading).await.is_err(), "the read waits for the switch");
    assert_eq!(reading.await.unwrap_err().code, FailureCode::NoLeader);

    let later = node.read(from(0, 0)).now_or_never().expect("a later read does not wait");
    assert_eq!(later.unwrap_err().code, FailureCode::NoLeader);
    assert_eq!(node.broker.until_moved(at(0)).now_or_never(), Some(false));
}

#[tokio::test(start_paused = true)]
async fn a_reset_waits_until_a_frozen_partition_has_its_floor() {
    let node = BrokerFixture::with(limits(), &[("retention.hold.groups", "billing")]).await;
    node.take_steps([PartitionMoveStep::Leave, PartitionMoveStep::Freeze]).await;
    let reopening = async {
        sleep(SECOND).await;
        node.take_steps([PartitionMoveStep::Reopen]).await;
    };
    let floors = [(at(0), 0)];
    let lowering =
        node.broker.coordination.lower_holds("billing", &floors, Instant::now() + 3 * SECOND);
    assert!(
        futures::join!(lowering, reopening).0.contains_key(&at(0)),
        "the reset has given up on the frozen partition"
    );
}

#[tokio::test(start_paused = true)]
async fn an_erasure_postpones_a_move_and_no_shard_has_the_value_afterwards() {
    let node = two_shards(&[("cleanup.policy", "compact")]).await;
    let key = Bytes::from_static(b"alice");
    let value = Some(Bytes::from(vec![7; 1_000]));
    let record = PlainRecord { key: Some(key.clone()), value, ..PlainRecord::default() };
    for _ in 0..30 {
        let batch = encode(std::slice::from_ref(&record), Compression::None, None).unwrap();
        node.append(to(0, batch)).await.unwrap();
    }
    node.change_moves(PartitionMoveChange::Throttle(Some(2_000))).await;
    node.move_to(OTHER).await;
    let erasure = KeyErasure { id: 1, at: at(0), scope: ErasureScope::Key(key) };
    let erase = async || node.broker.erase_key(erasure.clone(), change().deadline).await.unwrap();
    assert!(erase().await.pending.is_some_and(|why| why.contains("postponed")));
    sleep(2 * SECOND).await;
    assert_eq!(node.phase_in(OTHER), Some(MovePhase::Dropped));
    assert_eq!(erase().await.pending, None);
    sleep(2 * SECOND).await;
    assert_eq!(node.home(), OTHER);
    assert!(node.all_bytes().await.len() < 1_000);
}

#[tokio::test(start_paused = true)]
async fn the_files_of_an_erasure_wait_for_the_copy_of_a_cancelled_move() {
    let node = two_shards(&[("cleanup.policy", "compact")]).await;
    let held = node.broker.hold_checkpoint(FIRST, change().deadline).await.unwrap();
    node.move_to(OTHER).await;
    let cancel = PartitionMoveChange::Cancel { topic: TOPIC, partition: None };
    // The driver is in its pause, and has yet to see the cancellation.
    node.change_catalog(CatalogCommand::PartitionMove(cancel)).await;
    let pending = node.broker.erase_files(1, Some(TOPIC), NodeId(1), change().deadline).await;
    drop(held);
    assert!(
        pending.unwrap().is_some_and(|why| why.contains("has not deleted a copy")),
        "the erasure overlooks the copy"
    );
}

#[tokio::test(start_paused = true)]
async fn an_erasure_leaves_the_move_of_a_partition_without_the_key_alone() {
    let node = two_shards(&[("cleanup.policy", "compact")]).await;
    let (key, value) = (Some(Bytes::from_static(b"bob")), Some(Bytes::from(vec![7; 1_000])));
    let record = PlainRecord { key, value, ..PlainRecord::default() };
    for _ in 0..30 {
        let batch = encode(std::slice::from_ref(&record), Compression::None, None).unwrap();
        node.append(to(0, batch)).await.unwrap();
    }
    node.change_moves(PartitionMoveChange::Throttle(Some(2_000))).await;
    node.move_to(OTHER).await;
    let running = || node.broker.core.catalog(|catalog| catalog.partition_move(at(0))).unwrap();
    let before = running().unwrap();
    let erasure = KeyErasure { id: 1, at: at(0), scope: ErasureScope::Key("alice".into()) };
    let progress = node.broker.erase_key(erasure, change().deadline).await.unwrap();
    assert_eq!(progress.pending, None);
    let pending = node.broker.erase_files(1, Some(TOPIC), NodeId(1), change().deadline).await;
    assert_eq!(pending, Ok(None));
    sleep(2 * SECOND).await;
    assert_eq!(running(), Some(before));
}

/// Opens partition 0 in the other shard too, as a recovery across a move would.
async fn with_stray_copy(node: &BrokerFixture) -> Shard {
    let settings = node.shard().read(|state| state.partition(at(0)).unwrap().settings.clone());
    let (topic, partitions) = (TOPIC, vec![0]);
    let open = Command::OpenPartitions { topic, settings, partitions, inheritance: None };
    let other = node.consensus.shard(OTHER).unwrap();
    other.propose(open, change().deadline).await.unwrap();
    other
}

#[tokio::test(start_paused = true)]
async fn a_stray_copy_is_freed_and_the_partition_can_then_move_to_its_shard() {
    let node = two_shards(&[]).await;
    node.append(to(0, batch(3, None))).await.unwrap();
    with_stray_copy(&node).await;
    node.move_to(OTHER).await;
    assert_eq!(node.home(), FIRST, "the target refuses the partition while it has the stray copy");
    sleep(15 * SECOND).await;
    assert_eq!(node.home(), OTHER);
    assert_eq!(node.base_of(to(0, batch(1, None))).await, Ok(3));
}

#[tokio::test(start_paused = true)]
async fn a_stray_copy_with_records_of_its_own_stays_and_holds_an_erasure_up() {
    let node = two_shards(&[("cleanup.policy", "compact")]).await;
    let other = with_stray_copy(&node).await;
    let item = ProduceItem {
        at: at(0),
        expected_base_offset: None,
        batch: batch(1, None),
        sequence_rule: SequenceRule::Strict,
        transaction: None,
    };
    let produce = Command::Produce(Produce { append_time_ms: 1, items: vec![item] });
    other.propose(produce, change().deadline).await.unwrap();
    node.move_to(OTHER).await;
    sleep(20 * SECOND).await;
    assert!(other.read(|state| state.partition(at(0)).is_some()));
    let issues = node.consensus.health_issues();
    assert!(
        issues.iter().any(|issue| issue.what.contains("that the other copy lacks")),
        "{issues:?}"
    );

    node.change_moves(PartitionMoveChange::Cancel { topic: TOPIC, partition: None }).await;
    assert_eq!(node.broker.core.catalog(|catalog| catalog.partition_move(at(0))), Ok(None));
    let pending = node.broker.erase_files(1, Some(TOPIC), NodeId(1), change().deadline).await;
    assert!(pending.unwrap().is_some_and(|why| why.contains("a stray copy of partition 0")));
}
