//! A private three-node cluster, for tests that inject faults.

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
        let cluster = Arc::new(cluster);
        let hosts = SimHosts::start(Arc::clone(&cluster), 3, seed);
        Self { cluster, hosts }
    }

    /// Runs `question` as a client and returns its result.
    pub(crate) fn ask<T: 'static>(
        &mut self,
        question: impl AsyncFnOnce(Requester) -> T + 'static,
    ) -> T {
        let client = Requester::new(Arc::clone(&self.cluster), 3);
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
