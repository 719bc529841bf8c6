//! The errors and warnings that a run may log, each with its possible causes and a reason. Never
//! list a line that indicates a product bug.

use crate::fault_kinds::FaultKind;

/// An allowed log line: a prefix of its target, a substring of its message, its possible causes,
/// and the reason.
pub(super) struct Expected {
    pub(super) target: &'static str,
    pub(super) says: &'static str,
    /// The run must allow at least one of these faults. If empty, the line is allowed in any run.
    pub(super) causes: &'static [FaultKind],
    pub(super) why: &'static str,
}

const fn expected(
    target: &'static str,
    says: &'static str,
    causes: &'static [FaultKind],
    why: &'static str,
) -> Expected {
    Expected { target, says, causes, why }
}

/// Allowed with or without faults.
const ALWAYS: &[FaultKind] = &[];
/// A disk fails, or is taken away from a node that dies.
const DISK: &[FaultKind] =
    &[FaultKind::Down, FaultKind::DiskFails, FaultKind::ReadsFail, FaultKind::DiskFull];
/// The causes in `DISK`, plus those that stop a replica for replacement.
const ENDS: &[FaultKind] = &[
    FaultKind::Down,
    FaultKind::DiskFails,
    FaultKind::ReadsFail,
    FaultKind::DiskFull,
    FaultKind::DiskLost,
    FaultKind::DiskLies,
    FaultKind::JournalRots,
    FaultKind::CheckpointRots,
];
const READS: &[FaultKind] = &[FaultKind::Down, FaultKind::ReadsFail];
const FULL: &[FaultKind] = &[FaultKind::DiskFull];
/// A journal has lost data that it considered durable.
const JOURNAL: &[FaultKind] = &[FaultKind::JournalRots, FaultKind::DiskLies];
/// A replica has lost its vote or acknowledged entries.
const LOST: &[FaultKind] = &[FaultKind::JournalRots, FaultKind::DiskLies, FaultKind::DiskLost];
const CHECKPOINT: &[FaultKind] = &[FaultKind::CheckpointRots, FaultKind::DiskLies];
/// Records are unreadable, permanently or temporarily. Segments may refer to journal files.
const RECORDS: &[FaultKind] =
    &[FaultKind::RecordsRot, FaultKind::JournalRots, FaultKind::DiskLies, FaultKind::ReadsFail];
const SHORT: &[FaultKind] = &[FaultKind::Retention];
const SLOW: &[FaultKind] = &[FaultKind::DiskSlow, FaultKind::DiskFull, FaultKind::Cut];

