//! The errors and warnings that a run may log, each with its possible causes and a reason. Never
//! list a line that indicates a product bug.

use super::log_line_causes::{
    ALWAYS, BUCKET, CHECKPOINT, DISK, ENDS, FETCHES, FULL, JOURNAL, LOST, NODES, READS, RECORDS,
    SHORT, SLOW, UNREACHABLE,
};
use crate::fault_kinds::FaultKind;

/// An allowed log line: a substring of its message, its possible causes, and the reason.
pub(super) struct Expected {
    pub(super) says: &'static str,
    /// The run must allow at least one of these faults. If empty, the line is allowed in any run.
    pub(super) causes: &'static [FaultKind],
    #[allow(dead_code, reason = "it is for whoever reads the list")]
    pub(super) why: &'static str,
}

const fn expected(says: &'static str, causes: &'static [FaultKind], why: &'static str) -> Expected {
    Expected { says, causes, why }
}

/// All allowed lines, by a prefix of their target. Never list a line that indicates a product bug.
pub(super) const EXPECTED: &[(&str, &[Expected])] = &[
    ("audit", &[expected("a login failed", ALWAYS, "a user goes on with a revoked password")]),
    (
        "waymark_mirror",
        &[expected("the mirror cannot copy some data", ALWAYS, "its source fails or diverges")],
    ),
    (
        "waymark_node_server::serving",
        &[expected("this node is unsecured", ALWAYS, "a simulation has no TLS")],
    ),
    (
        "waymark_node_kafka",
        &[expected(
            "the offsets of group",
            ALWAYS,
            "a coordinator cannot answer now, and no client of Kafka's protocol may take that for none",
        )],
    ),
    (
        "waymark_node_storage::journal",
        &[expected(
            "a journal flush has failed",
            DISK,
            "disks fail, also under a node whose power is gone",
        )],
    ),
    ("waymark_node_storage::segment_writer", &[expected("segments cannot be", DISK, "disks fail")]),
    (
        "waymark_node_consensus::replica::checkpointer",
        &[
            expected("checkpoint failed", DISK, "disks fail"),
            expected("is corrupt at byte", CHECKPOINT, "a merge meets a row file that has rotted"),
        ],
    ),
    (
        "waymark_node_storage::segment::row_files",
        &[expected(
            "a file of committed offsets is corrupt",
            &[FaultKind::CheckpointRots, FaultKind::DiskLies, FaultKind::ReadsFail],
            "row files rot, and the scrubber takes repeated read errors for that",
        )],
    ),
    (
        "waymark_node_consensus::node::shutdown",
        &[expected("this node must stop", DISK, "a node whose disk fails stops (S4)")],
    ),
    (
        "waymark_node_consensus::supervisor::replica_task",
        &[
            expected("replica failed", ENDS, "its disk failed, or its node stops"),
            expected("replica replaced", LOST, "disks are lost"),
        ],
    ),
    (
        "waymark_node_consensus::supervisor::slow_node",
        &[expected("much slower than its peers", SLOW, "a disk is slow, or a process pauses")],
    ),
    (
        "waymark_node_consensus::supervisor::stall_detector",
        &[expected("journal writes are stalling", SLOW, "disks are slow")],
    ),
    (
        "waymark_node_consensus::supervisor::peer_handler",
        &[expected(
            "has lost entries that it acknowledged",
            LOST,
            "disks lie, and the alarm of S10 says so",
        )],
    ),
    ("waymark_node_consensus::raft::log", &[expected("log read failed", READS, "disks fail")]),
    (
        "waymark_node_consensus::network::pull",
        &[expected("snapshot not installed", ALWAYS, "its source, or this disk, failed meanwhile")],
    ),
    (
        "waymark_node_consensus::bootstrap::catalog_bootstrap",
        &[expected("the catalog is not complete yet", ALWAYS, "there is no quorum yet")],
    ),
    (
        "waymark_node_consensus::bootstrap::join",
        &[
            expected("this disk is empty", LOST, "disks are lost"),
            expected("replaces the lost disk", LOST, "disks are lost"),
            expected("has not admitted this node yet", ALWAYS, "there is no quorum yet"),
        ],
    ),
    (
        "waymark_node_consensus::supervisor",
        &[
            expected("this node has stopped serving requests", NODES, "nodes are removed"),
            expected("cannot record the nodes on the disk yet", DISK, "disks fail"),
            expected("cannot yet delete a replica that has moved", DISK, "disks fail"),
        ],
    ),
    (
        "waymark_node_broker::balance",
        &[expected("removing a node that has been unreachable", NODES, "a node stays dead")],
    ),
    (
        "waymark_node_consensus::bootstrap::shard_init",
        &[expected(
            "shard not initialized",
            ALWAYS,
            "a node that died while it initialized a shard does it again",
        )],
    ),
    (
        "waymark_node_broker::groups::expulsion",
        &[
            expected(
                "member removed from the group",
                &[FaultKind::Members, FaultKind::Down, FaultKind::Cut],
                "members die and are cut off",
            ),
            expected("partitions were not released in time", ALWAYS, "members are cut off"),
        ],
    ),
    (
        "waymark_node_broker::groups::slow_handlers",
        &[expected(
            "a consumer's handler is too slow",
            ALWAYS,
            "the members that assign for themselves stall and leave on purpose",
        )],
    ),
    (
        "waymark_node_broker::groups::offset_range",
        &[expected(
            "a committed offset lies outside of the log",
            ALWAYS,
            "committers count upwards, whatever the log holds",
        )],
    ),
    (
        "waymark_node_broker::tenants",
        &[expected(
            "a tenant has reached its storage limit",
            ALWAYS,
            "a tenant writes up to its limit",
        )],
    ),
    (
        "waymark_node_broker::groups::refusals",
        &[expected("a commit was refused", ALWAYS, "clients commit what they should not")],
    ),
    (
        "waymark_node_broker::groups::offset_expiration",
        &[expected("expiring the offsets of a group without members", SHORT, "its offsets expire")],
    ),
    ("waymark_node_storage::segment", &[expected("could not be removed", DISK, "disks fail")]),
    (
        "waymark_node_storage::journal::files",
        &[expected("could not be removed", DISK, "disks fail")],
    ),
    (
        "waymark_node_server::running_node",
        &[
            expected("stopping without the last checkpoints", DISK, "disks fail"),
            expected("the disk is not responding", DISK, "disks hang"),
            expected(
                "have no other leader yet",
                ALWAYS,
                "a node stops while there is no quorum without it",
            ),
        ],
    ),
    (
        "waymark_node_broker::retention::old_timestamps",
        &[expected("because their timestamps are older", SHORT, "records bring any timestamps")],
    ),
    (
        "waymark_node_consensus::replica::open_retry",
        &[expected("a replica cannot be opened", DISK, "disks fail reads")],
    ),
    (
        "waymark_node_consensus::repair::segment_repair",
        &[expected(
            "corrupt records cannot be repaired yet",
            RECORDS,
            "no peer that has it can be reached",
        )],
    ),
    (
        "waymark_node_consensus::repair::checkpoint_restore",
        &[
            expected("fetching one from a peer", CHECKPOINT, "checkpoints rot"),
            expected("no peer has sent a checkpoint yet", CHECKPOINT, "nobody can be reached"),
            expected("a fetched checkpoint cannot be written", DISK, "disks fail"),
        ],
    ),
    (
        "waymark_node_consensus::repair::log_repair",
        &[
            expected("journal entries are corrupt", JOURNAL, "journals rot"),
            expected("must not run again under its id", JOURNAL, "journals rot"),
            expected("no node has an intact copy", JOURNAL, "peers have purged what rot took"),
            expected(
                "unreadable",
                &[FaultKind::JournalRots, FaultKind::DiskLies, FaultKind::ReadsFail],
                "journals rot, and disks fail reads",
            ),
            expected("fetched entries could not be written", DISK, "disks fail"),
        ],
    ),
    (
        "waymark_node_consensus::repair::lost_disk",
        &[
            expected("so it will be replaced", LOST, "journals rot"),
            expected("replacement postponed", LOST, "a disk lies while another node is silent"),
            expected("the catalog is not responding yet", ALWAYS, "there is no quorum yet"),
            expected("cannot remove the files of a replaced replica", DISK, "disks fail"),
        ],
    ),
    (
        "waymark_node_consensus::supervisor::disk_monitor",
        &[
            expected("the disk space of this node has changed", FULL, "disks run full"),
            expected("cannot read the disk usage", DISK, "disks fail"),
        ],
    ),
    (
        "waymark_node_storage::journal::damage",
        &[expected("the journal is corrupt", JOURNAL, "journals rot")],
    ),
    (
        "waymark_node_storage::journal::head",
        &[expected("is unreadable, writing it again", DISK, "it is damaged, or was being created")],
    ),
    (
        "waymark_node_storage::journal::recycle",
        &[expected(
            "cannot be read, keeping its file",
            &[FaultKind::JournalRots, FaultKind::ReadsFail, FaultKind::CrashPoint],
            "journals rot, and disks fail reads, also once their power is gone",
        )],
    ),
    (
        "waymark_node_storage::journal::wait_for_room",
        &[
            expected("the journal is waiting for free space", FULL, "disks run full"),
            expected("the journal has free space again", FULL, "disks run full"),
        ],
    ),
    (
        "waymark_client::producer::delays",
        &[expected("records are waiting to be written", ALWAYS, "partitions lose their leaders")],
    ),
    (
        "waymark_node_storage::segment::reclaim",
        &[expected("cannot free the unneeded bytes of a journal file", DISK, "disks fail")],
    ),
    (
        "waymark_node_storage::segment::repair",
        &[expected("cannot keep a copy of corrupt bytes", DISK, "disks fail")],
    ),
    (
        "waymark_node_storage::segment::scrub",
        &[
            expected("a checkpoint cannot be verified", READS, "disks fail reads"),
            expected("writing it again from memory", CHECKPOINT, "checkpoints rot"),
        ],
    ),
    (
        "waymark_node_storage::segment::damage",
        &[expected("not serving them until they are restored from a peer", RECORDS, "records rot")],
    ),
    (
        "waymark_node_broker::groups::lag",
        &[expected(
            "about to remove records that the group has not read",
            SHORT,
            "retention is made tiny",
        )],
    ),
    (
        "waymark_node_broker::core::availability_log",
        &[
            expected("nodes are unreachable", UNREACHABLE, "nodes stop or are cut off"),
            expected("the cluster has no quorum", UNREACHABLE, "a majority stops or is cut off"),
        ],
    ),
    (
        "waymark_node_broker::core::clocks",
        &[
            expected("this node's clock is", ALWAYS, "every simulated clock is wrong"),
            expected("refusing records because of their timestamps", ALWAYS, "clocks are wrong"),
        ],
    ),
    ("waymark_node_storage::sort", &[expected("cannot remove scratch files", DISK, "disks fail")]),
    (
        "waymark_node_broker::compaction",
        &[
            expected("cannot compact a partition", DISK, "disks fail, or run full"),
            expected("cannot compact a partition", BUCKET, "its bundles cannot be read or written"),
            expected(
                "cannot compact a partition",
                RECORDS,
                "a pass meets damage before its repair",
            ),
        ],
    ),
    (
        "waymark_node_broker::tiering",
        &[
            expected("cannot download offloaded records", BUCKET, "gets fail, or take too long"),
            expected("cannot use the bucket", BUCKET, "it fails, or has another claim"),
            expected("are missing or corrupt in the bucket", BUCKET, "its objects are damaged"),
            expected("cannot upload segments", BUCKET, "puts fail, or read back differently"),
            expected("cannot upload segments", DISK, "disks fail reads"),
            expected("cannot upload segments", RECORDS, "an upload meets damage before its repair"),
        ],
    ),
    (
        "waymark_node_broker::retention",
        &[expected("deleting unread records", SHORT, "retention is made tiny")],
    ),
    (
        "openraft",
        &[
            expected("Input/output error", DISK, "disks fail"),
            expected("No space left", FULL, "disks run full"),
            expected("an earlier sync failed", DISK, "disks fail, and their nodes stop"),
            expected("the journal has failed", DISK, "disks fail, and replicas stop with them"),
            expected("this replica has stopped", ENDS, "replicas end in the middle of their work"),
            expected("is corrupt at byte", CHECKPOINT, "an entry needs a group that has rotted"),
            expected("RaftCore", ENDS, "replicas stop with their disk"),
            expected("raft stopped", ENDS, "calls wait when a replica stops with its disk"),
            expected("sm::Worker may have shutdown", ENDS, "a leader stops as it sends a snapshot"),
            expected("failed to send HeartbeatProgress", ENDS, "replicas stop with their disk"),
            expected(
                "has to forward request to",
                &[FaultKind::Moves, FaultKind::Down, FaultKind::Cut, FaultKind::DiskSlow],
                "leaders change while a replica is swapped",
            ),
            expected(
                "the first step error: committed leader id mismatch",
                &[FaultKind::Moves, FaultKind::Down, FaultKind::Cut, FaultKind::DiskSlow],
                "a leader is elected again while a replica is swapped, and must decide anew",
            ),
        ],
    ),
    (
        "waymark_client",
        &[
            expected("metadata could not be read", ALWAYS, "nobody can be reached"),
            expected("stream broke", ALWAYS, "nodes die"),
            expected("cannot be read at offset", FETCHES, "disks and buckets fail, and files rot"),
            expected("offsets not committed", ALWAYS, "nobody can be reached"),
            expected("no new producer id yet", ALWAYS, "nobody can be reached"),
            expected("the coordinator does not respond", ALWAYS, "nodes die"),
            expected("this member was removed from group", ALWAYS, "members are cut off"),
            expected("partitions were not released in time", ALWAYS, "members are cut off"),
            expected("released too late", ALWAYS, "members are cut off"),
            expected(
                "the cluster had already done this",
                ALWAYS,
                "a repeated call finds its effect",
            ),
            expected("were removed before they were read", SHORT, "retention took them"),
            expected("is waiting to join group", ALWAYS, "its instance id is still taken"),
            expected("reading continues with the other topics", ALWAYS, "topics are deleted"),
        ],
    ),
];
