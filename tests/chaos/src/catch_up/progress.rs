//! Measures a catch-up's progress (segment bytes on disk) and cost (bytes pulled between nodes).
//! Observes only files and metrics, and carries counters over when a node is killed.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use futures::future::join_all;

use super::super::cluster::ChaosCluster;
use super::super::metrics::{page, value};
use super::super::rot::{Kind, files};

const PULLED: &str = "waymark_segments_pulled_bytes_total";
const GIVEN: &str = "waymark_segments_given_bytes_total";

/// Segment bytes that a node has received and served.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct SegmentTraffic {
    pub(super) pulled: u64,
    pub(super) given: u64,
}

impl SegmentTraffic {
    fn plus(self, more: Self) -> Self {
        Self { pulled: self.pulled + more.pulled, given: self.given + more.given }
    }

    /// Parses a metrics page.
    fn parse(page: &str) -> Option<Self> {
        Some(Self { pulled: value(page, PULLED)?, given: value(page, GIVEN)? })
    }
}

/// The segment traffic of all nodes, across restarts.
#[derive(Debug, Default)]
pub(super) struct PullProgress {
    /// Per node: the total of its earlier processes, and that of the current one.
    moved: BTreeMap<u32, (SegmentTraffic, SegmentTraffic)>,
}

impl PullProgress {
    /// Scrapes every node. An unresponsive node keeps its previous values.
    pub(super) async fn scrape(&mut self, cluster: &ChaosCluster) {
        let ask = |node| async move { (node, page(cluster.metrics(node)).await) };
        for (node, page) in join_all(cluster.nodes().map(ask)).await {
            let moved = page.ok().and_then(|page| SegmentTraffic::parse(&page));
            if let Some(moved) = moved {
                self.moved.entry(node).or_default().1 = moved;
            }
        }
    }

    /// Saves a killed node's counters, which restart from zero.
    pub(super) fn died(&mut self, node: u32) {
        let (past, now) = self.moved.entry(node).or_default();
        (*past, *now) = (past.plus(*now), SegmentTraffic::default());
    }

    pub(super) fn moved(&self, node: u32) -> SegmentTraffic {
        self.moved.get(&node).map_or_else(SegmentTraffic::default, |(past, now)| past.plus(*now))
    }
}

/// Returns the total size and the number of the segments on a node's disk.
///
/// # Errors
/// When its folders cannot be read.
pub(super) fn held(data: &Path) -> io::Result<(u64, usize)> {
    let segments = files(data, Kind::Segments)?;
    // Skip files that were just removed.
    let bytes = segments.iter().filter_map(|file| fs::metadata(file).ok()).map(|file| file.len());
    Ok((bytes.sum(), segments.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_says_what_was_moved() {
        let page =
            format!("HTTP/1.1 200 OK\r\n\r\n# TYPE x counter\n{PULLED} 17\n{GIVEN} 4\n# EOF\n");
        assert_eq!(SegmentTraffic::parse(&page), Some(SegmentTraffic { pulled: 17, given: 4 }));
        assert_eq!(SegmentTraffic::parse("HTTP/1.1 503 Service Unavailable\r\n\r\n"), None);
    }

    #[test]
    fn what_was_moved_before_a_kill_still_counts() {
        let mut progress = PullProgress::default();
        progress
            .moved
            .insert(3, (SegmentTraffic::default(), SegmentTraffic { pulled: 5, given: 1 }));
        progress.died(3);
        assert_eq!(progress.moved(3), SegmentTraffic { pulled: 5, given: 1 });
        progress.moved.entry(3).or_default().1.pulled = 2;
        assert_eq!(progress.moved(3).pulled, 7);
        assert_eq!(progress.moved(1), SegmentTraffic::default());
    }
}
