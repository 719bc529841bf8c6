//! Segments and checkpoints of one replica (S5–S9). Decides which bytes of which file are valid.
//! `state` assigns a partition's offsets, and nothing here interprets a record.
//!
//! | file | owns |
//! |---|---|
//! | `frame` | the on-disk format of a segment |
//! | `key` | the identity and the file name of a segment |
//! | `partition` | in-memory state of a partition's segments |
//! | `store_context` | state shared by all replicas of a node |
//! | `replica` | files of a replica: opening, appending |
//! | `write` | writing pending frames to their segments |
//! | `journal_bodies` | large batches that stay in the journal instead |
//! | `body_ref`, `references` | the format of a reference; hard links to journal files |
//! | `probe` | whether the file system supports references |
//! | `reclaim` | space of journal files that no segment needs |
//! | `segment_file` | a segment as one contiguous file, wherever its bodies are stored |
//! | `folders` | creating, syncing and removing a replica's folders |
//! | `reader` | batches by offset |
//! | `readers` | whether consumers read the replica, so that caching pays |
//! | `ranges` | batches by time, and as a digest |
//! | `scan` | all batches of a segment, for compaction |
//! | `moves` | batches as they are stored, and the end of a copy, for the move of a partition |
//! | `append_time` | lookup of a record's append time |
//! | `manifest` | the on-disk format of a checkpoint |
//! | `walk` | reading and verifying frame by frame |
//! | `check` | verifying a run of frames, at startup and after a pull |
//! | `damage` | damaged ranges, and saved copies of them |
//! | `resumption` | the first intact frame after a damaged range |
//! | `repair` | rebuilding a damaged segment |
//! | `scrub` | background search for damage |
//! | `checkpoint` | making a cut durable, recovery |
//! | `row_files` | the packed rows of groups, in files that checkpoints share |
//! | `removal` | removing obsolete files |
//! | `erase` | making sure that no obsolete file of a partition is left |
//! | `sync` | syncing files, ahead of the checkpoint and for it |
//! | `pull` | a follower's missing ranges, and installing a manifest |
//! | `staged` | resuming an interrupted pull |
//! | `pull_source` | serving a follower's pull |
//! | `backup` | a directory with a copy of each shard's checkpoint and segments |
//! | `bundles` | segments that have moved to the bucket |

mod append_time;
pub mod backup;
mod body_ref;
pub mod bundles;
mod check;
mod checkpoint;
mod damage;
mod erase;
mod folders;
mod frame;
#[cfg(test)]
mod fuzz;
mod journal_bodies;
mod key;
mod manifest;
mod moves;
mod partition;
mod probe;
mod pull;
mod pull_source;
mod ranges;
mod reader;
mod readers;
mod reclaim;
mod references;
mod removal;
mod repair;
mod replica;
mod resumption;
mod row_files;
mod scan;
mod scrub;
mod segment_file;
mod staged;
mod store_context;
mod sync;
mod walk;
mod write;
mod write_back;

pub use key::SegmentKey;
pub(super) use manifest::read as read_manifest;
pub use moves::StoredBatches;
pub(super) use reclaim::Reclaimer;
pub use repair::{Rebuild, Rebuilt};
pub use replica::{PullHold, ReplicaStore};
pub use row_files::is_row_file;
pub use scan::SegmentScan;
pub(super) use scrub::{ScrubPace, scrub};
pub(super) use store_context::StoreContext;
pub(super) use write::WritePass;
