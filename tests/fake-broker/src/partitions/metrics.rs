//! The fake takes no samples, so its history is empty.

use waymark_node_broker::admin::{MetricAdmin, MetricQuery, NodeHistory};
use waymark_proto::failure::Failure;

use super::Fake;

impl MetricAdmin for Fake {
    fn metric_history(&self, _: &MetricQuery) -> Result<NodeHistory, Failure> {
        Ok(NodeHistory::default())
    }
}
