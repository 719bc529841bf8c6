//! Performs one scrape: collects the data that several families share, and renders the page. A
//! scrape never stalls other work: disk queries have a timeout, and rendering runs on a blocking
//! thread.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, text};
use prometheus_client::registry::Registry;
use tokio::time::timeout;
use waymark_node_base::compute::on_blocking_pool;
use waymark_node_broker::PartitionStats;
use waymark_node_storage::disk::Space;

use super::family::{MetricsPage, PREFIX};
use super::{GROUPS, Sources};

/// The timeout of the disk space query.
const DISK_PATIENCE: Duration = Duration::from_secs(1);

/// The data collected for one scrape.
#[derive(Debug)]
pub(super) struct Scrape {
    pub(super) sources: Arc<Sources>,
    pub(super) stats: PartitionStats,
    pub(super) ready: bool,
    /// The size and free space of the data directory's file system.
    pub(super) space: Option<Space>,
}

impl Sources {
    /// Returns whether the node is ready to serve.
    pub(super) fn is_ready(&self) -> bool {
        !self.draining.is_cancelled() && self.consensus.is_ready()
    }
}

/// Renders the current metrics.
///
/// # Errors
/// Fails if encoding fails, which indicates a bug in a family.
pub(super) async fn page(sources: Arc<Sources>) -> Result<String, String> {
    let space = timeout(DISK_PATIENCE, sources.disk.space()).await;
    let space = space.ok().and_then(Result::ok);
    #[allow(
        clippy::disallowed_methods,
        reason = "a page of thousands of series is work for a thread of its own, and waits for no disk"
    )]
    let writing = on_blocking_pool(move || {
        let (stats, ready) = (sources.broker.partition_stats(), sources.is_ready());
        write(Scrape { sources, stats, ready, space })
    });
    match writing.await {
        Ok(written) => written.map_err(|error| error.to_string()),
        Err(ended) => Err(ended.to_string()),
    }
}

fn write(scrape: Scrape) -> Result<String, fmt::Error> {
    let mut registry = Registry::with_prefix(PREFIX);
    registry.register_collector(Box::new(scrape));
    let mut page = String::new();
    text::encode(&mut page, &registry)?;
    Ok(page)
}

impl Collector for Scrape {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut page = MetricsPage::new(encoder);
        GROUPS.iter().try_for_each(|write| write(self, &mut page))
    }
}
