//! The history of share groups: what their members, writers and operators did and were told. Checks
//! nothing.

use std::collections::BTreeMap;
use std::time::Duration;

pub use waymark_node_broker::share::AcknowledgeKind;
pub use waymark_node_state::share::ShareTotals;

/// The silence after which a group expels a member.
pub(crate) const SESSION_TIMEOUT: Duration = Duration::from_secs(6);
pub(crate) const HEARTBEAT: Duration = Duration::from_secs(1);

/// A partition of the group's topic, and an offset there.
pub type JobId = (u32, i64);

/// The settings of a share group and its topic that decide what must hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueueRules {
    /// How long a lock lasts.
    pub lock: Duration,
    /// The most deliveries of a record, besides one in isolation.
    pub delivery_limit: u16,
    /// The most unfinished records of a partition.
    pub most_unfinished: usize,
    /// The wait between the append and the first delivery.
    pub delay: Duration,
    /// The wait after the first failure.
    pub backoff: Duration,
    /// The longest wait after a failure.
    pub longest_backoff: Duration,
    /// Whether records of one key finish in order.
    pub is_ordered: bool,
    /// Whether a record that is given up becomes a dead letter.
    pub has_letters: bool,
    /// Whether the topic is compacted.
    pub is_compacted: bool,
    /// Whether the nodes' timers keep to the simulated time. Those of a paused node run ahead.
    pub has_true_timers: bool,
    /// Whether every leader knows the true age of a record, by true clocks and without a bucket.
    pub has_true_ages: bool,
}

impl QueueRules {
    /// No lock expires, and only a rejected record is given up.
    pub const PATIENT: Self = Self {
        lock: Duration::from_secs(600),
        delivery_limit: 1_000,
        most_unfinished: 100,
        delay: Duration::ZERO,
        backoff: Duration::ZERO,
        longest_backoff: Duration::from_millis(800),
        is_ordered: false,
        has_letters: false,
        is_compacted: false,
        has_true_timers: true,
        has_true_ages: false,
    };

    /// Returns the highest delivery count: an abandoned last attempt may be repeated in isolation.
    pub(crate) fn most_deliveries(&self) -> u16 {
        self.delivery_limit + u16::from(self.delivery_limit > 1)
    }
}

/// A record's content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct QueuedJob {
    /// Records without a key have no order.
    pub key: Option<u64>,
    /// Unique in its topic.
    pub value: u64,
}

/// A record that a member was given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LockedJob {
    /// Where it is stored.
    pub id: JobId,
    /// Its failed deliveries plus one.
    pub count: u16,
    /// Its content.
    pub job: QueuedJob,
}

/// The answer to a fetch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobDelivery {
    /// A process; its successor has another number.
    pub member: u64,
    /// The records were locked no earlier.
    pub sent: Duration,
    /// The term and node of each partition that the called node has led throughout the call.
    pub terms: BTreeMap<u32, (u64, u32)>,
    /// Whether the locks end with a connection.
    pub has_session: bool,
    /// The records.
    pub jobs: Vec<LockedJob>,
}

/// A member's acknowledgement of one record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JobAcknowledgement {
    /// The record.
    pub id: JobId,
    /// The delivery that it names. Kafka's protocol names none.
    pub count: Option<u16>,
    /// What the member says.
    pub kind: AcknowledgeKind,
}

/// A record in the topic for dead letters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JobLetter {
    /// The original.
    pub id: JobId,
    /// The original's deliveries.
    pub count: u16,
    /// The original's content, if the letter has it.
    pub copy: Option<QueuedJob>,
}

/// What is stored once a group has no lag.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DrainedQueue {
    /// Each partition's log start.
    pub log_starts: BTreeMap<u32, i64>,
    /// The group's start offsets. A write that arrives late may lie beyond them.
    pub reached: BTreeMap<u32, i64>,
    /// The committed records.
    pub retained: BTreeMap<JobId, QueuedJob>,
    /// The group's dead letters.
    pub letters: Vec<JobLetter>,
    /// The totals of each partition that stood still while all this was read.
    pub totals: BTreeMap<u32, ShareTotals>,
}

/// What has happened in a share group. A call without `Answered` may take effect at any later time.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "a field's name means the same in every variant")]
pub enum ShareFact {
    /// The group's first event.
    Configured(QueueRules),
    /// A writer sends these values, or asks for the commit of their transaction.
    Published { values: Vec<u64> },
    /// A member has got records.
    Delivered(JobDelivery),
    /// A member may have locks that the history lacks, or has ended a session.
    Interrupted { member: u64 },
    /// A member acknowledges records of one partition.
    Acknowledging { call: u64, member: u64, jobs: Vec<JobAcknowledgement> },
    /// A refused acknowledgement has found a lock missing, so not even its unlocks were done.
    LockMissing { call: u64 },
    /// An operator asks to give a record up.
    GivingUp { call: u64, id: JobId },
    /// An operator asks to redrive a record.
    Redriving { call: u64, id: JobId },
    /// An operator moves a start offset, or deletes the group, and insists until that is confirmed.
    Resetting { call: u64, to: JobId },
    /// A call has taken effect, or never will.
    Answered { call: u64, is_confirmed: bool },
    /// The group does not get on, although nothing is wrong with the cluster.
    Stalled { what: String },
    /// The group's last event.
    Drained(DrainedQueue),
}

/// An event of a share group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareEvent {
    /// The group, which has a topic of its own.
    pub group: &'static str,
    /// The simulated time.
    pub at: Duration,
    /// What has happened.
    pub fact: ShareFact,
}
