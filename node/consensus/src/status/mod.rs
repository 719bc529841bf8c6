//! Status of a node, for peers, operators and metrics.

mod follower_lag;
pub(crate) mod health_issues;
pub(crate) mod node_condition;
pub(crate) mod offset_positions;
pub(crate) mod raft_status;
pub(crate) mod readiness;
pub(crate) mod report_builder;
pub(crate) mod share_statuses;
pub(crate) mod stats;
