//! A node's interfaces to the outside world: wall clock, randomness, threads, disk, tables, bucket
//! and peer connections. The simulation substitutes its own implementations, so the same product
//! code runs in both. Never decides anything.

use std::sync::Arc;

pub use waymark_node_base::compute::Compute;
use waymark_node_storage::bucket::Bucket;
use waymark_node_storage::disk::Disk;
use waymark_node_storage::tables::TableEngine;
pub use waymark_proto::environment::{Clock, Random, SystemClock};
use waymark_proto::transport::Dial;

/// Everything that the outside world supplies to a node.
#[derive(Debug, Clone)]
pub struct Env {
    /// The wall clock.
    pub clock: Arc<dyn Clock>,
    /// Randomness.
    pub random: Arc<Random>,
    /// Where long computations run.
    pub compute: Compute,
    /// The data directory.
    pub disk: Arc<dyn Disk>,
    /// The applied tables.
    pub tables: Arc<dyn TableEngine>,
    /// The connector for reaching other nodes.
    pub dial: Arc<dyn Dial>,
    /// The object storage of `bucket.url`, if the node has one.
    pub bucket: Option<Arc<dyn Bucket>>,
}
