//! Clients of a real cluster that behave like the simulated ones. Owns their bootstrap addresses,
//! never the cluster.

use std::sync::Arc;
use std::time::Duration;

use waymark_proto::transport::TcpDial;

use super::client::WaymarkClient;
use super::single_calls::SingleCalls;
use super::{PARTITIONS, REPLICAS};
use crate::log_client::{Clients, LogClient};

/// Clients of a real cluster.
#[derive(Debug)]
pub struct RealClients {
    /// The bootstrap addresses.
    pub bootstrap: Vec<String>,
}

impl RealClients {
    /// The topic that they write and read.
    pub const TOPIC: &str = super::TOPIC;

    /// Returns a client whose calls may each take `patience`, as comparing large replicas does.
    pub fn patient(&self, seed: u64, patience: Duration) -> Box<dyn LogClient> {
        Box::new(WaymarkClient::real(self.bootstrap.clone(), seed).waiting(patience))
    }
}

impl Clients for RealClients {
    fn partitions(&self) -> u32 {
        PARTITIONS
    }

    fn replicas(&self) -> u32 {
        REPLICAS
    }

    fn client(&self, seed: u64) -> Box<dyn LogClient> {
        Box::new(WaymarkClient::real(self.bootstrap.clone(), seed))
    }

    fn caller(&self, seed: u64) -> SingleCalls {
        SingleCalls::new(Arc::new(TcpDial), self.bootstrap.clone(), seed)
    }
}
