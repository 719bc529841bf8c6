//! Restores lost or damaged data: entries, segments, checkpoints, whole replicas.

pub(crate) mod checkpoint_restore;
pub(crate) mod disk_admission;
pub(crate) mod log_repair;
pub(crate) mod lost_disk;
pub(crate) mod recovery;
pub(crate) mod segment_repair;
