//! The entries of share groups. Locks, clocks and settings stay with the leader, so an entry holds
//! only what it has decided.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use waymark_proto::ids::{TopicId, TopicPartition};

use crate::leader::LeaderId;

/// Names a share partition: one share group's view of one partition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ShareKey {
    /// The partition.
    pub at: TopicPartition,
    /// The group.
    pub group: Arc<str>,
}

/// Where a share partition starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareStart {
    /// Rises with each reset, and with each new group of the same name.
    pub epoch: i64,
    /// The first unfinished offset.
    pub offset: i64,
}

/// An entry of share groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShareEntry {
    /// Makes share partitions follow their groups. For the shard of the partitions.
    Open(Vec<ShareOpening>),
    /// Changes the state of records, with a verdict for each item. For the same shard.
    Settle(Vec<Settlement>),
    /// Commits start offsets, and asks for their epochs. For the shard of the groups.
    Report {
        /// The proposer's clock, Unix ms.
        time_ms: i64,
        /// The share partitions.
        items: Vec<ShareReport>,
    },
    /// Notes the sizes of topics in which a reset has begun a group. For the shard of the group.
    TopicSizes {
        /// The share group.
        group: String,
        /// The number of partitions of each topic before the reset.
        sizes: BTreeMap<TopicId, i32>,
    },
    /// Makes sure that a batch of dead letters is never stored, or is refused with
    /// `DuplicateSequence` because it was. For the shard of its destination.
    FenceLetters {
        /// The proposer's clock, Unix ms.
        time_ms: i64,
        /// The batch.
        batch: LetterBatch,
    },
}

/// Drops or opens a share partition. It may come late, and more than once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareOpening {
    /// The share partition.
    pub key: ShareKey,
    /// An epoch that the group no longer has.
    pub dropped_epoch: Option<i64>,
    /// The group's start, which replaces only a lower epoch.
    pub start: Option<ShareStart>,
}

impl ShareOpening {
    /// Returns the opening that leads from one start to another, if their epochs differ.
    #[must_use]
    pub fn between(
        key: ShareKey,
        old: Option<ShareStart>,
        start: Option<ShareStart>,
    ) -> Option<Self> {
        let dropped_epoch = old.map(|old| old.epoch);
        (dropped_epoch != start.map(|new| new.epoch)).then_some(Self { key, dropped_epoch, start })
    }
}

/// What the leader of a partition tells a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareReport {
    /// The share partition.
    pub key: ShareKey,
    /// Where the group should start if it has no offset yet.
    pub first_offset: Option<i64>,
    /// Where the share partition starts now, if it exists.
    pub start: Option<ShareStart>,
    /// The committed offset that the start replaces, so that a late report moves nothing.
    pub committed: Option<i64>,
}

/// A decision of a partition's leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settlement {
    /// The share partition.
    pub key: ShareKey,
    /// Its epoch at the time of the decision.
    pub epoch: i64,
    /// The leader that held the locks.
    pub leader: LeaderId,
    /// The decision.
    pub change: ShareChange,
}

/// The new state of consecutive offsets; `None` finishes them.
pub type RangeOutcome = (Range<i64>, Option<Unfinished>);

/// What has become of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordOutcome {
    /// A member has accepted it.
    Accepted,
    /// It comes again, or waits for its dead letter.
    Failed(Unfinished),
    /// It is given up, and the group wants no dead letter.
    Discarded,
    /// Compaction has removed it.
    Compacted,
    /// Its offset has nothing for the group, as that of a marker.
    Skipped,
}

impl RecordOutcome {
    /// Returns the record's new state, or `None` if it is finished.
    #[must_use]
    pub fn unfinished(self) -> Option<Unfinished> {
        if let Self::Failed(record) = self { Some(record) } else { None }
    }
}

/// What has become of consecutive records.
pub type CountedOutcome = (Range<i64>, RecordOutcome);

/// A change of a share partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShareChange {
    /// Deliveries have ended. A finished record stays finished.
    Outcomes(Vec<RangeOutcome>),
    /// The same, and the share partition counts them.
    Counted(Vec<CountedOutcome>),
    /// Finished records become available again, all or none.
    Reopen {
        /// Their offsets.
        offsets: Vec<i64>,
        /// The most unfinished records that may result.
        max_unfinished: i64,
    },
    /// Fixes the next batch of dead letters.
    Letters(LetterBatch),
}

/// A record that the group is not done with.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Unfinished {
    /// Its failed deliveries.
    pub failures: u16,
    /// Set if it is dead: it is not delivered again, and waits for its dead letter.
    pub given_up: Option<GiveUpCause>,
}

/// Why a record was given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GiveUpCause {
    /// A member rejected it.
    Rejected,
    /// Its last delivery failed.
    DeliveryLimit,
    /// An operator gave it up.
    Operator,
}

/// A batch of dead letters. Every leader sends it under the same producer id, epoch and sequence,
/// so its destination stores it once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LetterBatch {
    /// The dead records; empty once they are finished.
    pub offsets: Vec<i64>,
    /// The partition that gets the letters.
    pub destination: TopicPartition,
    /// The share partition's own producer id.
    pub producer_id: i64,
    /// Rises with each batch, which fences a late copy of an earlier one.
    pub producer_epoch: i16,
}
