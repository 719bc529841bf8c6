//! State that the tasks of one node share: its replicas, its disk's identity, its peers; and calls
//! to a shard's leader wherever that is.

pub(crate) mod context;
pub(crate) mod delays;
pub(crate) mod diagnostics;
pub(crate) mod disk_identity;
pub(crate) mod erase;
pub(crate) mod free_space;
pub(crate) mod identity;
pub(crate) mod leader_client;
pub(crate) mod members;
pub(crate) mod options;
pub(crate) mod peers;
pub(crate) mod propose;
pub(crate) mod read_index;
pub(crate) mod replicas;
mod share_locks;
pub(crate) mod shutdown;
pub(crate) mod start_error;
pub(crate) mod write_admission;
