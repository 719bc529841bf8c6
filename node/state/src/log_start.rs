//! Raises the log start of a partition.

use waymark_node_base::mutants;

use super::mirror::MirrorRefusal;
use super::partition::Partition;
use super::reply::Refusal;

impl Partition {
    /// Raises the log start for retention or an operator, and returns it.
    pub(super) fn advance_log_start(&mut self, to: i64) -> Result<i64, Refusal> {
        if self.mirror.is_some() {
            return Err(MirrorRefusal::MirrorTopic.into());
        }
        let (log_start, next_offset) = (self.log_start, self.next_offset);
        let is_only_compacted = self.settings.compaction.is_some_and(|policy| !policy.deletes);
        if is_only_compacted && !mutants::planted!("late-retention-deletes") {
            return Err(Refusal::OnlyCompacted);
        }
        if to < 0 || to > next_offset {
            return Err(Refusal::OffsetOutOfRange { log_start, next_offset });
        }
        self.raise_log_start(to);
        Ok(self.log_start)
    }

    /// If the partition becomes empty, the next batch starts a new segment, so that storage can
    /// delete the last segment too.
    pub(super) fn raise_log_start(&mut self, to: i64) {
        if to > self.log_start {
            self.log_start = to;
            let ended = self.epochs.partition_point(|epoch| epoch.start_offset <= to);
            self.epochs.drain(..ended.saturating_sub(1));
            if to == self.next_offset {
                self.segment.bytes = 0;
            }
            if let Some(compaction) = &mut self.compaction {
                compaction.rewrite.take_if(|rewrite| rewrite.next <= to);
            }
            self.transactions.iter_mut().for_each(|it| it.forget_below(to));
            self.remote.iter_mut().for_each(|remote| remote.expire_below(to));
        }
    }
}
