//! The names of scenarios, by which a plan chooses one. To add one: a variant, its name, and what
//! happens in it (`scenarios::run`).

use std::str::FromStr;

use waymark_sim_disk::named_enum;

named_enum! {
    /// A scenario.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Profile {
        /// No faults, so any failure is a plain bug.
        Calm = "calm",
        /// The leader of a partition is cut off under load, then reconnected.
        LeaderPartition = "leader-partition",
        /// All nodes lose power in one tick, with torn and reordered unsynced writes; several
        /// times.
        PowerLossAll = "power-loss-all",
        /// Nodes crash and lose power during bootstrap and the creation of the first topic.
        Bootstrap = "bootstrap",
        /// Random faults in sequence, without waiting for recovery in between.
        Chaos = "chaos",
        /// Under load, bits flip in the journal of one stopped node, or in different entries on
        /// two.
        JournalRot = "journal-rot",
        /// Group members join and leave gracefully, without faults.
        GroupPlanned = "group-planned",
        /// Like `GroupPlanned`, with lost responses and retried requests.
        GroupAskedAgain = "group-asked-again",
        /// The node that coordinates a group is cut off, then reconnected.
        GroupCoordinatorCut = "group-coordinator-cut",
        /// The node that coordinates a group dies, or loses power, and comes back.
        GroupCoordinatorCrash = "group-coordinator-crash",
        /// One group member is cut off for longer than its session, one hangs, and one crashes.
        GroupMembersLost = "group-members-lost",
        /// Offsets of a running group are reset while members join and leave.
        GroupReset = "group-reset",
        /// An empty group's offset is reset more often than its ledger retains, while nodes are
        /// down or lose power.
        GroupMoved = "group-moved",
        /// Members join, leave, hang, die and are cut off while any faults happen to nodes.
        GroupChaos = "group-chaos",
        /// One disk and then a majority fill up under load, and space is freed again.
        DiskFull = "disk-full",
        /// Segments and checkpoints are corrupted, on one node at a time.
        Rot = "rot",
        /// A node loses its disk under load and comes back with an empty one, then the next node
        /// does.
        DiskReplaced = "disk-replaced",
        /// On one node after another, the disk lies about syncs and loses data that all other nodes
        /// have.
        DiskLies = "disk-lies",
        /// On one node after another, journal damage puts a replica's vote or log tail in doubt.
        JournalDoubt = "journal-doubt",
        /// A node is down until its peers have purged the entries that it lacks, then crashes while
        /// catching up.
        PullInterrupted = "pull-interrupted",
        /// One node after another is cut off from its peers and queried for a topic that is being
        /// grown and deleted.
        CatalogCut = "catalog-cut",
        /// A leader stops hearing its followers, so batches are committed after their deadlines.
        LateCommit = "late-commit",
        /// Batches are retried after their responses were lost, their records deleted and their
        /// replicas rebuilt.
        LateRetry = "late-retry",
        /// A raw gRPC caller sends every field of every request, during two faults.
        RareFields = "rare-fields",
        /// Nodes are upgraded one at a time, one is rolled back, and the upgrade is finished.
        Upgrade = "upgrade",
        /// Topics are made, written and deleted many times a second, also while a node comes back
        /// with an empty disk.
        TopicChurn = "topic-churn",
        /// A leader is cut off from its peers, or frozen, for longer than the allowed reader delay,
        /// and does not learn of its successor.
        LeaderReplaced = "leader-replaced",
        /// Living leaders are behind a firewall, a flapping link or a slow disk. Then leaders are
        /// killed.
        Failover = "failover",
        /// As in `Chaos`, while half of the clients speak Kafka's protocol.
        KafkaClients = "kafka-clients",
        /// Group members use gRPC and both of Kafka's protocols. They join and leave gracefully, or
        /// their offsets are reset, or their coordinator is cut off or crashes.
        KafkaMembers = "kafka-members",
        /// The members of a client-assigned group restart, leave and stall, during any faults.
        KafkaAssignors = "kafka-assignors",
        /// A Kafka client pipelines commits while leaders wait for their followers for a second.
        KafkaCommits = "kafka-commits",
        /// A node is cut off from its peers while Kafka's producers, readers and members reach it.
        KafkaCutOff = "kafka-cut-off",
        /// A Kafka producer's topic is deleted and made anew while a node is cut off.
        KafkaTopicAnew = "kafka-topic-anew",
        /// A Kafka producer goes on with its sequence after it has expired.
        KafkaIdleProducer = "kafka-idle-producer",
        /// Segments refer to journal files. References rot and are lost, and the power is cut while
        /// they are made and removed.
        References = "references",
        /// Every kind of file is removed, emptied, shortened, zeroed or replaced by an older copy,
        /// while a second node is behind and the third is away.
        FileDamage = "file-damage",
        /// A compacted topic is written and read while nodes are away for longer than its
        /// tombstones stay. Then a key is erased.
        Compaction = "compaction",
        /// Workers of both protocols copy inputs in transactions, during any faults and with
        /// requests that arrive transactions late.
        Transactions = "transactions",
        /// A user's right or password is revoked during any fault, and then all nodes restart.
        Revocation = "revocation",
        /// One node grows into three, with power losses. Then the seed loses its disk.
        Grow = "grow",
        /// Nodes are drained, removed alive and dead, and return.
        Shrink = "shrink",
        /// Nodes die, and moves are cancelled, at each stage of a move.
        InterruptedMoves = "interrupted-moves",
        /// Two nodes join under Kafka's clients. Then nothing moves for as long as the plan says.
        Balance = "balance",
        /// Five nodes in three racks lose one rack, while readers prefer their own.
        RackLost = "rack-lost",
        /// Three seeds grow into thirty nodes, which balance and lose a rack.
        ThirtyNodes = "thirty-nodes",
        /// Faults of several classes at once, drawn by the seed, for as long as the plan says.
        Swarm = "swarm",
    }
}

impl FromStr for Profile {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let all = Self::NAMES.join(", ");
        let found = Self::ALL.into_iter().find(|profile| profile.name() == name);
        found.ok_or_else(|| format!("no profile {name:?}; there are {all}"))
    }
}
