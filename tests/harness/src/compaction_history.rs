//! The history of the compacted topic: the reference log, and what its readers were given. Checks
//! nothing.

/// A record of the compacted topic. Its value, headers and timestamp follow from these fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyedRecord {
    /// Its offset.
    pub offset: i64,
    /// The number of its key.
    pub key: u32,
    /// Whether it deletes its key.
    pub is_tombstone: bool,
}

/// An event of the compacted topic. Times are true ones. A sweep reads a partition from its start.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "a field's name means the same in every variant")]
pub enum CompactionEvent {
    /// The times that the topic promises; 0 where wrong clocks void the promise.
    Promised { min_lag_ms: i64, delete_retention_ms: i64 },
    /// The writer begins to send a record, and no other will ever have its offset.
    Sent { partition: i32, record: KeyedRecord, at_ms: i64 },
    /// An operator begins to delete records, which the policy allows.
    Trimming { partition: i32, below: i64 },
    /// A fetch below the high watermark has returned these records, none below `from`.
    Fetched { sweep: u64, partition: i32, from: i64, records: Vec<KeyedRecord>, at_ms: i64 },
    /// A sweep has reached the partition's current end.
    Swept { sweep: u64, partition: i32, end: i64, took_ms: i64 },
    /// The group that holds the topic was given this record next.
    Held { partition: i32, offset: i64 },
    /// A client was given something that no history explains.
    Wrong { what: String },
}
