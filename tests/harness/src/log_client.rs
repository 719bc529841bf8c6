//! Interfaces that a workload needs of a cluster: a client of partitions, and the hosts that
//! clients run on.

use std::fmt::Debug;
use std::future::Future;
use std::io;
use std::time::Duration;

use async_trait::async_trait;

use crate::sim_cluster::client::WaymarkClient;
use crate::sim_cluster::single_calls::SingleCalls;

/// The outcome of an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendResult {
    /// Acknowledged at this offset.
    At(u64),
    /// The client takes it for stored, and has no offset.
    Stored,
    /// Refused, certainly not written.
    Refused,
    /// The record may or may not be written.
    Unknown,
}

/// A record that was read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Read {
    /// The record's partition.
    pub partition: u32,
    /// The record's offset.
    pub offset: u64,
    /// The record's value.
    pub value: u64,
}

/// Producers from this number on send large records, some of them too large for any log. A value's
/// upper bits hold its producer's number.
pub const FIRST_LARGE_PRODUCER: u32 = 1 << 16;

/// Maximum segment size of the workload's topic.
pub const SEGMENT_BYTES: u32 = 1 << 16;
/// Maximum size of a segment with one batch of large records, which alone exceeds the usual limit.
pub const LARGEST_SEGMENT_BYTES: u32 = 288 << 10;

/// Retention of an unused group's committed offsets. Longer than any clock jump.
pub const OFFSET_RETENTION: Duration = Duration::from_secs(10 * 3600);

/// A client of the cluster under test. Connects on first use, from the calling host.
#[async_trait]
pub trait LogClient: Send + Debug {
    /// Sends each value once, pipelined and in order. The client retries only if that cannot create
    /// a duplicate. Returns one outcome per value.
    async fn append(&mut self, partition: u32, values: &[u64]) -> Vec<AppendResult>;
    /// Returns the next records from all partitions, or none after a timeout.
    ///
    /// # Errors
    /// When they cannot be read now; the caller tries again.
    async fn follow(&mut self) -> io::Result<Vec<Read>>;
    /// Reads the whole partition up to its high watermark, as offsets and values.
    ///
    /// # Errors
    /// When it cannot be read now; the caller tries again.
    async fn read_all(&mut self, partition: u32) -> io::Result<Vec<(u64, u64)>>;
    /// Returns the first offset of a partition's log.
    ///
    /// # Errors
    /// If the lookup fails; the caller retries.
    async fn log_start(&mut self, partition: u32) -> io::Result<u64>;
    /// Reads from a deleted offset. Returns no records if the read is rejected as out of range.
    ///
    /// # Errors
    /// If the read fails for another reason; the caller retries.
    async fn read_gone(&mut self, partition: u32, offset: u64) -> io::Result<Vec<(u64, u64)>>;
    /// Sets the offset from which `follow` reads a partition.
    ///
    /// # Errors
    /// If the consumer does not exist yet and cannot be created now; the caller retries.
    async fn seek(&mut self, partition: u32, offset: u64) -> io::Result<()>;
    /// Returns the offset after the last record of a partition.
    ///
    /// # Errors
    /// If the lookup fails; the caller retries.
    async fn end_offset(&mut self, partition: u32) -> io::Result<u64>;
    /// Returns a group's committed offset, or 0 if there is none.
    ///
    /// # Errors
    /// When it cannot be read now; the caller tries again.
    async fn committed(&mut self, group: u32, partition: u32) -> io::Result<u64>;
    /// Returns the client for the operations that always use gRPC.
    fn grpc(&mut self) -> &mut WaymarkClient;
}

/// A factory for the clients of a workload.
pub trait Clients: Send + Sync + Debug + 'static {
    /// Returns the number of partitions available to the workload.
    fn partitions(&self) -> u32;
    /// Returns the number of replicas per partition.
    fn replicas(&self) -> u32;
    /// Creates an independent client.
    fn client(&self, seed: u64) -> Box<dyn LogClient>;
    /// Creates an independent client for single calls.
    fn caller(&self, seed: u64) -> SingleCalls;
}

/// Where clients of a workload run.
pub trait Hosts {
    /// Starts a client task.
    fn host(&mut self, life: impl Future<Output = ()> + 'static);
    /// Draws a number in `from..below` from the run's seed.
    fn draw(&mut self, from: u64, below: u64) -> u64;
}
