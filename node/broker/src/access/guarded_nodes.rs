//! The rights that changes of the nodes need, and their wording in the history.

use tokio::time::Instant;
use waymark_macros::async_impl;
use waymark_node_consensus::enumerated;
use waymark_proto::failure::Failure;

use super::{Guard, Operation, Resource};
use crate::admin::{CatalogQuorum, ClusterChange, ClusterLayout, ConfigOperation, NodeAdmin};

#[async_impl]
impl NodeAdmin for Guard {
    async fn layout(&self, deadline: Instant) -> Result<ClusterLayout, Failure> {
        self.check(Operation::Describe, Resource::OPERATIONS)?;
        self.parts().admin.layout(deadline).await
    }

    async fn catalog_quorum(&self, deadline: Instant) -> Result<CatalogQuorum, Failure> {
        self.check(Operation::Describe, Resource::OPERATIONS)?;
        self.parts().admin.catalog_quorum(deadline).await
    }

    async fn change_cluster(
        &self,
        change: ClusterChange,
        operation: ConfigOperation,
    ) -> Result<ClusterLayout, Failure> {
        self.check(Operation::Alter, Resource::OPERATIONS)?;
        let what = in_words(&change);
        let admin = self.recording(&what);
        self.logging_unless_dry(&what, operation, admin.change_cluster(change, operation)).await
    }
}

fn in_words(change: &ClusterChange) -> String {
    match change {
        ClusterChange::Drain(node) => format!("drain node {node}"),
        ClusterChange::Undrain(node) => format!("undrain node {node}"),
        ClusterChange::Remove { nodes, successor: None } => {
            format!("remove {}", enumerated("node", nodes))
        }
        ClusterChange::Remove { nodes, successor: Some(successor) } => {
            format!("replace {} with node {successor}", enumerated("node", nodes))
        }
        ClusterChange::Add(node) => format!("add node {node}"),
        ClusterChange::Resize(last) => format!("resize the cluster to {last} nodes"),
        ClusterChange::Replication { from, to } => {
            format!("change the replication factor {from} to {to}")
        }
        ClusterChange::Balance { is_paused, rate } => {
            let what = match is_paused {
                Some(true) => "pause the balance",
                Some(false) => "resume the balance",
                None => "balance the nodes",
            };
            match rate {
                Some(0) => format!("{what}, at the configured rate"),
                Some(rate) => format!("{what}, at {rate} bytes a second"),
                None => what.to_owned(),
            }
        }
        ClusterChange::Cancel(id) => format!("cancel move {id}"),
        ClusterChange::DeclareLost(node) => format!("declare the disk of node {node} lost"),
    }
}
