//! The node service: changes of the nodes, and the layout. The caller's guard checks each right.

use tonic::{Request, Response, Status};
use waymark_macros::async_impl;
use waymark_node_broker::admin::ConfigOperation;
use waymark_proto::v1;
use waymark_proto::v1::node_service_server::NodeService;

use super::Api;
use super::call::CallContext;
use super::convert::nodes::{change, layout};
use super::status::whole_call;
use super::topic_refs::bounded;

#[async_impl]
impl NodeService for Api {
    async fn describe_layout(
        &self,
        request: Request<v1::DescribeLayoutRequest>,
    ) -> Result<Response<v1::ClusterLayout>, Status> {
        let described = self.admin().layout(CallContext::of(&request).deadline).await;
        Ok(Response::new(layout(described.map_err(whole_call)?)))
    }

    async fn change_cluster(
        &self,
        request: Request<v1::ChangeClusterRequest>,
    ) -> Result<Response<v1::ClusterLayout>, Status> {
        let (call, request) = CallContext::split(request);
        request.remove.iter().try_for_each(|it| bounded(it.nodes.len()))?;
        request.move_partition.iter().try_for_each(|placement| bounded(placement.nodes.len()))?;
        let operation = ConfigOperation { validate_only: request.dry_run, deadline: call.deadline };
        let changed =
            self.admin().change_cluster(change(request).map_err(whole_call)?, operation).await;
        Ok(Response::new(layout(changed.map_err(whole_call)?)))
    }
}
