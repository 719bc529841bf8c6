//! Forms or joins a cluster (S12, S25), gives each shard its first leader, and activates features.

pub(crate) mod addresses;
pub(crate) mod catalog_bootstrap;
pub(crate) mod discovery;
pub(crate) mod disk_check;
pub(crate) mod formation;
pub(crate) mod join;
pub(crate) mod placement;
pub(crate) mod shard_init;
pub(crate) mod upgrade;
