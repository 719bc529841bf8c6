//! The row of a group's summary: tag 52, group. Every change of the group rewrites it.

use std::sync::Arc;

use prost::Message as _;
use waymark_proto::stored::GroupSummaryRow;

use super::group::{client_assigned, stored_client_assigned};
use super::key::{KeyReader, read_key};
use super::packed_keys::{PackedKey, RowChecksum};
use super::{RowError, read};
use crate::access::ANONYMOUS;
use crate::codec::DecodeError;
use crate::codec::group_commands::{assignor, protocol, stored_protocol, topic_set};
use crate::codec::values::topic_bytes;
use crate::groups::{GroupSummary, GroupTraits, Groups};
use crate::reply::Row;

const FAMILY: &str = "group summary";

impl GroupSummary {
    /// Returns the summary's row.
    #[must_use]
    pub fn row(&self, name: &str) -> Row {
        let traits = &self.traits;
        let creator = Some(&traits.creator).filter(|creator| *creator != ANONYMOUS);
        let stored = GroupSummaryRow {
            checksum: self.checksum.0,
            is_pinned: self.is_pinned,
            generation: self.generation,
            next_fact: self.next_fact,
            commits: self.commits,
            positions: self.positions,
            excess_metadata_bytes: self.excess_metadata_bytes,
            last_commit_ms: self.last_commit_ms,
            last_event_ms: self.last_event_ms,
            empty_since_ms: self.empty_since_ms,
            expires_ms: self.expires_ms,
            creator: creator.cloned(),
            assignor: traits.assignor.name().to_owned(),
            protocol: traits.protocol.as_ref().map(stored_protocol),
            client_assigned: traits.client_assigned.as_ref().map(stored_client_assigned),
            topic_ids: traits.topics.iter().copied().map(topic_bytes).collect(),
        };
        Row { key: PackedKey::Summary(name).encode(), value: Some(stored.encode_to_vec()) }
    }
}

/// Decodes the value of a summary's row.
///
/// # Errors
/// If it is malformed.
pub fn read_summary(value: &[u8]) -> Result<GroupSummary, RowError> {
    from_stored(read(FAMILY, value)?).map_err(|source| RowError::Value { family: FAMILY, source })
}

fn from_stored(stored: GroupSummaryRow) -> Result<GroupSummary, DecodeError> {
    // Fencing epochs are made of it.
    if stored.generation < 0 {
        return Err(DecodeError::OutOfRange("generation"));
    }
    Ok(GroupSummary {
        generation: stored.generation,
        commits: stored.commits,
        positions: stored.positions,
        excess_metadata_bytes: stored.excess_metadata_bytes,
        last_commit_ms: stored.last_commit_ms,
        last_event_ms: stored.last_event_ms,
        empty_since_ms: stored.empty_since_ms,
        expires_ms: stored.expires_ms,
        traits: Arc::new(GroupTraits {
            creator: stored.creator.unwrap_or_else(|| ANONYMOUS.to_owned()),
            assignor: assignor(&stored.assignor)?,
            protocol: stored.protocol.map(protocol),
            client_assigned: stored.client_assigned.map(client_assigned).transpose()?,
            topics: topic_set(&stored.topic_ids)?.into_iter().collect(),
        }),
        is_pinned: stored.is_pinned,
        checksum: RowChecksum(stored.checksum),
        next_fact: stored.next_fact,
    })
}

pub(super) fn load(groups: &mut Groups, key: &[u8], value: &[u8]) -> Result<(), RowError> {
    let name = read_key(FAMILY, key, KeyReader::text)?;
    if !groups.by_name.is_empty() {
        return Err(RowError::Impossible {
            family: FAMILY,
            what: "all groups are packed, or none",
        });
    }
    groups.is_packed = true;
    groups.keep_summary(name, read_summary(value)?);
    Ok(())
}
