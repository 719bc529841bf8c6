//! The operations that a client may perform, as bit sets of Kafka's ACL operations. Consoles hide
//! what is not in the set.

use waymark_node_broker::access::Operation::{
    self, Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs,
    IdempotentWrite, Read, Write,
};
use waymark_node_broker::access::{Resource, ResourceType};

use super::KafkaService;

/// The value for a client that has not asked.
const NOT_ASKED: i32 = i32::MIN;

/// Returns the operations that resources of a type have.
fn of_type(kind: ResourceType) -> &'static [Operation] {
    match kind {
        ResourceType::Topic => {
            &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs]
        }
        ResourceType::Group => &[Read, Delete, Describe, DescribeConfigs, AlterConfigs],
        ResourceType::Cluster => &[
            Create,
            Alter,
            Describe,
            ClusterAction,
            DescribeConfigs,
            AlterConfigs,
            IdempotentWrite,
        ],
        ResourceType::TransactionalId => &[Write, Describe],
    }
}

impl KafkaService {
    /// Returns the operations that the client may perform, if it has asked for them.
    pub(super) fn operations(&self, is_asked: bool, resource: Resource<'_>) -> i32 {
        let may = |operation: Operation| self.guard.may(operation, resource) == Ok(true);
        match resource.kind {
            _ if !is_asked => NOT_ASKED,
            ResourceType::Cluster if !may(Describe) => 0,
            kind => of_type(kind).iter().filter(|it| may(**it)).map(|it| 1 << *it as i32).sum(),
        }
    }
}
