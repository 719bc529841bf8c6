//! How nodes answer Kafka's clients, request by request: real nodes on a simulated network, and a
//! client that sends what the test says. Each behaviour holds on one node and on three.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that cannot go on must stop")]

mod cluster;
mod failover;
mod fetch;
mod groups;
mod heartbeats;
mod metadata;
mod offset_commits;
mod offsets;
mod produce;
mod requester;
mod shared_cluster;
mod topics;
