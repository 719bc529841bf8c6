//! The fake has no replicas, so nothing moves and it refuses a change of its nodes.

use async_trait::async_trait;
use tokio::time::Instant;
use waymark_node_broker::admin::{
    CatalogQuorum, ClusterChange, ClusterLayout, ConfigOperation, NodeAdmin, TopicMoves,
};
use waymark_proto::failure::{Failure, FailureCode};

use super::Fake;

#[async_trait]
impl NodeAdmin for Fake {
    async fn layout(&self, _: Instant) -> Result<ClusterLayout, Failure> {
        Ok(ClusterLayout { is_settled: true, ..ClusterLayout::default() })
    }

    async fn catalog_quorum(&self, _: Instant) -> Result<CatalogQuorum, Failure> {
        Err(Failure::new(FailureCode::NoLeader, "the fake has no replicas"))
    }

    async fn change_cluster(
        &self,
        _: ClusterChange,
        _: ConfigOperation,
    ) -> Result<ClusterLayout, Failure> {
        Err(Failure::new(FailureCode::Unsupported, "the fake keeps its nodes"))
    }

    async fn reassign(
        &self,
        _: &str,
        _: Vec<TopicMoves>,
        _: Instant,
    ) -> Result<Vec<Result<(), Failure>>, Failure> {
        Err(Failure::new(FailureCode::Unsupported, "the fake keeps its partitions"))
    }

    fn reassignment_throttle(&self) -> Option<u64> {
        None
    }
}
