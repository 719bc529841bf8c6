//! The part of a partition's row that holds its compaction.

use waymark_proto::stored::{CompactionRow, compaction_row};

use crate::compaction::{CleanMark, Compaction, Rewrite};

pub(super) fn to_stored(compaction: &Compaction) -> CompactionRow {
    let mark = |it: &CleanMark| compaction_row::Mark { offset: it.offset, time_ms: it.time_ms };
    CompactionRow {
        revision: compaction.revision,
        clean_to: compaction.clean_to,
        last_pass_ms: compaction.last_pass_ms,
        first_tombstone: compaction.first_tombstone,
        first_unreadable: compaction.first_unreadable,
        marks: compaction.marks.iter().map(mark).collect(),
        rewrite: compaction.rewrite.map(|it| compaction_row::Rewrite {
            generation: it.generation,
            base_offset: it.base,
            next_offset: it.next,
            written_to: it.written_to,
            bytes: it.bytes,
            max_timestamp: it.max_timestamp,
        }),
    }
}

pub(super) fn from_stored(row: CompactionRow) -> Compaction {
    let mark = |compaction_row::Mark { offset, time_ms }| CleanMark { offset, time_ms };
    Compaction {
        revision: row.revision,
        clean_to: row.clean_to,
        last_pass_ms: row.last_pass_ms,
        first_tombstone: row.first_tombstone,
        first_unreadable: row.first_unreadable,
        marks: row.marks.into_iter().map(mark).collect(),
        rewrite: row.rewrite.map(|it| Rewrite {
            generation: it.generation,
            base: it.base_offset,
            next: it.next_offset,
            written_to: it.written_to,
            bytes: it.bytes,
            max_timestamp: it.max_timestamp,
        }),
    }
}
