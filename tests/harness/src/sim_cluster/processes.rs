//! Reaches into the process of a running node: stops it, or gives it a task.

use waymark_node_consensus::Consensus;

use super::SimCluster;

impl SimCluster {
    /// Begins a node's graceful stop.
    pub fn stop_in_order(&self, node: u32) {
        self.machine(node).stop.notify_one();
    }

    /// Starts a task on a node, if that runs. The task uses the node's links, and dies with it.
    pub(crate) fn run_on<F>(&self, node: u32, task: impl FnOnce(Consensus) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let runtime = self.machine(node).runtime.lock().clone();
        if let Some((runtime, consensus)) = runtime.zip(self.running(node)) {
            runtime.spawn(task(consensus));
        }
    }
}
