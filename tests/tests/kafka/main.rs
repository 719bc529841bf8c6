//! Request-level tests of the Kafka protocol: real nodes on a simulated network, and a client that
//! the test drives. Each behaviour holds on one node and on three.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on must stop")]

mod client_assigned;
mod cluster;
mod failover;
mod fetch;
mod first_batches;
mod follower_reads;
mod groups;
mod handovers;
mod heartbeats;
mod lost_majority;
mod metadata;
mod offset_commits;
mod offsets;
mod own_cluster;
mod planned_moves;
mod produce;
mod reassignments;
mod requester;
mod shared_cluster;
mod shares;
mod stale_catalog;
mod topics;
mod versions;
