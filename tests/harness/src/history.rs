//! The history of a run: the clients' actions and observations, in order. Each call has an
//! invocation and a completion, which is a response, a rejection or an unknown outcome. Clients
//! only append events; nothing is checked here.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::calls::{Answer, Call, CallOutcome};
use crate::checkers::repeated_calls::RepeatedAnswer;
use crate::compaction_history::CompactionEvent;
use crate::group_history::GroupEvent;
use crate::log_client::AppendResult;
use crate::rebalance_history::RebalanceEvent;
use crate::share_history::ShareEvent;
use crate::transaction_history::TransactionEvent;

/// A client action or observation. Each value is sent at most once, so it identifies its record. A
/// producer's values increase in send order.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "a field's name means the same in every variant")]
pub enum Event {
    /// A producer sends a value.
    AppendInvoked { partition: u32, producer: u32, value: u64 },
    /// The value was acknowledged at this offset.
    AppendOk { partition: u32, offset: u64, value: u64 },
    /// The client has concluded that the value is stored, without learning its offset.
    AppendImplied { partition: u32, value: u64 },
    /// The value was rejected and definitely not written.
    AppendFailed { partition: u32, value: u64 },
    /// The outcome is unknown: the value may be written now or later.
    AppendUnknown { partition: u32, value: u64 },
    /// A conditional append: the value must be stored at this offset or not at all.
    OnlyAt { partition: u32, value: u64, offset: u64 },
    /// A reader seeks to this offset, or to the first record after it.
    Sought { reader: u32, partition: u32, offset: u64 },
    /// A reader received this value at this offset, possibly during faults. `reader` is `None` for
    /// a group member, whose ownership determines its position.
    Read { reader: Option<u32>, partition: u32, offset: u64, value: u64 },
    /// After all faults: the final content of the partition.
    Settled { partition: u32, records: Vec<(u64, u64)> },
    /// After all faults: the digest of each replica of a partition, by node. `of` is the expected
    /// number of replicas.
    Compared { partition: u32, replicas: Vec<(u32, String)>, of: u32 },
    /// A group's committed offset, requested after all earlier events.
    CommittedSeen { group: u32, partition: u32, offset: u64 },
    /// A client starts a call; `call` identifies it.
    Invoked { call: u64, client: u32, what: Call },
    /// A call completed.
    Ended { call: u64, outcome: CallOutcome },
    /// Retention limits logs to this size from now on, so their oldest records may be deleted.
    LogsLimited { bytes: u64 },
    /// After all faults: a partition's log start, and an upper bound on the retained bytes.
    LogStart { partition: u32, offset: u64, kept: u64 },
    /// After all faults: the records returned by a read below the log start, which should have been
    /// rejected.
    ReadGone { partition: u32, records: Vec<(u64, u64)> },
    /// A node rejected a reader's position as nonexistent.
    Denied { partition: u32, offset: u64, node: u32 },
    /// A node received the read token of the record at `offset` and reported this end offset.
    ShownSince { partition: u32, offset: u64, end: u64, node: u32 },
    /// A reader received corrupt bytes; `what` is the client's error message.
    DamageGiven { what: String },
    /// A read or a lookup of the tiered topic differs from its reference.
    WrongAcrossTiers { what: String },
    /// A request got two responses, because the client or a relay repeated it.
    AnsweredAgain(RepeatedAnswer),
    /// An event of the run's consumer group.
    Group(GroupEvent),
    /// An event of the run's client-assigned group.
    Rebalance(RebalanceEvent),
    /// An event of the compacted topic.
    Compaction(CompactionEvent),
    /// An event of the transactional workload.
    Transaction(TransactionEvent),
    /// An event of a share group.
    Share(ShareEvent),
}

impl From<ShareEvent> for Event {
    fn from(event: ShareEvent) -> Self {
        Self::Share(event)
    }
}

impl From<TransactionEvent> for Event {
    fn from(event: TransactionEvent) -> Self {
        Self::Transaction(event)
    }
}

impl From<CompactionEvent> for Event {
    fn from(event: CompactionEvent) -> Self {
        Self::Compaction(event)
    }
}

impl From<RebalanceEvent> for Event {
    fn from(event: RebalanceEvent) -> Self {
        Self::Rebalance(event)
    }
}

impl From<GroupEvent> for Event {
    fn from(event: GroupEvent) -> Self {
        Self::Group(event)
    }
}

/// A shared, growing history. Clones write to the same one.
#[derive(Debug, Clone, Default)]
pub struct History {
    /// The events with their simulated times, which never decrease.
    events: Arc<Mutex<Vec<(Duration, Event)>>>,
    /// Counted separately, because the driver reads it on every tick.
    acknowledged: Arc<AtomicUsize>,
    /// Each partition's last acknowledged offset and value, cached for the same reason.
    last: Arc<Mutex<BTreeMap<u32, (u64, u64)>>>,
    calls: Arc<AtomicU64>,
    /// When a real run began; a simulation has its own time.
    begun: Option<Instant>,
}

impl History {
    /// Creates the history of a real-time run that starts now.
    #[must_use]
    pub fn real() -> Self {
        Self { begun: Some(Instant::now()), ..Self::default() }
    }