/// All allowed lines. Never list a line that indicates a product bug.
pub(super) const EXPECTED: &[Expected] = &[
    expected(
        "waymark_node::api::kafka",
        "the offsets of group",
        ALWAYS,
        "a coordinator cannot answer now, and no client of Kafka's protocol may take that for none",
    ),
    expected(
        "waymark_node::storage::journal",
        "a journal flush has failed",
        DISK,
        "disks fail, also under a node whose power is gone",
    ),
    expected("waymark_node::storage::segment_writer", "segments cannot be", DISK, "disks fail"),
    expected(
        "waymark_node::consensus::replica::checkpointer",
        "checkpoint failed",
        DISK,
        "disks fail",
    ),
    expected(
        "waymark_node::consensus::node::shutdown",
        "this node must stop",
        DISK,
        "a node whose disk fails stops (S4)",
    ),
    expected(
        "waymark_node::consensus::supervisor::replica_task",
        "replica failed",
        ENDS,
        "its disk failed, or its node stops",
    ),
    expected(
        "waymark_node::consensus::supervisor::leader_balancer",
        "the journal stalls",
        SLOW,
        "disks are slow",
    ),
    expected(
        "waymark_node::consensus::supervisor::peer_handler",
        "has lost entries that it acknowledged",
        LOST,
        "disks lie, and the alarm of S10 says so",
    ),
    expected("waymark_node::consensus::raft::log", "log read failed", READS, "disks fail"),
    expected(
        "waymark_node::consensus::network::pull",
        "snapshot not installed",
        ALWAYS,
        "its source, or this disk, failed meanwhile",
    ),
    expected(
        "waymark_node::consensus::bootstrap::catalog_bootstrap",
        "the catalog is not complete yet",
        ALWAYS,
        "there is no quorum yet",
    ),
    expected(
        "waymark_node::consensus::bootstrap::shard_init",
        "shard not initialized",
        ALWAYS,
        "a node that died while it initialized a shard does it again",
    ),
    expected(
        "waymark_node::broker::groups::expulsion",
        "member expelled",
        &[FaultKind::Members, FaultKind::Down, FaultKind::Cut],
        "members die and are cut off",
    ),
    expected(
        "waymark_node::broker::groups::expulsion",
        "partitions not given up in time",
        ALWAYS,
        "members are cut off",
    ),
    expected(
        "waymark_node::broker::groups::offset_expiration",
        "expiring the offsets of a group without members",
        SHORT,
        "its offsets expire",
    ),
    expected("waymark_node::storage::segment", "could not be removed", DISK, "disks fail"),
    expected("waymark_node::storage::journal::files", "could not be removed", DISK, "disks fail"),
    expected(
        "waymark_node::node::running_node",
        "stopping without the last checkpoints",
        DISK,
        "disks fail",
    ),
    expected("waymark_node::node::running_node", "the disk does not answer", DISK, "disks hang"),
    expected(
        "waymark_node::node::running_node",
        "have no other leader yet",
        ALWAYS,
        "a node stops while there is no quorum without it",
    ),
    expected(
        "waymark_node::broker::old_timestamps",
        "their own timestamps are older",
        SHORT,
        "records bring any timestamps",
    ),
    expected(
        "waymark_node::consensus::replica::open_retry",
        "a replica cannot be opened",
        DISK,
        "disks fail reads",
    ),
    expected(
        "waymark_node::consensus::repair::segment_repair",
        "damaged records cannot be repaired yet",
        RECORDS,
        "no peer that has it can be reached",
    ),
    expected(
        "waymark_node::consensus::repair::checkpoint_restore",
        "fetching one from a peer",
        CHECKPOINT,
        "checkpoints rot",
    ),
    expected(
        "waymark_node::consensus::repair::checkpoint_restore",
        "no peer has sent a checkpoint yet",
        CHECKPOINT,
        "nobody can be reached",
    ),
    expected(
        "waymark_node::consensus::repair::checkpoint_restore",
        "a fetched checkpoint cannot be written",
        DISK,
        "disks fail",
    ),
    expected(
        "waymark_node::consensus::repair::log_repair",
        "journal entries are damaged",
        JOURNAL,
        "journals rot",
    ),
    expected(
        "waymark_node::consensus::repair::log_repair",
        "must not run again under its id",
        JOURNAL,
        "journals rot",
    ),
    expected(
        "waymark_node::consensus::repair::log_repair",
        "no node has the damaged entries",
        JOURNAL,
        "peers have purged what rot took",
    ),
    expected(
        "waymark_node::consensus::repair::log_repair",
        "unreadable",
        &[FaultKind::JournalRots, FaultKind::DiskLies, FaultKind::ReadsFail],
        "journals rot, and disks fail reads",
    ),
    expected(
        "waymark_node::consensus::repair::log_repair",
        "fetched entries could not be written",
        DISK,
        "disks fail",
    ),
    expected(
        "waymark_node::consensus::supervisor::replica_task",
        "replica replaced",
        LOST,
        "disks are lost",
    ),
    expected(
        "waymark_node::consensus::repair::lost_disk",
        "this disk is empty",
        LOST,
        "disks are lost",
    ),
    expected(
        "waymark_node::consensus::repair::lost_disk",
        "takes the place of the lost one",
        LOST,
        "disks are lost",
    ),
    expected(
        "waymark_node::consensus::repair::lost_disk",
        "so it is to be replaced",
        LOST,
        "journals rot",
    ),
    expected(
        "waymark_node::consensus::repair::lost_disk",
        "the catalog does not answer yet",
        ALWAYS,
        "there is no quorum yet",
    ),
    expected(
        "waymark_node::consensus::repair::lost_disk",
        "cannot remove the files of a replaced replica",
        DISK,
        "disks fail",
    ),
    expected(
        "waymark_node::consensus::supervisor::disk_monitor",
        "the disk space of this node has changed",
        FULL,
        "disks run full",
    ),
    expected(
        "waymark_node::consensus::supervisor::disk_monitor",
        "cannot read how full the disk is",
        DISK,
        "disks fail",
    ),
    expected(
        "waymark_node::storage::journal::damage",
        "the journal is damaged",
        JOURNAL,
        "journals rot",
    ),
    expected(
        "waymark_node::storage::journal::recycle",
        "cannot be read, keeping its file",
        &[FaultKind::JournalRots, FaultKind::ReadsFail],
        "journals rot, and disks fail reads",
    ),
    expected(
        "waymark_node::storage::journal::flusher",
        "the journal waits for room",
        FULL,
        "disks run full",
    ),
    expected(
        "waymark_node::storage::journal::flusher",
        "the journal has room again",
        FULL,
        "disks run full",
    ),
    expected(
        "waymark_client::producer::delays",
        "records wait to be written",
        ALWAYS,
        "partitions lose their leaders",
    ),
    expected(
        "waymark_node::storage::segment::reclaim",
        "cannot free the unneeded bytes of a journal file",
        DISK,
        "disks fail",
    ),
    expected(
        "waymark_node::storage::segment::repair",
        "cannot keep a copy of damaged bytes",
        DISK,
        "disks fail",
    ),
    expected(
        "waymark_node::storage::segment::scrub",
        "a checkpoint cannot be verified",
        READS,
        "disks fail reads",
    ),
    expected(
        "waymark_node::storage::segment::scrub",
        "writing it again from memory",
        CHECKPOINT,
        "checkpoints rot",
    ),
    expected(
        "waymark_node::storage::segment::damage",
        "not serving them until a peer has sent them again",
        RECORDS,
        "records rot",
    ),
    expected(
        "waymark_node::broker::groups::lag",
        "about to remove records that the group has not read",
        SHORT,
        "retention is made tiny",
    ),
    expected(
        "waymark_node::broker::retention",
        "removing unread records",
        SHORT,
        "retention is made tiny",
    ),
    expected("openraft", "Input/output error", DISK, "disks fail"),
    expected("openraft", "No space left", FULL, "disks run full"),
    expected("openraft", "an earlier sync failed", DISK, "disks fail, and their nodes stop"),
    expected("openraft", "the journal has failed", DISK, "disks fail, and replicas stop with them"),
    expected(
        "openraft",
        "this replica has ended",
        ENDS,
        "replicas end in the middle of their work",
    ),
    expected("openraft", "RaftCore", ENDS, "replicas stop with their disk"),
    expected("openraft", "raft stopped", ENDS, "calls wait when a replica stops with its disk"),
    expected("openraft", "failed to send HeartbeatProgress", ENDS, "replicas stop with their disk"),
    expected(
        "openraft",
        "has to forward request to",
        &[FaultKind::Moves, FaultKind::Down, FaultKind::Cut, FaultKind::DiskSlow],
        "leaders change while a replica is swapped",
    ),
    expected("waymark_client", "metadata could not be read", ALWAYS, "nobody can be reached"),
    expected("waymark_client", "stream broke", ALWAYS, "nodes die"),
    expected("waymark_client", "offsets not committed", ALWAYS, "nobody can be reached"),
    expected("waymark_client", "no new producer id yet", ALWAYS, "nobody can be reached"),
    expected("waymark_client", "the coordinator does not answer", ALWAYS, "nodes die"),
    expected("waymark_client", "expelled", ALWAYS, "members are cut off"),
    expected(
        "waymark_client",
        "partitions were not given up in time",
        ALWAYS,
        "members are cut off",
    ),
    expected("waymark_client", "given up too late", ALWAYS, "members are cut off"),
    expected(
        "waymark_client",
        "the cluster had already done this",
        ALWAYS,
        "a repeated call finds its effect",
    ),
    expected("waymark_client", "were removed before they were read", SHORT, "retention took them"),
    expected("waymark_client", "waits to join group", ALWAYS, "its instance id is still taken"),
    expected(
        "waymark_client",
        "reading goes on with the other topics",
        ALWAYS,
        "topics are deleted",
    ),
];
