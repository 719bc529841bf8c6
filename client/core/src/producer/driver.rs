//! The producer's background task: collects due batches, sends them to their leaders, handles
//! responses, and finds new leaders. [`PartitionSequencer`] does all sequencing and [`Queue`] holds
//! all unsent records; this file moves batches between them and the streams. Never touches a record
//! and never waits for the network: slow operations report back as events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::time::{Duration, Instant};
use waymark_proto::v1 as wire;

use super::broker_sender::BrokerSender;
use super::delays::{Delay, LASTING};
use super::identity::ProducerIdentity;
use super::queue::{Queue, too_late};
use super::sequencer::{CompletedBatch, PartitionSequencer};
use super::shared::ProducerShared;
use super::stream::SenderEvent;
use crate::connections::StreamId;
use crate::error::{Error, Result};
use crate::record::BatchReceipt;
use crate::retry::{Backoff, LEADER_PAUSE};
use crate::rpc;

/// The driver's state for one partition.
#[derive(Debug)]
pub(super) struct PartitionSender {
    pub(super) queue: Arc<Queue>,
    pub(super) sequencer: PartitionSequencer,
    /// The partition is in a node's `line` or in `leaderless`; never in two places.
    pub(super) queued: bool,
    /// The node whose stream carries the batches in flight.
    pub(super) carried_by: Option<i32>,
    renewing: bool,
    /// The partition has had pending records, but has accepted none, since this time.
    delayed_since: Option<Instant>,
}

/// The task's private state.
#[derive(Debug)]
pub(super) struct Driver {
    pub(super) shared: Arc<ProducerShared>,
    /// Indexed by the partition index that tags and timers use.
    pub(super) partitions: Vec<PartitionSender>,
    pub(super) nodes: BTreeMap<i32, BrokerSender>,
    /// Partitions without a known leader.
    pub(super) leaderless: BTreeSet<u32>,
    /// Linger and back-off deadlines, each with the partition to enqueue.
    pub(super) timers: BTreeSet<(Instant, u32)>,
    pub(super) next_sweep: Instant,
    pub(super) refresh: Refresh,
    pub(super) events: mpsc::Sender<SenderEvent>,
    pub(super) backoff: Backoff,
    pub(super) next_incarnation: u64,
}

/// The state of the metadata refresh.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Refresh {
    Idle,
    Due(Instant),
    Running,
}

/// The interval between deadline checks. Coarse, because in practice no deadline is shorter than a
/// second.
const SWEEP: Duration = Duration::from_millis(250);
/// Extra events handled before sending resumes. Bounds how long receiving can delay sending.
const EVENTS_AT_ONCE: usize = 64;

impl Driver {
    pub(super) fn new(shared: Arc<ProducerShared>, events: mpsc::Sender<SenderEvent>) -> Self {
        let backoff = Backoff::new(shared.client.config());
        Self {
            shared,
            partitions: Vec::new(),
            nodes: BTreeMap::new(),
            leaderless: BTreeSet::new(),
            timers: BTreeSet::new(),
            next_sweep: Instant::now() + SWEEP,
            refresh: Refresh::Idle,
            events,
            backoff,
            next_incarnation: 0,
        }
    }

    pub(super) async fn run(mut self, mut events: mpsc::Receiver<SenderEvent>) {
        let shared = Arc::clone(&self.shared);
        loop {
            let wake =
                self.timers.first().map_or(self.next_sweep, |(at, _)| (*at).min(self.next_sweep));
            tokio::select! {
                biased;
                () = shared.stop.cancelled() => break,
                first = events.recv() => {
                    let others = std::iter::from_fn(|| events.try_recv().ok()).take(EVENTS_AT_ONCE);
                    first.into_iter().chain(others).for_each(|event| self.handle(event));
                }
                () = shared.work.notified() => {}
                () = tokio::time::sleep_until(wake) => {}
            }
            self.run_once(Instant::now());
        }
        self.give_up();
    }

    /// Runs one iteration: handles new work, timers and deadlines, then sends all due batches.
    fn run_once(&mut self, now: Instant) {
        self.take_work(now);
        while let Some((at, index)) = self.timers.first().copied().filter(|(at, _)| *at <= now) {
            self.timers.remove(&(at, index));
            self.enqueue(index);
        }
        if now >= self.next_sweep {
            self.next_sweep = now + SWEEP;
            self.sweep(now);
        }
        self.start_refresh(now);
        self.send_due(now);
    }

    fn take_work(&mut self, now: Instant) {
        let work = self.shared.take_work();
        for queue in work.new_queues {
            let sequencer = PartitionSequencer::new(self.shared.identity);
            self.partitions.push(PartitionSender {
                queue,
                sequencer,
                queued: false,
                carried_by: None,
                renewing: false,
                delayed_since: None,
            });
        }
        for index in work.full {
            self.enqueue(index);
        }
        let linger = self.shared.config.linger;
        for index in work.opened {
            if linger.is_zero() || self.shared.flushing() {
                self.enqueue(index);
            } else {
                self.timers.insert((now + linger, index));
            }
        }
        if work.everything {
            let all = 0..self.partitions.len() as u64;
            all.for_each(|index| self.enqueue(partition_index(index)));
        }
    }

