//! The commands that change the catalog's moves of partitions.

use waymark_proto::ids::{NodeId, ShardId, TopicId, TopicPartition};

/// Why a partition moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PartitionMoveReason {
    /// The automatic balance evens out its topic or its shard.
    Balance = 1,
    /// An operator spreads its topic.
    Spread,
    /// Its topic gets another replication factor.
    Replication,
    /// An operator has named its nodes.
    Reassignment,
}

impl PartitionMoveReason {
    /// All reasons.
    pub const ALL: [Self; 4] = [Self::Balance, Self::Spread, Self::Replication, Self::Reassignment];

    /// Returns the word that operators see.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Balance => "balance",
            Self::Spread => "spread",
            Self::Replication => "replication",
            Self::Reassignment => "reassignment",
        }
    }
}

/// Changes of the moves of partitions. Each may be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PartitionMoveChange {
    /// Queue moves. Each replaces its partition's earlier one, or follows it if it is too late.
    Queue {
        /// The topic.
        topic: TopicId,
        /// Why.
        reason: PartitionMoveReason,
        /// The partitions, each with its new shard.
        targets: Vec<(i32, ShardId)>,
    },
    /// Queue a move to the placed shard with these nodes, which is created if necessary.
    Place {
        /// The partition.
        at: TopicPartition,
        /// The nodes, the preferred leader first.
        nodes: Vec<NodeId>,
    },
    /// Forget queued moves, and ask the sources to abandon the running ones.
    Cancel {
        /// The topic.
        topic: TopicId,
        /// The partition; `None` for all.
        partition: Option<i32>,
    },
    /// Begin a queued move, or one of the automatic balance.
    Begin {
        /// The partition.
        at: TopicPartition,
        /// Its shard.
        from: ShardId,
        /// Its new shard.
        to: ShardId,
        /// Why.
        reason: PartitionMoveReason,
    },
    /// Cancel a move, and queue it again unless it is of the automatic balance.
    Postpone(TopicPartition, u64),
    /// The target has opened the partition: send clients there.
    Switch(TopicPartition, u64),
    /// One copy is left, so the partition's next move may begin.
    End(TopicPartition, u64),
    /// Limit each reassignment to so many bytes per second, in place of the balance's rate.
    Throttle(Option<u64>),
}
