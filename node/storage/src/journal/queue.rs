//! The journal's only lock and the state it protects: the in-memory logs and the flusher's queue. A
//! change becomes visible and is queued in one critical section, so the order on disk is the order
//! in which readers saw it. Never waits under the lock and never touches a file.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot, watch};
use waymark_proto::ids::ReplicaKey;

use super::files::JournalFile;
use super::frame::{FrameFact, JournalFrame};
use super::state::{NOWHERE, ReplicaLogs};
use super::stats::JournalStats;
use super::{FlushCallback, JournalError};

/// An item in the flusher's queue.
pub(super) enum Queued {
    /// A frame to write.
    Frame(JournalFrame),
    /// A callback to run once all earlier frames are durable.
    Done(FlushCallback),
}

/// The frames and callbacks of one flush.
#[derive(Default)]
pub(super) struct FlushBatch {
    pub(super) frames: Vec<JournalFrame>,
    /// Number and total size of the `frames` that came from the queue.
    pub(super) fresh: usize,
    pub(super) fresh_bytes: usize,
    /// Number of leading `frames` that are not repeats of the previous flush.
    pub(super) firsts: usize,
    pub(super) done: Vec<FlushCallback>,
}

/// The state protected by the lock.
pub(super) struct QueueState {
    pub(super) logs: ReplicaLogs,
    /// Unbounded, because `append` cannot wait. Leaders limit their entries in flight.
    pub(super) queue: VecDeque<Queued>,
    /// Bytes of the queued frames and of the flush in flight.
    pub(super) queued_bytes: usize,
    /// Frames ever queued.
    pub(super) queued_frames: u64,
    /// The chain, by file number; the last one is being written.
    pub(super) files: BTreeMap<u64, JournalFile>,
    /// Files of the chain that segments have hard-linked since startup. Only a hint, for carrying
    /// and caching.
    pub(super) linked: BTreeSet<u64>,
    /// Replicas whose records no consumer reads on this node. Only a hint, for caching.
    pub(super) unread: BTreeSet<ReplicaKey>,
    /// The file written last and its durable length. All earlier files are fully durable.
    pub(super) durable_to: (u64, u64),
    /// Replicas forgotten since startup. Writes for them are refused.
    forgotten: BTreeSet<ReplicaKey>,
    /// Entries that recycling could not read and that need repair.
    pub(super) unreadable: BTreeSet<(ReplicaKey, u64)>,
    /// Those who wait for a discard that has not begun.
    pub(super) discards: Vec<oneshot::Sender<Result<(), JournalError>>>,
    /// The reason why the journal no longer accepts writes.
    closed: Option<String>,
    /// Whether the flusher records its newest file (S22).
    pub(super) keeps_head: bool,
    /// The flusher ends once the queue is empty.
    pub(super) stopping: bool,
}

/// State shared by all handles and the flusher.
pub(super) struct Shared {
    state: Mutex<QueueState>,
    /// Wakes the flusher.
    pub(super) wake: Notify,
    /// Why the flusher has ended: `Some(Err)` after a failed flush, `Some(Ok)` after a shutdown.
    /// Written by its task alone.
    pub(super) ended: watch::Sender<Option<Result<(), String>>>,
    pub(super) stats: JournalStats,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Shared").finish_non_exhaustive()
    }
}

impl Shared {
    pub(super) fn new(logs: ReplicaLogs, files: BTreeMap<u64, JournalFile>) -> Self {
        let state = QueueState {
            logs,
            queue: VecDeque::new(),
            queued_bytes: 0,
            queued_frames: 0,
            files,
            linked: BTreeSet::new(),
            unread: BTreeSet::new(),
            durable_to: (NOWHERE, 0),
            forgotten: BTreeSet::new(),
            unreadable: BTreeSet::new(),
            discards: Vec::new(),
            closed: None,
            keeps_head: false,
            stopping: false,
        };
        Self {
            state: Mutex::new(state),
            wake: Notify::new(),
            ended: watch::Sender::new(None),
            stats: JournalStats::default(),
        }
    }

    /// Locks the state. A panic under the lock would be a bug, but the state is still good enough
    /// to refuse further work.
    pub(super) fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock()
    }

    /// Runs `queue` under the lock and waits until everything queued so far is durable.
    pub(super) async fn wait_for(
        &self,
        queue: impl FnOnce(&mut QueueState) -> Result<(), JournalError> + Send,
    ) -> Result<(), JournalError> {
        let (tell, reported) = oneshot::channel();
        {
            let mut state = self.lock();
            queue(&mut state)?;
            state.queue.push_back(Queued::Done(Box::new(move |result| {
                // The caller may have been cancelled.
                let _ = tell.send(result);
            })));
        }
        self.wake.notify_one();
        match reported.await {
            Ok(result) => result.map_err(|error| JournalError::Failed(error.to_string())),
            Err(_) => Err(JournalError::Failed("the journal's flusher is gone".to_owned())),
        }
    }

    /// Closes the journal and fails all queued and future writes (S4).
    pub(super) fn close(&self, why: &Result<(), String>, unfinished: Vec<FlushCallback>) {
        let text = match why {
            Ok(()) => "the journal was shut down".to_owned(),
            Err(text) => text.clone(),
        };
        let queue = {
            let mut state = self.lock();
            state.closed = Some(text.clone());
            state.queued_bytes = 0;
            state.discards.clear();
            std::mem::take(&mut state.queue)
        };
        self.ended.send_replace(Some(why.clone()));
        let queued = queue.into_iter().filter_map(|step| match step {
            Queued::Frame(_) => None,
            Queued::Done(done) => Some(done),
        });
        for done in unfinished.into_iter().chain(queued) {
            done(Err(io::Error::other(text.clone())));
        }
    }
}

impl QueueState {
    /// Fails if the journal is closed or the replica was forgotten.
    pub(super) fn check_open(&self, key: Option<ReplicaKey>) -> Result<(), JournalError> {
        if let Some(why) = &self.closed {
            return Err(JournalError::Failed(why.clone()));
        }
        match key.filter(|key| self.forgotten.contains(key)) {
            Some(key) => Err(JournalError::Forgotten { key }),
            None => Ok(()),
        }
    }

    /// Queues a fact that is written for the first time.
    pub(super) fn push(&mut self, key: ReplicaKey, fact: FrameFact) {
        let frame = JournalFrame { key, carried: false, fact };
        self.queued_bytes += frame.encoded_len();
        self.queued_frames += 1;
        self.queue.push_back(Queued::Frame(frame));
    }

    /// Queues a fact that rewrites or amends earlier content of the journal.
    pub(super) fn push_carried(&mut self, key: ReplicaKey, fact: FrameFact) {
        let frame = JournalFrame { key, carried: true, fact };
        self.queued_bytes += frame.encoded_len();
        self.queued_frames += 1;
        self.queue.push_back(Queued::Frame(frame));
    }

    /// Forgets a replica, when it is known.
    pub(super) fn forget(&mut self, key: ReplicaKey) {
        self.forgotten.insert(key);
        self.unread.remove(&key);
        if self.logs.forget(key) {
            self.push(key, FrameFact::Forget);
        }
    }
}
