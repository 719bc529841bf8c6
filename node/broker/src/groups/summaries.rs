//! Reads the summaries of a shard's groups a slice at a time. A shard may have millions, and while
//! its state is being read, no entry is applied.

use std::ops::ControlFlow;

use tokio::task::yield_now;
use waymark_node_consensus::Shard;
use waymark_node_state::ShardState;
use waymark_node_state::groups::GroupSummary;

/// The summaries that are read under one lock.
const SLICE: usize = 1_024;

/// A position in the groups of one shard, which are ordered by name.
pub(crate) struct SummaryCursor<'a> {
    shard: &'a Shard,
    after: Option<String>,
    has_begun: bool,
    has_ended: bool,
}

impl<'a> SummaryCursor<'a> {
    /// Begins with the first group whose name follows `after`.
    pub(crate) fn new(shard: &'a Shard, after: Option<&str>) -> Self {
        Self { shard, after: after.map(str::to_owned), has_begun: false, has_ended: false }
    }

    /// Visits the next slice, with the state's lock held. Returns `false` if none was left.
    pub(crate) async fn next_slice(
        &mut self,
        mut visit: impl FnMut(&ShardState, &str, &GroupSummary) -> ControlFlow<()>,
    ) -> bool {
        if self.has_ended {
            return false;
        }
        if std::mem::replace(&mut self.has_begun, true) {
            yield_now().await;
        }
        self.after = self.shard.read(|state| {
            let mut summaries = state.group_summaries(self.after.as_deref());
            let mut last = None;
            for _ in 0..SLICE {
                let (name, summary) = summaries.next()?;
                visit(state, name, &summary).continue_value()?;
                last = Some(name);
            }
            last.map(str::to_owned)
        });
        self.has_ended = self.after.is_none();
        true
    }

    /// Visits the remaining groups, until `visit` breaks off.
    pub(crate) async fn visit(
        mut self,
        mut visit: impl FnMut(&ShardState, &str, &GroupSummary) -> ControlFlow<()>,
    ) {
        while self.next_slice(&mut visit).await {}
    }
}
