//! Declares every setting of a node with its unit, default, allowed range and rationale. Never uses
//! the values.

use std::time::Duration;

use super::kafka_listeners::KafkaProtocol;
use super::section::{
    OFF, address, address_of_a_host, address_or_off, addresses, any_text, any_word, between,
    derived_or_between, either, names, not_empty, one_of, section,
};
use super::value::Size;

const fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

const fn secs(count: u64) -> Duration {
    Duration::from_secs(count)
}

section! {
    /// Identity and resources of this node.
    NodeSection = "node" {
        /// Id of this node, which no other node of the cluster may have. The data directory stores
        /// it, so no other node can use that directory.
        id: u32 = 1, between(1, 1_000_000);
        /// Rack or zone of this node, if it has no list of nodes. The replicas of a shard go to
        /// different racks where they can.
        rack: String = String::new(), any_text();
        /// Data directory, relative to the working directory, and created if missing. Only one
        /// process at a time may use it.
        data: String = "waymark-data".to_owned(), not_empty();
        /// Number of threads for the node's tasks, not counting disk I/O threads. 0 means half of
        /// the processors, at least one: the kernel needs the other half for network and disks, and
        /// fewer threads mean fewer wake-ups per record.
        threads: u32 = 0, between(0, 1024);
    }
}

section! {
    /// Addresses on which this node listens. Others may reach the node at different addresses,
    /// which `advertise` or the list of nodes gives.
    ListenSection = "listen" {
        /// Listen address for clients. The default is local because a node is open until `tls`
        /// and `auth` are set.
        client: String = "127.0.0.1:7001".to_owned(), address();
        /// Listen address for the other nodes. Use a network that only they can reach.
        peer: String = "127.0.0.1:7101".to_owned(), address();
        /// Listen address for Kafka clients. Kafka's usual port is 9092.
        kafka: String = OFF.to_owned(), address_or_off();
        /// Security protocol of that listener, by Kafka's name.
        kafka_protocol: KafkaProtocol = KafkaProtocol::Plaintext, any_word();
        /// Maximum number of client connections, of both protocols together. At the limit, the one
        /// that has been idle longest makes room for a new one. 0 derives the number from the
        /// process's limit of open files: about a third of it, at most 20000. A number that the
        /// limit cannot hold is lowered, with a warning.
        connections: u32 = 0, derived_or_between(16, 1_000_000);
        /// Maximum number of connections of other nodes, of which each needs three or four. 0
        /// derives it from the process's limit of open files: about 3 % of it, at most 2048.
        peer_connections: u32 = 0, derived_or_between(16, 1_000_000);
        /// Maximum connections from one address to the Kafka listeners. With `auth.mode` enforce,
        /// the limit also holds for `client`.
        connections_per_address: u32 = 5_000, between(1, 1_000_000);
        /// Maximum concurrent calls on one gRPC connection, with `auth.mode` enforce.
        streams_per_connection: u32 = 1_000, between(1, 1_000_000);
    }
}

section! {
    /// Addresses that a node advertises if it has no list of nodes. An empty value means the listen
    /// address, or the machine's name if the node listens on all interfaces.
    AdvertiseSection = "advertise" {
        /// Address advertised to clients.
        client: String = String::new(), address_of_a_host();
        /// Address advertised to other nodes.
        peer: String = String::new(), address_of_a_host();
        /// Address advertised to Kafka clients.
        kafka: String = String::new(), address_of_a_host();
        /// Interval at which the node asks who answers at each address for clients, unless it
        /// listens at exactly that address. A node with an empty disk also asks once at its peer
        /// address. 0 never asks. It applies beside a list of nodes too.
        check_interval: Duration = secs(10), between(secs(0), secs(86_400));
    }
}

