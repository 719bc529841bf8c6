//! A private cluster, by default of three nodes, for tests that inject faults.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use waymark_harness::sim_cluster::SimCluster;
use waymark_harness::sim_hosts::SimHosts;

use crate::requester::Requester;

const PATIENCE: Duration = Duration::from_secs(30);

pub(crate) struct OwnCluster {
    pub(crate) cluster: Arc<SimCluster>,
    pub(crate) hosts: SimHosts,
}

impl OwnCluster {
    pub(crate) fn start(seed: u64) -> Self {
        Self::of(SimCluster::new(3, seed), seed)
    }

    pub(crate) fn of(cluster: SimCluster, seed: u64) -> Self {
        Self::with_nodes(cluster, 3, seed)
    }

    pub(crate) fn of_one_node(seed: u64) -> Self {
        Self::with_nodes(SimCluster::new(1, seed), 1, seed)
    }

    fn with_nodes(cluster: SimCluster, nodes: u32, seed: u64) -> Self {
        let cluster = Arc::new(cluster);
        let hosts = SimHosts::start(Arc::clone(&cluster), nodes, seed);
        Self { cluster, hosts }
    }

    /// Runs `question` as a client and returns its result.
    pub(crate) fn ask<T: 'static>(
        &mut self,
        question: impl AsyncFnOnce(Requester) -> T + 'static,
    ) -> T {
        let client = Requester::new(Arc::clone(&self.cluster), *self.hosts.nodes().end());
        let heard = Rc::new(RefCell::new(None));
        let answer = Rc::clone(&heard);
        self.hosts.client(async move {
            let told = question(client).await;
            *answer.borrow_mut() = Some(told);
        });
        self.hosts.run_until(PATIENCE, || heard.borrow().is_some()).unwrap();
        heard.take().expect("an answer in time")
    }
}
