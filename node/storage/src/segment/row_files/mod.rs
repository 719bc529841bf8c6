//! Stores the packed rows of groups, so that a checkpoint writes only what has changed (S40).
//!
//! ```text
//! oldest row file │ … │ newest row file │ the rows in the checkpoint's own file
//! ```
//!
//! A later row replaces an earlier one with the same key, and an empty value deletes it. Row files
//! are immutable and sorted. They are the segments of a reserved partition, so snapshots pull them,
//! the scrubber reads them, and a backup copies them once, like any other segment.
//!
//! | file | owns |
//! |---|---|
//! | `format` | the frames of a row file, and its index |
//! | `merge` | reading several row files as one sorted sequence |
//! | `table` | the copy of the groups in the tables, from which they are usually loaded |
//! | `fill` | making that copy after a start |
//! | `load` | reading the groups at a start, and one group on demand |
//! | `flush` | writing a new row file, which merges the newest ones or repairs all |

mod fill;
mod flush;
mod format;
mod load;
mod merge;
mod table;

pub(super) use format::{RowFile, decode as rows_in_frame};
pub(super) use merge::MergedRows;
pub(super) use table::TableErrors;
use waymark_proto::stored::StoredRow;

use super::folders::partition_of;
use super::manifest::ROW_FILES;

/// Returns whether a path is that of a row file, in a data directory or in a backup.
#[must_use]
pub fn is_row_file(path: &str) -> bool {
    path.rsplit('/').nth(1).and_then(partition_of) == Some(ROW_FILES)
}

/// The packed rows of one checkpoint.
#[derive(Debug, Default)]
pub(crate) struct GroupRows {
    /// Oldest first.
    pub(super) files: Vec<RowFile>,
    /// The rows that the checkpoint's own file holds, sorted by key.
    pub(super) newest: Vec<StoredRow>,
}
