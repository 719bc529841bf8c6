//! The records that an atomic write finishes. Unless it is committed, the consumer reads them
//! again.

use std::collections::BTreeMap;

use waymark_proto::v1 as wire;

use super::Consumer;
use super::commit::SourceTopics;
use crate::config::{AutoCommit, ConfigError};
use crate::error::{Error, Result};
use crate::record::{ConsumerRecord, OffsetAndMetadata, TopicPartition};

/// The inputs from one partition.
#[derive(Debug)]
struct InputRange {
    /// Where the consumer goes on if they are not committed.
    first: i64,
    next: OffsetAndMetadata,
}

/// Rewinds its consumer when it is dropped.
#[derive(Debug)]
pub(crate) struct Inputs<'a> {
    consumer: &'a Consumer,
    ranges: BTreeMap<TopicPartition, InputRange>,
}

impl<'a> Inputs<'a> {
    pub(crate) fn of(consumer: &'a Consumer) -> Self {
        Self { consumer, ranges: BTreeMap::new() }
    }

    pub(crate) fn is_of(&self, consumer: &Consumer) -> bool {
        std::ptr::eq(self.consumer, consumer)
    }

    pub(crate) fn add(&mut self, records: &[ConsumerRecord]) {
        for record in records {
            let own = || InputRange { first: record.offset, next: record.next_position() };
            let range = self.ranges.entry(record.topic_partition()).or_insert_with(own);
            range.first = range.first.min(record.offset);
            // Of two ownerships the older one counts, so that the group refuses the write.
            let fencing_epoch = range.next.fencing_epoch.min(record.fencing_epoch);
            if record.offset >= range.next.offset {
                range.next = record.next_position();
            }
            range.next.fencing_epoch = fencing_epoch;
        }
    }

    pub(crate) fn next_positions(&self) -> BTreeMap<TopicPartition, OffsetAndMetadata> {
        self.ranges.iter().map(|(at, range)| (at.clone(), range.next.clone())).collect()
    }

    /// Returns a write that has only the offsets.
    pub(crate) fn request(&self) -> Result<wire::AtomicWriteRequest> {
        let core = &self.consumer.core;
        let group_id = core.config.group_id.clone().ok_or(Error::NoGroup)?;
        if core.config.auto_commit != AutoCommit::Disabled {
            let rule =
                "must be false for a consumer whose offsets an atomic write commits".to_owned();
            return Err(ConfigError::Conflict { key: "enable.auto.commit", rule }.into());
        }
        let positions = self.next_positions();
        let offsets = SourceTopics::of(&core.shared.lock(), &positions).items(&positions);
        let is_member = core.member_status.is_subscribed() && !offsets.is_empty();
        let member = is_member.then(|| core.committer.member()).transpose()?;
        Ok(wire::AtomicWriteRequest { group_id, member, offsets, ..Default::default() })
    }

    /// Makes the consumer go on after those of `written` that the group has committed. Returns
    /// whether these inputs repeat any of them.
    pub(crate) async fn skip_committed(
        &mut self,
        written: &BTreeMap<TopicPartition, OffsetAndMetadata>,
    ) -> Result<bool> {
        if written.is_empty() {
            return Ok(false);
        }
        let committed = self.consumer.committed(written.keys().cloned()).await?;
        let mut is_repeat = false;
        for (at, next) in written {
            if committed.get(at).is_none_or(|it| it.offset != next.offset) {
                continue;
            }
            match self.ranges.get_mut(at) {
                Some(own) if own.next.fencing_epoch != next.fencing_epoch => {}
                Some(own) => {
                    is_repeat |= own.first < next.offset;
                    own.first = own.first.max(next.offset);
                }
                None => self.go_on_at(at, next.fencing_epoch, |position| position.max(next.offset)),
            }
        }
        Ok(is_repeat)
    }

    /// Leaves the consumer where it is.
    pub(crate) fn finish(mut self) {
        self.ranges.clear();
    }

    /// Moves the consumer, unless it has another ownership by now, which began at a committed
    /// offset.
    fn go_on_at(
        &self,
        at: &TopicPartition,
        fencing_epoch: Option<i64>,
        offset: impl Fn(i64) -> i64,
    ) {
        let shared = &self.consumer.core.shared;
        let mut state = shared.lock();
        let slot = state.slot(at).ok().filter(|it| it.fencing_epoch == fencing_epoch);
        if let Some(position) = slot.map(|it| it.position).filter(|it| *it != offset(*it)) {
            let _is_assigned = state.resume_at(at, offset(position));
            shared.changed.notify_one();
        }
    }
}

impl Drop for Inputs<'_> {
    fn drop(&mut self) {
        for (at, range) in &self.ranges {
            self.go_on_at(at, range.next.fencing_epoch, |_| range.first);
        }
    }
}
