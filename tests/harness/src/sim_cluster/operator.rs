//! Adapts the product's admin client as a group's operator. Converts the coordinator's responses to
//! the harness's types and adds no retries.

use std::collections::BTreeMap;
use std::io;

use waymark_client_core::{
    Admin, ErrorCode, ExpelCause, GroupEventKind, GroupReset, GroupResetResult, GroupRestore,
    GroupState, OffsetChange, OffsetChangeKind, ResetScope, ResetTo, TopicPartition,
};

use super::TOPIC;
use super::client::WaymarkClient;
use super::translation::{failed, number, unsigned};
use crate::group::interfaces::{Description, Past, ResetResult};
use crate::group_history::{ExpelledFor, Fact};

/// The group of the members.
pub(super) const GROUP: &str = "members";

#[derive(Debug)]
pub struct Operator {
    client: WaymarkClient,
}

impl Operator {
    pub(super) fn new(client: WaymarkClient) -> Self {
        Self { client }
    }

    async fn admin(&mut self) -> io::Result<Admin> {
        self.client.admin().await
    }
}

fn partition(at: &TopicPartition) -> u32 {
    u32::try_from(at.partition).unwrap_or(u32::MAX)
}

fn generation(reported: i32) -> u32 {
    u32::try_from(reported).unwrap_or(u32::MAX)
}

fn fact(change: &OffsetChange) -> Fact {
    let by_member = matches!(change.kind, OffsetChangeKind::Commit | OffsetChangeKind::Handoff);
    Fact {
        before: change.before.map(unsigned),
        after: change.after.map(unsigned),
        asked: !by_member,
        time_ms: (change.first_time_ms, change.time_ms),
    }
}

/// Converts a reset result. Fails unless every partition was reset.
fn moved(moves: GroupResetResult) -> io::Result<ResetResult> {
    let given = moves.generation.ok_or_else(|| failed("a reset without a generation"))?;
    let mut offsets = Vec::with_capacity(moves.moves.len());
    for one in moves.moves {
        one.outcome.map_err(failed)?;
        offsets.push((partition(&one.at), one.after.map_or(0, unsigned)));
    }
    Ok(ResetResult { generation: generation(given), offsets })
}

/// All operations are idempotent.
impl Operator {
    /// Describes the group's current state.
    ///
    /// # Errors
    /// If the request fails; the caller retries.
    pub async fn describe(&mut self) -> io::Result<Description> {
        let seen = self.admin().await?.describe_group(GROUP).await.map_err(failed)?;
        let mut members: Vec<String> =
            seen.members.into_iter().map(|member| member.member_id).collect();
        members.sort();
        let stable = seen.state == GroupState::Stable;
        Ok(Description { generation: generation(seen.generation), members, stable })
    }

    /// Returns the members expelled so far, with the causes.
    ///
    /// # Errors
    /// As [`Self::describe`].
    pub async fn expelled(&mut self) -> io::Result<Vec<(String, ExpelledFor)>> {
        let events = self.admin().await?.group_events(GROUP, None).await.map_err(failed)?;
        let expelled = events.into_iter().filter_map(|event| {
            let GroupEventKind::Expelled(cause) = event.kind else { return None };
            let cause = match cause {
                ExpelCause::Heartbeat => ExpelledFor::Silence,
                ExpelCause::Crash => ExpelledFor::Crash,
                ExpelCause::Progress => ExpelledFor::Work,
                _ => ExpelledFor::Other,
            };
            Some((event.member_id.unwrap_or_default(), cause))
        });
        Ok(expelled.collect())
    }

    /// Returns each partition's ledger.
    ///
    /// # Errors
    /// As [`Self::describe`].
    pub async fn ledger(&mut self) -> io::Result<Vec<(u32, Vec<Fact>)>> {
        let ledger = self.admin().await?.group_offset_history(GROUP, &[], None).await;
        let mut changes = ledger.map_err(failed)?.changes;
        changes.sort_by_key(|change| change.sequence);
        let mut partitions: BTreeMap<u32, Vec<Fact>> = BTreeMap::new();
        for change in &changes {
            partitions.entry(partition(&change.at)).or_default().push(fact(change));
        }
        Ok(partitions.into_iter().collect())
    }

    /// Returns the offsets at ledger time `at_ms`, for the partitions where they are known exactly.
    ///
    /// # Errors
    /// As [`Self::describe`].
    pub async fn past(&mut self, at_ms: i64) -> io::Result<Vec<Past>> {
        let look = GroupRestore { to_time_ms: at_ms, dry_run: true, ..GroupRestore::default() };
        let moves = match self.admin().await?.restore_group_offsets(GROUP, &look).await {
            Ok(restored) => restored.moves,
            // The ledger does not reach back that far.
            Err(error) if error.is(ErrorCode::InvalidArgument) => return Ok(Vec::new()),
            Err(error) => return Err(failed(error)),
        };
        let exact =
            moves.into_iter().filter(|change| change.adjusted.is_none() && change.outcome.is_ok());
        let past = exact.map(|change| Past {
            partition: partition(&change.at),
            offset: change.after.map(unsigned),
        });
        Ok(past.collect())
    }

    /// Returns the committed offsets by partition.
    ///
    /// # Errors
    /// As [`Self::describe`].
    pub async fn committed(&mut self) -> io::Result<Vec<(u32, u64)>> {
        let offsets = self.admin().await?.list_group_offsets(GROUP).await.map_err(failed)?;
        Ok(offsets
            .iter()
            .map(|entry| (partition(&entry.at), unsigned(entry.position.offset)))
            .collect())
    }

    /// Moves committed offsets of the running group.
    ///
    /// # Errors
    /// As [`Self::describe`].
    pub async fn reset(&mut self, targets: &[(u32, u64)]) -> io::Result<ResetResult> {
        let reset = targets.iter().fold(GroupReset::default(), |reset, (partition, to)| {
            let at = TopicPartition::new(TOPIC, number(*partition));
            let to = i64::try_from(*to).unwrap_or(i64::MAX);
            reset.and(ResetScope::Partition(at), ResetTo::Offset(to))
        });
        moved(self.admin().await?.reset_group_offsets(GROUP, &reset).await.map_err(failed)?)
    }

    /// Restores the running group's offsets as of ledger time `at_ms`. `targets` lists the
    /// partitions and their expected offsets.
    ///
    /// # Errors
    /// As [`Self::describe`].
    pub async fn undo(&mut self, at_ms: i64, targets: &[(u32, u64)]) -> io::Result<ResetResult> {
        let partitions =
            targets.iter().map(|(at, _)| TopicPartition::new(TOPIC, number(*at))).collect();
        let restore = GroupRestore { to_time_ms: at_ms, partitions, ..GroupRestore::default() };
        moved(self.admin().await?.restore_group_offsets(GROUP, &restore).await.map_err(failed)?)
    }

    /// Activates the features that all nodes support.
    ///
    /// # Errors
    /// If the request fails, or a node runs an older version than the others.
    pub async fn finish_upgrade(&mut self) -> io::Result<()> {
        self.admin().await?.finish_upgrade().await.map(drop).map_err(failed)
    }
}