section! {
    /// Cluster settings, which all nodes should share. A node finds its cluster by `seeds` or by
    /// the list `nodes`. The first of those nodes forms a new cluster once all report empty disks.
    ClusterSection = "cluster" {
        /// Peer addresses of some nodes of the cluster; one is enough to join. The nodes that form
        /// a cluster need the same list in the same order. Requires `node.id`.
        seeds: Vec<String> = Vec::new(), addresses();
        /// Id of the cluster, as `waymark cluster describe` shows it. With it, a node whose disk is
        /// empty never forms a new cluster, and joins no other.
        id: String = String::new(), any_text();
        /// Number of shards per node in a new pool. A shard is a Raft group that hosts many
        /// partitions. With three, the leaderships of a lost node spread over the other nodes. More
        /// shards cost timers and memory.
        shards_per_node: u32 = 3, between(1, 64);
        /// Default number of replicas of a topic, limited to the number of nodes. Three replicas
        /// keep every record if one node is lost.
        replication: u32 = 3, between(1, 7);
        /// Default number of partitions of a topic. Partitions can be added but never removed.
        partitions: u32 = 1, between(1, 100_000);
        /// Bytes per second that a move of a replica or a partition copies, on top of new records.
        /// `waymark cluster balance --rate` overrides it. Repairs use `network.pull_rate`.
        balance_rate: Size = Size::mib(32), between(Size::kib(64), Size::gib(64));
        /// How long a new node must keep up with the catalog before it gets replicas, and how long
        /// all replicas must be in sync before the automatic balance begins a move.
        settle_time: Duration = secs(10), between(ms(100), secs(86_400));
        /// How long the move of a partition may keep new transactions out of it, while it waits for
        /// the open ones to end. After that it lets them in, and tries again later.
        move_pause: Duration = secs(3), between(ms(100), secs(600));
        /// The cluster removes a node that has been silent for so long, if the others can hold its
        /// replicas. 0 never does.
        replace_after: Duration = secs(0), between(secs(0), secs(365 * 86_400));
        /// Racks whose nodes should lead, such as those near your programs. A node in another rack
        /// leads only what none of them can. An empty list prefers no rack.
        leader_racks: Vec<String> = Vec::new(), names("a list of racks; one text separates them by semicolons", &[]);
    }
}

section! {
    /// The journal: the sequence of files in which this node writes and syncs all Raft entries.
    JournalSection = "journal" {
        /// Size of each preallocated journal file. Files are recycled, so the journal takes disk
        /// space in steps of this size. One entry may fill a quarter of a file.
        file_bytes: Size = Size::mib(64), between(Size::mib(1), Size::gib(1));
        /// Size of the cache of recent entries, shared by all shards for replication, apply and
        /// reads. Followers that need older entries are served from disk. A follower that no
        /// consumer reads keeps a large entry only until it has applied it.
        cache_bytes: Size = Size::mib(64), between(Size::mib(1), Size::gib(16));
        /// Maximum size of one flush; more than a quarter of a file counts as that quarter. A flush
        /// exceeds 1 MiB only as far as the disk is likely to take it within 150 ms.
        flush_bytes: Size = Size::mib(8), between(Size::kib(64), Size::mib(64));
        /// Idle time after which the journal writes an empty flush. Recovery can then distinguish
        /// damage in the preceding flush from a torn write.
        closing_flush_after: Duration = ms(20), between(ms(1), secs(10));
    }
}

