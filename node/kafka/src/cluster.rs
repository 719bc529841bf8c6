//! Answers the calls that consoles and tools make about the whole cluster.

use kafka_protocol::messages::describe_cluster_response::DescribeClusterBroker;
use kafka_protocol::messages::{DescribeClusterRequest, DescribeClusterResponse};
use kafka_protocol::protocol::StrBytes;
use waymark_node_broker::access::Resource;

use super::KafkaService;
use super::error_codes::MISMATCHED_ENDPOINT_TYPE;

/// The endpoint type of brokers. All nodes are brokers; there are no separate controllers.
const BROKERS: i8 = 1;

impl KafkaService {
    pub(super) async fn describe_cluster(
        &self,
        asked: DescribeClusterRequest,
        _: i16,
    ) -> DescribeClusterResponse {
        let answer = DescribeClusterResponse::default().with_endpoint_type(asked.endpoint_type);
        if asked.endpoint_type != BROKERS {
            let why =
                StrBytes::from_static_str("this is not a controller: clients connect to brokers");
            return answer.with_error_code(MISMATCHED_ENDPOINT_TYPE).with_error_message(Some(why));
        }
        let brokers = self.brokers().await;
        let controller = self.controller(&brokers);
        let nodes = brokers.into_iter().map(|node| {
            DescribeClusterBroker::default()
                .with_broker_id(node.node_id)
                .with_host(node.host)
                .with_port(node.port)
                .with_rack(node.rack)
        });
        let cluster = self.parts.cluster.borrow().map(|id| id.to_string()).unwrap_or_default();
        answer
            .with_cluster_id(StrBytes::from_string(cluster))
            .with_controller_id(controller)
            .with_cluster_authorized_operations(
                self.operations(asked.include_cluster_authorized_operations, Resource::CLUSTER),
            )
            .with_brokers(nodes.collect())
    }
}
