//! Scriptable fake partitions and topics: a test sets the partitions led here, and the delay and
//! outcome of appends.

mod admin;
mod backup;
mod bucket;
mod metrics;
mod mirror;
mod nodes;
mod transactions;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use waymark_node_broker::admin::{GroupCommit, NodeView, Topic};
use waymark_node_broker::logs::{
    Append, AppendReceipt, Appending, Batches, Freshness, ProducerInfo, ReadAt, RecordLogs,
    Watermarks,
};
use waymark_node_state::Receipt;
use waymark_node_state::batch::BatchHeader;
use waymark_proto::failure::{Failure, FailureCode, LeaderHint};
use waymark_proto::ids::{PartitionId, TopicId, TopicPartition};

pub const TOPIC: TopicId = TopicId([7; 16]);

pub fn at(partition: i32) -> TopicPartition {
    TopicPartition { topic: TOPIC, partition: PartitionId(partition) }
}

pub fn orders() -> Topic {
    Topic {
        id: TOPIC,
        name: "orders".to_owned(),
        partitions: 3,
        replication: 3,
        version: 1,
        configs: BTreeMap::new(),
        defaults: waymark_node_state::topic_config::TopicDefaults::default(),
    }
}

#[derive(Debug, Default)]
struct FakeLog {
    batches: Vec<(i64, Bytes)>,
    marks: Watermarks,
}

#[derive(Debug, Default)]
struct Contents {
    logs: BTreeMap<TopicPartition, FakeLog>,
    /// The leader of all partitions not led here.
    elsewhere: Option<LeaderHint>,
    /// Delays of the next appends; no delay once empty.
    delays: VecDeque<Duration>,
    /// Failures that the next appends return instead of a receipt.
    refusals: VecDeque<Option<Failure>>,
    committed: Vec<GroupCommit>,
    /// The verdict on each partition of the next commit.
    commit_refusal: Option<Failure>,
    loses_creation: bool,
    /// The topic whose creation had an unknown outcome.
    created: Option<Topic>,
    /// Another node has become leader without this one noticing.
    replaced: bool,
    isolated: bool,
    reads: usize,
    stalls_reads: bool,
    is_tiered: bool,
}

#[derive(Debug)]
pub struct Fake {
    contents: Mutex<Contents>,
    changes: watch::Sender<i64>,
    here: NodeView,
}

impl Fake {
    /// A node that leads these partitions.
    pub fn leading(here: NodeView, partitions: &[i32]) -> Self {
        let logs = partitions.iter().map(|number| (at(*number), FakeLog::default())).collect();
        let contents = Contents { logs, ..Contents::default() };
        Self { contents: Mutex::new(contents), changes: watch::Sender::new(1), here }
    }

    pub fn led_elsewhere(&self, hint: LeaderHint) {
        self.contents.lock().elsewhere = Some(hint);
    }

    pub fn delay_appends(&self, delays: &[u64]) {
        self.contents.lock().delays.extend(delays.iter().map(|ms| Duration::from_millis(*ms)));
    }

    pub fn refuse_append(&self, refusals: Vec<Option<Failure>>) {
        self.contents.lock().refusals.extend(refusals);
    }

    pub fn refuse_commit(&self, refusal: Failure) {
        self.contents.lock().commit_refusal = Some(refusal);
    }

    /// The next topic is created, but its caller gets an unknown outcome.
    pub fn lose_outcome_of_creation(&self) {
        self.contents.lock().loses_creation = true;
    }

    /// Makes this node a stale leader: another node leads without its knowledge.
    pub fn replace_unnoticed(&self) {
        self.contents.lock().replaced = true;
    }

    /// Cuts this node off from the other nodes.
    pub fn isolate(&self) {
        self.contents.lock().isolated = true;
    }

    /// Moves the leadership of a partition to the other node.
    pub fn lose(&self, partition: i32) {
        self.contents.lock().logs.remove(&at(partition));
        self.changes.send_modify(|change| *change += 1);
    }

    /// Appends a batch directly, bypassing the API.
    pub fn put(&self, partition: i32, batch: &Bytes) {
        self.write(at(partition), batch);
        self.changes.send_modify(|change| *change += 1);
    }

    pub fn put_many(&self, partition: i32, count: usize, batch: &Bytes) {
        (0..count).for_each(|_| self.put(partition, batch));
    }

    /// Later reads are counted and never end.
    pub fn stall_reads(&self) {
        self.contents.lock().stalls_reads = true;
    }

    pub fn reads(&self) -> usize {
        self.contents.lock().reads
    }

    pub fn batches(&self, partition: i32) -> Vec<Bytes> {
        let contents = self.contents.lock();
        let log = contents.logs.get(&at(partition));
        log.map(|log| log.batches.iter().map(|(_, batch)| batch.clone()).collect())
            .unwrap_or_default()
    }