section! {
    /// The storage of committed data: the segments of partitions, and the offsets table.
    StoreSection = "store" {
        /// Size at which a partition's committed batches are written to its segment. The batches
        /// are already safe in the journal. A larger value means fewer writes.
        segment_write_bytes: Size = Size::kib(256), between(Size::kib(4), Size::mib(64));
        /// Time after which a committed batch is written to its segment. Each partition with
        /// waiting batches then costs one write, so they wait this long for every 250 of them, at
        /// most until their checkpoint.
        segment_write_after: Duration = secs(1), between(ms(1), secs(60));
        /// Number of unsynced bytes at which a segment is synced ahead of the checkpoint. The
        /// checkpoint syncs the rest at once, which delays journal syncs: 2 MiB take one or two
        /// milliseconds. Short writes to many segments go to the disk in steps of at least this
        /// size.
        segment_sync_bytes: Size = Size::mib(2), between(Size::kib(64), Size::gib(1));
        /// Minimum size at which a partition's batches that arrived together are written only once.
        /// They stay in their journal file, and the segment refers to them. The partition's folder
        /// then holds a hard link to that file, so copy data directories with a program that
        /// preserves links (`cp -a`, `rsync -aHS`). 0 copies all batches to their segments.
        refer_bytes: Size = Size::kib(64), between(Size(0), Size::gib(1));
        /// Interval at which this node frees unused space in journal files that segments refer to.
        /// Such a file is deleted with the last segment that refers to it.
        reclaim_interval: Duration = secs(300), between(ms(100), secs(86_400));
        /// Maximum committed bytes on this node that wait to be written to segments. At the limit,
        /// the node pauses applying entries.
        pending_bytes: Size = Size::mib(64), between(Size::mib(1), Size::gib(16));
        /// Number of segment files kept open. Any other file is opened for each write, and also
        /// synced unless `syncfs` reports errors. 0 derives the number from the process's limit of
        /// open files: about two thirds of it. A number that the limit cannot hold is lowered, with
        /// a warning.
        open_files: u32 = 0, derived_or_between(16, 1_000_000);
        /// Distance between two entries of a segment's index. A read scans at most this many bytes
        /// to find its offset. Before a partition's two newest segments, it is at least 256 KiB.
        index_interval_bytes: Size = Size::kib(4), between(Size::kib(1), Size::mib(1));
        /// Memory for the groups of each shard that have no members. Beyond it, each checkpoint
        /// evicts those that have been idle longest. They keep a small summary in memory, and are
        /// loaded from the offsets table when a request needs them.
        group_cache_bytes: Size = Size::mib(8), between(Size(0), Size::gib(16));
        /// Size at which the groups that have changed move from a shard's checkpoint file, which
        /// every checkpoint rewrites, to an immutable row file.
        row_file_bytes: Size = Size::kib(256), between(Size(0), Size::mib(16));
        /// Free disk space below which this node counts as full, until a sixteenth more is free. A
        /// leader accepts records only while a majority of the replicas is not full. The reserve is
        /// for offset commits, groups, the catalog, journal files, and the checkpoint that
        /// retention needs to free space. The default equals sixteen journal files. 0 disables the
        /// reserve.
        min_free_bytes: Size = Size::gib(1), between(Size(0), Size::gib(16 * 1024));
        /// Free disk space below which this node rejects entries from other nodes, to keep space
        /// for its votes and checkpoints. Its replicas then lag until space is freed. The value
        /// must not exceed `min_free_bytes`. 0 disables the reserve.
        critical_free_bytes: Size = Size::mib(512), between(Size(0), Size::gib(16 * 1024));
        /// Use only the file operations that every Unix has, as a node does on other systems than
        /// Linux: no direct writes, reserved space, holes or `syncfs`. Slower, and as safe.
        portable_io: bool = false, either();
        /// Rate at which the scrubber verifies segments that no client reads, so that damage is
        /// repaired while other nodes still have the data. The default is a thousandth of a disk's
        /// throughput. 0 disables scrubbing.
        scrub_bytes_per_second: Size = Size::mib(4), between(Size(0), Size::gib(1));
        /// Interval in which the scrubber reads all data once, if `scrub_bytes_per_second` allows.
        scrub_interval: Duration = secs(86_400), between(ms(100), secs(365 * 86_400));
    }
}