    /// Queues a partition for its leader, or in `leaderless` if the leader is unknown.
    pub(super) fn enqueue(&mut self, number: u32) {
        let Some(partition) = self.partitions.get_mut(number as usize) else { return };
        if partition.queued || (partition.sequencer.is_idle() && partition.queue.is_empty()) {
            return;
        }
        let at = &partition.queue.at;
        let leader = self.shared.client.metadata().leader(&at.topic, at.partition);
        let node = match partition.carried_by.filter(|_| partition.sequencer.on_wire() > 0) {
            Some(busy) => Some(busy),
            None => leader.and_then(|leader| leader.node),
        };
        partition.queued = true;
        match node {
            Some(node) => self.nodes.entry(node).or_default().line.push_back(number),
            None => {
                self.leaderless.insert(number);
                self.want_refresh(Instant::now());
            }
        }
    }

    fn handle(&mut self, event: SenderEvent) {
        match event {
            SenderEvent::Answer { stream, answer } => self.answered(stream, answer),
            SenderEvent::Broken { stream, error } => self.stream_failed(stream, &error),
            SenderEvent::Refreshed(outcome) => self.refreshed(&outcome),
            SenderEvent::Renewed { index, identity } => {
                let Some(partition) = self.partitions.get_mut(index as usize) else { return };
                partition.renewing = false;
                match identity {
                    Ok(identity) => partition.sequencer.set_producer_id(identity),
                    Err(error) => tracing::warn!(target: "waymark_client::producer::driver",
                        %error, "no new producer id yet"),
                }
                self.enqueue(index);
            }
        }
    }

    fn answered(&mut self, stream: StreamId, answer: wire::ProduceResponse) {
        let now = Instant::now();
        let node = self.nodes.get_mut(&stream.node);
        match node.filter(|known| known.incarnation == stream.incarnation) {
            Some(known) => known.reported(&answer, now),
            // A response on an abandoned stream. Its batches are being retried elsewhere with the
            // same sequences.
            None => return,
        }
        let mut without_quorum = false;
        // Back off once per response, however many of its batches failed.
        let mut drawn = None;
        for receipt in answer.receipts {
            let (index, serial) = untag(receipt.tag);
            let Some(partition) = self.partitions.get_mut(index as usize) else { continue };
            let verdict = rpc::receipt(&receipt);
            let moved = moves_leader(&verdict);
            without_quorum |=
                verdict.as_ref().is_err_and(|error| error.is(wire::FailureCode::NoQuorum));
            let pause = match &verdict {
                Err(error) if !error.is(wire::FailureCode::PrecedingFailed) => *drawn
                    .get_or_insert_with(|| self.backoff.pause(&self.shared.client.config().random)),
                // A batch behind a failed one is retried with it, without an extra delay.
                _ => Duration::ZERO,
            };
            let pause = if moved { pause.min(LEADER_PAUSE) } else { pause };
            if let Err(error) = &verdict {
                let at = &partition.queue.at;
                tracing::debug!(
                    target: "waymark_client::producer::driver",
                    topic = %at.topic, partition = at.partition, %error, "batch refused"
                );
            } else {
                partition.delayed_since = None;
                self.backoff.reset();
            }
            if let Some(Some(hint)) =
                verdict.as_ref().err().and_then(Error::refusal).map(|r| &r.leader)
            {
                let metadata = self.shared.client.metadata();
                metadata.apply_hint(&partition.queue.topic_id, partition.queue.at.partition, hint);
            }
            if let Some(limit) = verdict.as_ref().err().and_then(batch_limit) {
                partition.queue.limit_batch_size(limit);
            }
            let completed = partition.sequencer.answered(serial, verdict, now, pause);
            let wakes = partition.sequencer.not_before();
            self.complete_batches(completed);
            match wakes {
                Some(at) => drop(self.timers.insert((at, index))),
                None => self.enqueue(index),
            }
            if moved {
                self.want_refresh(now);
            }
        }
        if without_quorum {
            // A partitioned leader keeps considering itself the leader. The other nodes know its
            // successor.
            self.shared.client.prefer_another_node();
            self.want_refresh_soon(now);
        }
    }

    /// Handles a broken stream: its partitions back off, then resend their batches to the current
    /// leader.
    pub(super) fn stream_failed(&mut self, stream: StreamId, error: &Error) {
        let StreamId { node, incarnation } = stream;
        let Some(known) = self.nodes.get_mut(&node).filter(|n| n.incarnation == incarnation) else {
            return;
        };
        tracing::warn!(target: "waymark_client::producer::driver",
            node, %error, "produce stream broke");
        known.stream = None;
        let line = std::mem::take(&mut known.line);
        self.shared.client.metadata().forget_leaderships_of(node);
        let now = Instant::now();
        let pause = self.backoff.pause(&self.shared.client.config().random);
        let retry_at = now + pause.min(LEADER_PAUSE);
        let mut again: BTreeSet<u32> = line.into_iter().collect();
        for (number, partition) in self.partitions.iter_mut().enumerate() {
            if again.contains(&partition_index(number as u64)) {
                partition.queued = false;
            }
            if partition.carried_by == Some(node) && partition.sequencer.on_wire() > 0 {
                partition.sequencer.stream_failed(retry_at, error);
                again.insert(partition_index(number as u64));
            }
        }
        self.timers.extend(again.into_iter().map(|index| (retry_at, index)));
        self.want_refresh(now);
    }