    /// Appends an event.
    pub fn record(&self, event: impl Into<Event>) {
        let event = event.into();
        if let Event::AppendOk { partition, offset, value } = event {
            self.acknowledged.fetch_add(1, Ordering::SeqCst);
            self.last.lock().insert(partition, (offset, value));
        }
        let mut events = self.events.lock();
        // The driver runs outside simulated time, so its events get the previous event's time.
        let last = events.last().map_or(Duration::ZERO, |(at, _)| *at);
        let real = || self.begun.map_or(last, |begun| begun.elapsed());
        let now = turmoil::sim_elapsed().unwrap_or_else(real);
        events.push((now.max(last), event));
    }

    /// Records that a producer sends these values to a partition.
    pub(crate) fn note_sent(&self, partition: u32, producer: u32, values: &[u64]) {
        for value in values.iter().copied() {
            self.record(Event::AppendInvoked { partition, producer, value });
        }
    }

    /// Records the results of appending these values.
    pub(crate) fn note_results(
        &self,
        partition: u32,
        values: &[u64],
        results: impl IntoIterator<Item = AppendResult>,
    ) {
        for (value, result) in values.iter().copied().zip(results) {
            self.record(match result {
                AppendResult::At(offset) => Event::AppendOk { partition, offset, value },
                AppendResult::Stored => Event::AppendImplied { partition, value },
                AppendResult::Refused => Event::AppendFailed { partition, value },
                AppendResult::Unknown => Event::AppendUnknown { partition, value },
            });
        }
    }

    /// Records a read that failed with [`io::ErrorKind::InvalidData`], which indicates corruption.
    /// Returns `read` unchanged.
    pub(crate) fn note_damage<T>(&self, read: io::Result<T>) -> io::Result<T> {
        read.inspect_err(|error| {
            if error.kind() == io::ErrorKind::InvalidData {
                self.record(Event::DamageGiven { what: error.to_string() });
            }
        })
    }

    /// Records the start of a call and returns its id.
    #[must_use]
    pub fn invoke(&self, client: u32, what: Call) -> u64 {
        let call = self.calls.fetch_add(1, Ordering::SeqCst);
        self.record(Event::Invoked { call, client, what });
        call
    }

    /// Records the end of a call.
    pub fn end(&self, call: u64, outcome: CallOutcome) {
        self.record(Event::Ended { call, outcome });
    }

    /// Runs a read-only call and records its request and response. An error counts as having no
    /// effect.
    pub(crate) async fn ask<T: Copy>(
        &self,
        client: u32,
        what: Call,
        asking: impl Future<Output = io::Result<T>>,
        answer: fn(T) -> Answer,
    ) -> io::Result<T> {
        let call = self.invoke(client, what);
        let reported = asking.await;
        let outcome = reported.as_ref().map(|value| CallOutcome::Ok(answer(*value)));
        self.end(call, outcome.unwrap_or(CallOutcome::Failed));
        reported
    }

    /// Returns all events in order.
    #[must_use]
    pub fn snapshot(&self) -> Vec<Event> {
        self.events.lock().iter().map(|(_, event)| event.clone()).collect()
    }

    /// Returns all events with their times.
    #[must_use]
    pub fn stamped(&self) -> Vec<(Duration, Event)> {
        self.events.lock().clone()
    }

    /// Returns the number of acknowledged appends.
    #[must_use]
    pub fn acknowledged(&self) -> usize {
        self.acknowledged.load(Ordering::SeqCst)
    }

    /// Returns the number of records read, under load and in the final read.
    #[must_use]
    pub fn read(&self) -> usize {
        let count = |(_, event): &(Duration, Event)| match event {
            Event::Read { .. } => 1,
            Event::Settled { records, .. } => records.len(),
            _ => 0,
        };
        self.events.lock().iter().map(count).sum()
    }

    /// Returns each partition's last acknowledged offset and value.
    #[must_use]
    pub fn last_acknowledged(&self) -> BTreeMap<u32, (u64, u64)> {
        self.last.lock().clone()
    }

    /// Returns the producers that have had a value acknowledged.
    #[must_use]
    pub fn acknowledged_producers(&self) -> BTreeSet<u32> {
        let (mut senders, mut acknowledged) = (BTreeMap::new(), BTreeSet::new());
        for (_, event) in self.events.lock().iter() {
            match event {
                Event::AppendInvoked { producer, value, .. } => {
                    senders.insert(*value, *producer);
                }
                Event::AppendOk { value, .. } => acknowledged.extend(senders.get(value).copied()),
                _ => {}
            }
        }
        acknowledged
    }

    /// Returns the appends still in flight with their start times, oldest first.
    #[must_use]
    pub fn unanswered(&self) -> Vec<(Duration, u32, u64)> {
        let mut open: BTreeMap<u64, (Duration, u32)> = BTreeMap::new();
        for (at, event) in self.events.lock().iter() {
            match event {
                Event::AppendInvoked { partition, value, .. } => {
                    open.insert(*value, (*at, *partition));
                }
                Event::AppendOk { value, .. }
                | Event::AppendFailed { value, .. }
                | Event::AppendImplied { value, .. }
                | Event::AppendUnknown { value, .. } => drop(open.remove(value)),
                _ => {}
            }
        }
        let mut open: Vec<(Duration, u32, u64)> =
            open.into_iter().map(|(value, (at, partition))| (at, partition, value)).collect();
        open.sort_unstable();
        open
    }
}
