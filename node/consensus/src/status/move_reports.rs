//! Keeps the progress of the partitions' moves that this node drives, for its status report.

use crate::network::PartitionMoveReport;
use crate::node::context::Consensus;

impl Consensus {
    /// Replaces the report of a move, or removes it.
    pub fn report_partition_move(&self, id: u64, report: Option<PartitionMoveReport>) {
        let mut reports = self.context.diagnostics.partition_moves.lock();
        reports.remove(&id);
        reports.extend(report.map(|report| (id, report)));
    }

    /// Returns the reports of the moves that this node drives.
    #[must_use]
    pub fn partition_move_reports(&self) -> Vec<PartitionMoveReport> {
        self.context.diagnostics.partition_moves.lock().values().cloned().collect()
    }
}
