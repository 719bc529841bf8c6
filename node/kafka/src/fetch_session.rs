//! Fetch sessions (KIP-227) keep a connection's partitions from one Fetch to the next, so requests
//! and responses carry only changes. A partition that was read to its end costs nothing until it
//! changes.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicI32, Ordering};

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use kafka_protocol::messages::{FetchRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use waymark_node_base::mutants;
use waymark_node_broker::TeamLease;

use super::error_codes::{
    FETCH_SESSION_ID_NOT_FOUND, FETCH_SESSION_TOPIC_ID_ERROR, INVALID_FETCH_SESSION_EPOCH,
};
use super::fetch_response::{FetchedPartition, PartitionName};

/// Maximum sessions per node, as in Kafka. A client without one lists all partitions every time.
const SESSIONS: usize = 1_000;
/// Maximum partitions per session, including forgotten ones.
const PARTITIONS: usize = 100_000;
/// The memory of all sessions, in KiB, and that of a partition without its topic's name, in bytes.
const MEMORY_KIB: usize = 96 << 10;
const PARTITION_BYTES: usize = 400;
/// The epoch of a request that creates a session. A lower epoch requests no session.
const FIRST_EPOCH: i32 = 0;
/// The session id that means "no session".
const NONE: i32 = 0;

/// Allocates fetch sessions.
#[derive(Debug)]
pub(super) struct FetchSessions {
    room: Arc<Semaphore>,
    /// The free part of [`MEMORY_KIB`].
    memory: Arc<Semaphore>,
    next: AtomicI32,
}

impl Default for FetchSessions {
    fn default() -> Self {
        Self {
            room: Arc::new(Semaphore::new(SESSIONS)),
            memory: Arc::new(Semaphore::new(MEMORY_KIB)),
            next: AtomicI32::new(1),
        }
    }
}

impl FetchSessions {
    /// Returns the session that a request continues, or a new one, possibly for this request only.
    pub(super) fn of(
        &self,
        asked: &FetchRequest,
        kept: &ConnectionSession,
    ) -> Result<FetchSession, i16> {
        let mut kept = kept.0.lock();
        if asked.session_epoch > FIRST_EPOCH {
            let known = kept.take_if(|session| session.number == asked.session_id);
            let known = known.ok_or(FETCH_SESSION_ID_NOT_FOUND)?;
            if known.epoch != asked.session_epoch {
                *kept = Some(known);
                return Err(INVALID_FETCH_SESSION_EPOCH);
            }
            return Ok(known);
        }
        let begins = asked.session_epoch == FIRST_EPOCH;
        if begins || asked.session_id != NONE {
            *kept = None;
        }
        let permit = begins.then(|| Arc::clone(&self.room).try_acquire_owned().ok()).flatten();
        let number = if permit.is_some() { self.next_number() } else { NONE };
        let memory = Arc::clone(&self.memory).try_acquire_many_owned(0).ok();
        Ok(FetchSession { number, _permit: permit, memory, ..FetchSession::default() })
    }

    fn next_number(&self) -> i32 {
        // Ids stay positive when the counter wraps.
        (self.next.fetch_add(1, Ordering::Relaxed) & i32::MAX).max(1)
    }
}

/// The session of a connection between two requests; it ends with the connection.
#[derive(Debug, Clone, Default)]
pub(super) struct ConnectionSession(Arc<Mutex<Option<FetchSession>>>);

impl ConnectionSession {
    /// Keeps a session for the next request, unless it was for a single request.
    pub(super) fn keep(&self, session: FetchSession) {
        if session.number != NONE {
            let epoch = session.epoch.checked_add(1).unwrap_or(FIRST_EPOCH + 1);
            *self.0.lock() = Some(FetchSession { epoch, ..session });
        }
    }
}

/// What a partition waits for. A reader that seeks may wait for one while the other never comes.
#[derive(Debug, Clone, Copy)]
pub(super) enum Awaited {
    /// New records, or another leader.
    Append,
    /// The end of a download or of a pause, after which the same read may succeed.
    Retry,
}

/// A partition that a session reads.
#[derive(Debug)]
pub(super) struct ReadPartition {
    pub(super) name: PartitionName,
    pub(super) asked: FetchPartition,
    /// The client has not removed the partition from the session.
    is_read: bool,
    /// The partition is in the `due` queue.
    is_due: bool,
    /// For each [`Awaited`], whether a future in `changes` is watching the partition.
    is_awaited: [bool; 2],
    /// The log start and high watermark last sent to the client.
    last_sent: Option<(i64, i64)>,
}

/// The partitions of one session and the schedule of their reads.
#[derive(Debug, Default)]
pub(super) struct FetchSession {
    pub(super) number: i32,
    /// The reader's rack, as the latest request names it.
    pub(super) rack: Option<Arc<str>>,
    epoch: i32,
    /// Whether its first request has named topics by their ids.
    is_by_id: bool,
    partitions: Vec<ReadPartition>,
    numbers: HashMap<PartitionName, usize>,
    /// Partitions to read in this request.
    due: VecDeque<usize>,
    /// Partitions to read in the next request: the client may not have accepted their records.
    due_again: Vec<usize>,
    /// Partitions that found no room in the last response.
    passed_over: Vec<usize>,
    changes: FuturesUnordered<BoxFuture<'static, (usize, Awaited)>>,
    _permit: Option<OwnedSemaphorePermit>,
    /// The memory that the partitions take, and the permits for it.
    bytes: usize,
    memory: Option<OwnedSemaphorePermit>,
    of_team: Option<TeamLease>,
}

impl FetchSession {
    /// Ends the session if a request names topics in another way than the first one did. Java does
    /// that after it has bootstrapped again, and would drop the records of the older partitions.
    pub(super) fn check_naming(self, is_by_id: bool) -> Result<Self, i16> {
        match self.epoch > FIRST_EPOCH && self.is_by_id != is_by_id {
            true => Err(FETCH_SESSION_TOPIC_ID_ERROR),
            false => Ok(Self { is_by_id, ..self }),
        }
    }

    /// Applies a request's changes. Partitions that found no room last time are queued before the
    /// others, so that a busy partition starves none.
    pub(super) fn begin(&mut self, asked: Vec<FetchTopic>, forgotten: &[ForgottenTopic]) {
        for number in std::mem::take(&mut self.passed_over) {
            self.mark_due(number);
        }
        self.take_changes();
        for number in std::mem::take(&mut self.due_again) {
            self.mark_due(number);
        }
        for topic in asked {
            // Copy the name: a slice would keep the whole request in memory.
            let name = TopicName(StrBytes::from_string(topic.topic.to_string()));
            for asked in topic.partitions {
                let (topic_id, index) = (topic.topic_id, asked.partition);
                self.read(PartitionName { topic: name.clone(), topic_id, index }, asked);
            }
        }
        for topic in forgotten {
            for index in topic.partitions.iter().copied() {
                let (topic, topic_id) = (topic.topic.clone(), topic.topic_id);
                let known = self.numbers.get(&PartitionName { topic, topic_id, index });
                if let Some(number) = known {
                    self.partitions[*number].is_read = false;
                }
            }
        }
        if self.number != NONE && (self.partitions.len() > PARTITIONS || !self.take_memory()) {
            // End the session, so that the client sends a full request.
            self.number = NONE;
        }
    }

    /// Ends the session if it does not fit the allowance of its team, which `lease` finds by the
    /// first partition. A session with more than the average memory counts as several.
    pub(super) fn count_for_team(&mut self, lease: impl FnOnce(&PartitionName) -> TeamLease) {
        let Some(first) = self.partitions.first().filter(|_| self.number != NONE) else { return };
        let of_team = self.of_team.get_or_insert_with(|| lease(&first.name));
        let sessions = self.bytes.div_ceil((MEMORY_KIB << 10) / SESSIONS);
        if of_team.hold(sessions as u64).is_none() {
            // At once, because the request may still wait long for records.
            (self.of_team, self._permit, self.memory) = (None, None, None);
            self.number = NONE;
        }
    }

    /// Returns whether there is memory to keep the partitions for the next request.
    fn take_memory(&mut self) -> bool {
        let Some(held) = &mut self.memory else { return false };
        let missing = u32::try_from(self.bytes.div_ceil(1 << 10) - held.num_permits());
        let more = Arc::clone(held.semaphore()).try_acquire_many_owned(missing.unwrap_or(u32::MAX));
        more.map(|more| held.merge(more)).is_ok()
    }

    fn read(&mut self, name: PartitionName, asked: FetchPartition) {
        let number = *self.numbers.entry(name.clone()).or_insert(self.partitions.len());
        if number == self.partitions.len() {
            self.bytes += PARTITION_BYTES + name.topic.len();
        }
        match self.partitions.get_mut(number) {
            Some(known) => {
                // A re-added partition is new to the client, which needs its watermarks again.
                known.last_sent = known.last_sent.filter(|_| known.is_read);
                (known.asked, known.is_read) = (asked, true);
            }
            None => self.partitions.push(ReadPartition {
                name,
                asked,
                is_read: true,
                is_due: false,
                is_awaited: [false; 2],
                last_sent: None,
            }),
        }
        self.mark_due(number);
    }

    /// Schedules a partition for this request.
    pub(super) fn mark_due(&mut self, number: usize) {
        let partition = &mut self.partitions[number];
        if !partition.is_due {
            partition.is_due = true;
            self.due.push_back(number);
        }
    }

    /// Returns the next partition to read.
    pub(super) fn next_due(&mut self) -> Option<usize> {
        loop {
            let number = self.due.pop_front()?;
            let partition = &mut self.partitions[number];
            partition.is_due = false;
            if partition.is_read {
                return Some(number);
            }
        }
    }

    pub(super) fn partition(&self, number: usize) -> &ReadPartition {
        &self.partitions[number]
    }

    /// Schedules a partition for the next request, whether or not it changes.
    pub(super) fn read_next_time(&mut self, number: usize) {
        self.due_again.push(number);
    }

    /// Schedules a partition for the start of the next request.
    pub(super) fn read_first_next_time(&mut self, number: usize) {
        self.passed_over.push(number);
    }

    /// Schedules a partition for when `change` resolves, in this request or a later one.
    pub(super) fn read_after(
        &mut self,
        number: usize,
        awaited: Awaited,
        change: BoxFuture<'static, ()>,
    ) {
        let is_awaited = &mut self.partitions[number].is_awaited[awaited as usize];
        let forgets = self.epoch > FIRST_EPOCH && mutants::planted!("kafka-session-forgets");
        // An existing watcher fires just as soon, and its read finds the new data.
        if !*is_awaited && !forgets {
            *is_awaited = true;
            self.changes.push(change.map(move |()| (number, awaited)).boxed());
        }
    }

    /// Whether any partition is being watched.
    pub(super) fn awaits_change(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Waits until at least one partition has changed.
    pub(super) async fn changed(&mut self) {
        if let Some(change) = self.changes.next().await {
            self.note_change(change);
            self.take_changes();
        }
    }

    fn take_changes(&mut self) {
        while let Some(Some(change)) = self.changes.next().now_or_never() {
            self.note_change(change);
        }
    }

    fn note_change(&mut self, (number, awaited): (usize, Awaited)) {
        self.partitions[number].is_awaited[awaited as usize] = false;
        self.mark_due(number);
    }

    /// Whether a result must be sent. A session's first response includes every partition.
    pub(super) fn has_changed(&mut self, number: usize, read: &FetchedPartition) -> bool {
        let now = (read.log_start, read.high_watermark);
        let was_sent = self.partitions[number].last_sent.replace(now) == Some(now);
        self.epoch <= FIRST_EPOCH || !was_sent || read.must_be_sent()
    }
}

#[cfg(test)]
mod tests;
