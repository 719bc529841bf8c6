//! Mirror topics: read-only copies of another cluster's topics, in which every record keeps its
//! offset (S33). Never reads the source: a process does, and each of its imports names the end that
//! it continues, so that retries and a second process are harmless.
//!
//! | file | owns |
//! |---|---|
//! | `command` | the entries, and the refusals |
//! | `progress` | how far a partition's copy has come |
//! | `batches` | imports of batches, and changes of a partition's role |
//! | `offsets` | imports of committed offsets |

mod batches;
mod command;
mod offsets;
mod progress;
#[cfg(test)]
pub(crate) mod tests;

use waymark_proto::ids::TopicPartition;

pub use self::command::{
    Import, ImportOffsets, MirrorChange, MirrorEntry, MirrorRefusal, MirrorSource, OffsetImport,
    OffsetOrigin, TopicMirror,
};
pub use self::progress::{MirrorProgress, StopCause};
use crate::reply::{Effect, Refusal, Reply};
use crate::shard::{EntryAt, ShardState};

impl ShardState {
    pub(super) fn apply_mirror(
        &mut self,
        at: EntryAt,
        entry: MirrorEntry,
        effects: &mut Vec<Effect>,
    ) -> Reply {
        let outcome = match entry {
            MirrorEntry::Import(import) => self.import(at, &import, effects).map(|()| Reply::Done),
            MirrorEntry::ConfirmVerified { at, link, end } => self.confirm_verified(at, link, end),
            MirrorEntry::ImportOffsets(import) => self.import_offsets(at, import),
            MirrorEntry::ImportStarts(import) => self.import_starts(at, import, effects),
        };
        outcome.unwrap_or_else(Reply::Refused)
    }

    fn import(
        &mut self,
        at: EntryAt,
        import: &Import,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        let entry = self.append_at(at, import.time_ms);
        let partition = self.partitions.by_id.get_mut(&import.at);
        let partition = partition.ok_or_else(|| self.partitions.moves.missing(import.at))?;
        let epoch_base = partition.epoch_base;
        partition.import(import, &entry, effects)?;
        self.partitions.has_raised_epoch |= partition.epoch_base != epoch_base;
        self.partitions.dirty.insert(import.at);
        Ok(())
    }

    fn confirm_verified(
        &mut self,
        at: TopicPartition,
        link: u64,
        end: i64,
    ) -> Result<Reply, Refusal> {
        let partition =
            self.partitions.by_id.get_mut(&at).ok_or_else(|| self.partitions.moves.missing(at))?;
        partition.progress_under(link)?.unverified_below.take_if(|below| *below <= end);
        self.partitions.dirty.insert(at);
        Ok(Reply::Done)
    }

    /// Returns how far a mirror partition has come. For a read-only partition, returns where a
    /// mirror would begin.
    #[must_use]
    pub fn mirror_progress(&self, at: TopicPartition) -> Option<MirrorProgress> {
        self.partitions.by_id.get(&at)?.mirror_progress()
    }
}
