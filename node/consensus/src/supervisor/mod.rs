//! Tasks that run for all replicas of a node: starting and ending them, heartbeats, leader balance,
//! free space.

mod assignments;
pub(crate) mod disk_monitor;
mod dropped_replicas;
mod failover;
pub(crate) mod heartbeat_timer;
pub(crate) mod journal_reclaimer;
pub(crate) mod leader_balancer;
pub(crate) mod peer_handler;
pub(crate) mod raft_config;
mod removed_disk;
pub(crate) mod replica_supervisor;
mod replica_task;
pub(crate) mod slow_node;
pub(crate) mod stall_detector;
pub(crate) mod usage_meter;