section! {
    /// Elections, replication and checkpoints.
    ConsensusSection = "consensus" {
        /// Interval between a leader's heartbeats. The value must be below `election_min` and at
        /// most a third of `election_max`.
        heartbeat: Duration = ms(200), between(ms(10), secs(10));
        /// Lower bound of the random election delay. After `election_max` without a message from
        /// its leader, a follower waits for this delay and starts an election. Lower values shorten
        /// an outage, but a slow disk or a busy processor may be mistaken for a dead leader.
        election_min: Duration = ms(500), between(ms(20), secs(60));
        /// Time without a message from the leader before the random election delay begins, and
        /// upper bound of that delay. With the defaults, a silent leader is replaced in 1.4 to 1.9
        /// s. A leader whose machine refuses connections is replaced at once.
        election_max: Duration = ms(900), between(ms(40), secs(120));
        /// Maximum bytes of entries in one append request. A single entry may exceed the limit.
        append_bytes: Size = Size::mib(1), between(Size::kib(64), Size::mib(16));
        /// Maximum journal bytes of a shard between two checkpoints. A restart applies these bytes
        /// again.
        checkpoint_bytes: Size = Size::mib(64), between(Size::mib(1), Size::gib(16));
        /// Maximum time between applying an entry and the next checkpoint of its shard.
        checkpoint_interval: Duration = secs(30), between(ms(100), secs(3600));
        /// Bytes of entries that the journal keeps below the checkpoint. A follower that lags by
        /// less catches up from the journal; a follower that lags by more pulls segments.
        catchup_log_bytes: Size = Size::mib(64), between(Size(0), Size::gib(16));
        /// Time for which the journal keeps entries below the checkpoint in files that are full.
        /// Until then, the entries keep the disk space of records that retention has removed.
        catchup_log_time: Duration = secs(300), between(ms(100), secs(365 * 86_400));
        /// Interval at which leaderships are moved back to their preferred nodes. A node that was
        /// much slower than its peers must first be well for six intervals.
        balance_interval: Duration = secs(5), between(ms(100), secs(3600));
    }
}

section! {
    /// Traffic between the nodes.
    NetworkSection = "network" {
        /// Maximum number of unanswered append requests from one shard to one follower.
        append_window: u32 = 64, between(1, 1024);
        /// Maximum bytes of unanswered append requests from one shard to one follower. A single
        /// request may exceed the limit.
        append_window_bytes: Size = Size::mib(8), between(Size::kib(64), Size::gib(1));
        /// Maximum bytes of unanswered append requests from all shards to one node. Each shard may
        /// always send one request. A follower with a stalled disk may hold this much in memory for
        /// each node that sends to it.
        node_window_bytes: Size = Size::mib(64), between(Size::kib(64), Size::gib(16));
        /// Time after which a leader reconnects to a follower that answers no append request.
        append_timeout: Duration = secs(2), between(ms(100), secs(60));
        /// Maximum number of concurrent append streams from one node. A node opens one stream for
        /// each shard that it leads.
        append_streams: u32 = 4096, between(1, 65_536);
        /// Delay before a follower is notified of a commit, unless new entries notify it sooner.
        /// Commits of the catalog are sent at once.
        commit_notify_delay: Duration = ms(20), between(ms(1), ms(100));
        /// Time that a heartbeat waits to be batched with those of other shards. The wait also
        /// delays reads that must see the latest commit.
        heartbeat_batch_delay: Duration = ms(1), between(ms(1), ms(100));
        /// Minimum pause before a broken connection is retried.
        reconnect_min: Duration = ms(50), between(ms(1), secs(60));
        /// Maximum pause before a broken connection is retried.
        reconnect_max: Duration = secs(1), between(ms(1), secs(60));
        /// Default timeout of calls between nodes.
        call_timeout: Duration = secs(2), between(ms(100), secs(60));
        /// Time without progress after which a follower restarts its pull of segments.
        pull_stall: Duration = secs(10), between(secs(1), secs(600));
        /// Maximum bytes per second that this node sends to all followers that pull segments. The
        /// limit keeps a catch-up from slowing down producers.
        pull_rate: Size = Size::mib(128), between(Size::mib(1), Size::gib(64));
        /// Maximum bytes of entries per shard that the journal keeps beyond
        /// `consensus.catchup_log_bytes` while a follower pulls segments. A pull that outlasts the
        /// limit continues with a newer list of segments.
        pull_catchup_log_bytes: Size = Size::gib(1), between(Size(0), Size::gib(1024));
        /// Maximum number of segment pulls that this node runs at the same time.
        pulls: u32 = 4, between(1, 64);
        /// Maximum size of a manifest, the list of files that describes a shard to a follower.
        manifest_bytes: Size = Size::mib(256), between(Size::mib(1), Size::gib(4));
    }
}

