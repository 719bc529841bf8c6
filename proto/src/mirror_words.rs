//! Phrases that a mirror's process and the nodes both use in their messages.

/// Every finding on a copy that starts above its source has these words, by which a standby knows
/// that the copy may be deleted.
pub const LOST_START: &str = "the copy has lost records that the source still has";
/// Like [`LOST_START`], for a copy of a topic that the mirror's file has excluded since.
pub const EXCLUDED_COPY: &str = "the mirror's file excludes the topic, but the standby has a copy";
/// Every warning about a copy with unreadable records has these words. Such a copy is not promoted.
pub const DAMAGED_COPY: &str = "offloaded records of the copy are missing or corrupt";
/// The advice in every message on a topic that only the standby still has.
pub const FOLLOW_DELETIONS: &str = "With follow_deletions = true in the mirror's file, the mirror \
                                    deletes such a copy automatically";

/// Returns the part of a finding with [`LOST_START`] that lists the records, without its advice.
#[must_use]
pub fn loss_in(finding: &str) -> &str {
    finding.split_once(". ").map_or(finding, |(loss, _)| loss)
}