    fn sweep(&mut self, now: Instant) {
        let after = self.shared.config.delivery_timeout;
        for number in 0..self.partitions.len() {
            let partition = &mut self.partitions[number];
            let last = partition.sequencer.refusal().cloned();
            let completed =
                partition.sequencer.expire(now, |maybe| too_late(after, maybe, last.as_ref()));
            let unsent = partition.queue.expired(now);
            let renew = partition.sequencer.needs_new_id() && !partition.renewing;
            partition.renewing |= renew;
            let index = partition_index(number as u64);
            self.complete_batches(completed);
            for ticket in unsent {
                self.shared.finish(ticket, Err(too_late(after, false, last.as_ref())));
            }
            if renew {
                self.request_producer_id(index);
            }
            self.enqueue(index);
        }
        self.note_delays(now);
        self.leave_silent_nodes(now);
        self.leave_draining_nodes();
        let draining = self.nodes.values().any(|node| node.stream.is_some() && node.draining);
        let silent = self.nodes.values().any(|node| node.stream.is_some() && node.is_silent(now));
        let waiting = self.partitions.iter().any(|partition| partition.sequencer.on_wire() > 0);
        if draining || (silent && waiting) || self.shared.client.metadata_aged() {
            self.want_refresh(now);
        }
    }

    fn request_producer_id(&self, index: u32) {
        let (client, events) = (self.shared.client.clone(), self.events.clone());
        tokio::spawn(async move {
            let identity = ProducerIdentity::request(&client, client.config().api_timeout).await;
            let _ = events.send(SenderEvent::Renewed { index, identity }).await;
        });
    }

    pub(super) fn complete_batches(&self, completed: Vec<CompletedBatch>) {
        for CompletedBatch { ticket, verdict } in completed {
            self.shared.finish(ticket, verdict);
        }
    }

    /// Fails all remaining batches after the producer is closed or dropped.
    fn give_up(mut self) {
        self.take_work(Instant::now());
        let error = Error::Closed("the producer");
        for number in 0..self.partitions.len() {
            let completed = self.partitions[number].sequencer.fail_all(&error);
            self.complete_batches(completed);
            self.fail_unsent(number, &error);
        }
    }

    /// Reports the partitions that have taken no records for seconds.
    fn note_delays(&mut self, now: Instant) {
        let metadata = self.shared.client.metadata();
        let mut delays = Vec::new();
        for partition in &mut self.partitions {
            let (at, last) = (&partition.queue.at, partition.sequencer.refusal());
            let has_leader = || {
                metadata.leader(&at.topic, at.partition).is_some_and(|leader| leader.node.is_some())
            };
            let nothing_waits = partition.sequencer.is_idle() && partition.queue.is_empty();
            if nothing_waits || (last.is_none() && has_leader()) {
                partition.delayed_since = None;
                continue;
            }
            let since = *partition.delayed_since.get_or_insert(now);
            let lasts = now.saturating_duration_since(since);
            if lasts >= LASTING {
                delays.push(Delay { topic_partition: at.clone(), lasts, last: last.cloned() });
            }
        }
        self.shared.delays.lock().replace(delays);
    }

    pub(super) fn fail_unsent(&self, number: usize, error: &Error) {
        while let Some(waiting) = self.partitions[number].queue.take(|_| true) {
            self.shared.finish(waiting.ticket, Err(error.clone()));
        }
    }
}

/// Converts to a partition index. More than `u32::MAX` partitions would not fit in memory.
pub(super) fn partition_index(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// Packs a partition index and a batch serial into a request tag.
pub(super) fn tag(index: u32, serial: u32) -> i64 {
    (i64::from(index & 0x7fff_ffff) << 32) | i64::from(serial)
}

fn untag(tag: i64) -> (u32, u32) {
    let index = u32::try_from((tag >> 32) & 0x7fff_ffff).unwrap_or(u32::MAX);
    (index, u32::try_from(tag & 0xffff_ffff).unwrap_or(u32::MAX))
}

/// Returns the topic's batch size limit, if the error reports it.
fn batch_limit(error: &Error) -> Option<usize> {
    let refusal =
        error.server_error().filter(|refusal| refusal.code == wire::FailureCode::BatchTooLarge)?;
    refusal.limit.and_then(|limit| usize::try_from(limit).ok()).filter(|limit| *limit > 0)
}

fn moves_leader(verdict: &Result<BatchReceipt>) -> bool {
    let refusal = verdict.as_ref().err().and_then(Error::refusal);
    refusal.is_some_and(|refusal| {
        refusal.retry == wire::RetryClass::Reroute || refusal.code == wire::FailureCode::NoLeader
    })
}