section! {
    /// Handling of client requests.
    BrokerSection = "broker" {
        /// Maximum bytes of batches on this node that wait for the disks of a quorum. Further
        /// batches are rejected at once, and clients retry. The memory for the requests and
        /// responses of clients is derived from this limit too.
        pending_bytes: Size = Size::mib(256), between(Size::mib(1), Size::gib(16));
        /// Maximum bytes of batches in one Raft entry, at most an eighth of a journal file. A
        /// single batch may exceed the limit.
        entry_bytes: Size = Size::kib(512), between(Size::kib(4), Size::mib(16));
        /// Maximum number of entries in flight per shard. A shard begins with one large entry, and
        /// sends more while they take less than half of `consensus.election_min` to commit. It
        /// sends small entries one at a time, unless even its fastest commits take 4 ms or more.
        entries_in_flight: u32 = 8, between(1, 1024);
        /// Automatic creation of an unknown topic that a Kafka client asks for, if the client
        /// allows it, or that an application publishes or subscribes to. A misspelt name creates a
        /// topic too.
        auto_create_topics: bool = false, either();
        /// Groups whose Kafka members compute the assignment even if the cluster has an assignor of
        /// the same name: names with commas between them, where * at the end stands for any rest.
        /// It counts when the first member joins. Give every node the same list.
        client_assigned_groups: String = String::new(), any_text();
        /// Interval at which a partition's leader checks its oldest segments against the retention
        /// limits of age and size. The default is the same as in Kafka.
        retention_interval: Duration = secs(300), between(ms(100), secs(24 * 3600));
        /// Idle time after which a producer expires in a partition. A gRPC producer must then begin
        /// a new sequence; a Kafka producer goes on.
        producer_idle: Duration = secs(24 * 3600), between(secs(60), secs(90 * 24 * 3600));
        /// Maximum number of pairs of idempotent producer and partition in one shard. Near it,
        /// pairs that have been idle for 15 minutes expire early; at it, new ones wait. A pair
        /// takes about 1.2 KiB of memory in each replica.
        max_producers: u32 = 55_000, between(1, 100_000_000);
        /// Retention time of an empty group's committed offsets, counted from its last member or
        /// commit. The removal is announced a day ahead. 0 s keeps offsets as long as their topics,
        /// so that a returning consumer never starts at the wrong offset.
        offset_retention: Duration = secs(0), between(secs(0), secs(3650 * 24 * 3600));
    }
}

section! {
    /// Compaction of the topics with cleanup.policy=compact. A node runs one pass at a time, over
    /// the partitions that it leads.
    CompactionSection = "compaction" {
        /// Interval at which a leader checks whether a pass is due. The default is the same as in
        /// Kafka.
        interval: Duration = secs(15), between(ms(100), secs(24 * 3600));
        /// Memory in which a pass sorts keys. The rest goes to scratch files in the data directory.
        memory_bytes: Size = Size::mib(128), between(Size::kib(1), Size::gib(2));
        /// Maximum bytes of surviving records that this node sends through the Raft logs in a
        /// second.
        bytes_per_second: Size = Size::mib(32), between(Size::kib(64), Size::gib(16));
    }
}

section! {
    /// Endpoints for monitoring: GET /metrics for Prometheus, and GET /health, which returns 200
    /// while the node can serve. deploy/ has a dashboard, alerts and a scrape configuration.
    MetricsSection = "metrics" {
        /// HTTP listen address. The default is local because the metrics reveal all topic names.
        address: String = "127.0.0.1:7201".to_owned(), address_or_off();
    }
}

impl ListenSection {
    /// Returns the address of the Kafka listener, unless it is off.
    #[must_use]
    pub fn kafka_at(&self) -> Option<&str> {
        Some(self.kafka.as_str()).filter(|address| *address != OFF)
    }
}

impl MetricsSection {
    /// Returns the address of the metrics listener, unless it is off.
    #[must_use]
    pub fn listens_at(&self) -> Option<&str> {
        Some(self.address.as_str()).filter(|address| *address != OFF)
    }
}

section! {
    /// Logging to standard error.
    LogSection = "log" {
        /// Log filter: a level (error, warn, info, debug, trace), and levels by module. The lines
        /// of the Raft library are useful only for debugging that library.
        level: String = "info,openraft=error,openraft::raft=off".to_owned(), not_empty();
        /// Log format: text for people, json for programs.
        format: String = "text".to_owned(), one_of(&["text", "json"]);
    }
}