    fn write(&self, at: TopicPartition, batch: &Bytes) -> i64 {
        let mut contents = self.contents.lock();
        let log = contents.logs.entry(at).or_default();
        let base = log.marks.high_watermark;
        let count = BatchHeader::read(batch).map_or(1, |header| header.record_count);
        let mut stored = BytesMut::from(&batch[..]);
        if stored.len() > 8 {
            stored[..8].copy_from_slice(&base.to_be_bytes());
        }
        log.batches.push((base, stored.freeze()));
        log.marks.high_watermark += i64::from(count);
        base
    }

    fn misplaced(&self, code: FailureCode) -> Failure {
        let mut failure = Failure::new(code, "another node leads");
        failure.leader = self.contents.lock().elsewhere.clone();
        failure
    }
}

#[async_trait]
impl RecordLogs for Fake {
    fn append(&self, append: Append) -> Result<Appending, Failure> {
        if !self.contents.lock().logs.contains_key(&append.at) {
            return Err(self.misplaced(FailureCode::NotLeader));
        }
        let delay = self.contents.lock().delays.pop_front().unwrap_or_default();
        let refusal = self.contents.lock().refusals.pop_front().flatten();
        let outcome = match refusal {
            // The broker refuses for overload before it queues the batch.
            Some(failure) if failure.code == FailureCode::Overloaded => return Err(failure),
            Some(failure) => Err(failure),
            None => Ok(self.write(append.at, &append.batch)),
        };
        self.changes.send_modify(|change| *change += 1);
        let outcome = async move {
            sleep(delay).await;
            outcome.map(|base_offset| AppendReceipt {
                receipt: Receipt {
                    base_offset,
                    record_count: 1,
                    append_time_ms: 1,
                    leader_epoch: 1,
                    log_start_offset: 0,
                    duplicate: false,
                },
                log_append_time: false,
                durable_replicas: 2,
                replicas: 3,
                read_token: Bytes::new(),
            })
        };
        Ok(outcome.boxed())
    }

    async fn until_room(&self, _: usize) {
        sleep(Duration::from_millis(400)).await;
    }

    async fn freshen(&self, at: TopicPartition, _: &Freshness) -> Result<(), Failure> {
        match self.marks(at) {
            Some(_) if !self.contents.lock().replaced => Ok(()),
            _ => Err(self.misplaced(FailureCode::NotLeader)),
        }
    }

    async fn read(&self, read: ReadAt) -> Result<Batches, Failure> {
        self.contents.lock().reads += 1;
        let stalls = self.contents.lock().stalls_reads;
        if stalls {
            std::future::pending::<()>().await;
        }
        let contents = self.contents.lock();
        let Some(log) = contents.logs.get(&read.at) else {
            drop(contents);
            return Err(self.misplaced(FailureCode::NotLeader));
        };
        if log.marks.download.is_some() {
            let (next_offset, marks) = (read.offset, log.marks);
            return Ok(Batches { next_offset, marks, is_blocked: true, ..Batches::default() });
        }
        let end = log.marks.high_watermark;
        let next_of = |index: usize| log.batches.get(index + 1).map_or(end, |(base, _)| *base);
        let (mut bytes, mut next_offset) = (BytesMut::new(), read.offset);
        for (index, (_, batch)) in log.batches.iter().enumerate() {
            if next_of(index) <= read.offset {
                continue;
            }
            if !bytes.is_empty() && bytes.len() + batch.len() > read.max_bytes {
                break;
            }
            bytes.extend_from_slice(batch);
            next_offset = next_of(index);
        }
        Ok(Batches {
            bytes: bytes.freeze().into(),
            next_offset,
            marks: log.marks,
            preferred_replica: None,
            aborted: Vec::new(),
            ends_in_aborted: false,
            hidden: Vec::new(),
            is_blocked: false,
        })
    }

    fn changed(&self, at: TopicPartition, seen: Watermarks) -> BoxFuture<'static, ()> {
        let mut changes = self.changes.subscribe();
        let now = self.marks(at);
        async move {
            if now == Some(seen) {
                // The sender lives as long as the test.
                let _ = changes.changed().await;
            }
        }
        .boxed()
    }

    async fn new_producer_id(&self, _: Instant) -> Result<i64, Failure> {
        Ok(77)
    }

    async fn producers(&self, _: TopicPartition) -> Result<Vec<ProducerInfo>, Failure> {
        not_here()
    }

    fn marks(&self, at: TopicPartition) -> Option<Watermarks> {
        self.contents.lock().logs.get(&at).map(|log| log.marks)
    }
}

fn not_here<T>() -> Result<T, Failure> {
    Err(Failure::new(FailureCode::Unsupported, "not in this test"))
}
