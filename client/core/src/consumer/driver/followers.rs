//! Moves a cursor to the follower that its leader names for `client.rack`. Whatever ends the cursor
//! there, the next one opens at the leader.

use tokio::time::{Duration, Instant};
use waymark_proto::v1 as wire;

use super::Driver;
use crate::consumer::state::ReadingRun;

/// How long a partition stays with its leader after a follower has failed it.
const PAUSE: Duration = Duration::from_secs(30);

/// The state of a partition for which a leader has named a follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FollowerRoute {
    /// The next cursor opens at this node.
    Named(i32),
    /// The latest cursor has opened at the follower.
    InUse,
    /// The leader's advice is ignored until then.
    Paused(Instant),
}

impl Driver {
    /// Follows the leader's advice, unless a follower has failed lately or this one is stopping.
    pub(super) fn move_to_follower(&mut self, run: ReadingRun, follower: i32) {
        let route = self.followers.get(&run);
        let is_paused = matches!(route, Some(FollowerRoute::Paused(end)) if Instant::now() < *end);
        if is_paused || self.nodes.get(&follower).is_some_and(|node| node.draining) {
            return;
        }
        self.followers.insert(run, FollowerRoute::Named(follower));
        self.close_cursor(run);
    }

    /// Returns the follower at which a partition's next cursor opens, or `None` for the leader.
    pub(super) fn take_follower(&mut self, run: ReadingRun, now: Instant) -> Option<i32> {
        match self.followers.get(&run).copied()? {
            FollowerRoute::Named(node) if self.opened(node) => {
                self.followers.insert(run, FollowerRoute::InUse);
                Some(node)
            }
            FollowerRoute::Named(_) | FollowerRoute::InUse => {
                self.followers.insert(run, FollowerRoute::Paused(now + PAUSE));
                // The follower may be a node that this client does not know yet.
                self.refresh_wanted = true;
                None
            }
            FollowerRoute::Paused(_) => None,
        }
    }

    /// Closes the cursors that a stopping node serves as a follower. No election would end them.
    pub(super) fn leave_follower(&mut self, node: i32) {
        let served = self.cursors.iter().filter(|(run, cursor)| {
            cursor.node == node && self.followers.get(run) == Some(&FollowerRoute::InUse)
        });
        for run in served.map(|(run, _)| *run).collect::<Vec<_>>() {
            self.close_cursor(run);
        }
    }

    fn close_cursor(&mut self, run: ReadingRun) {
        if let Some(cursor) = self.cursors.get(&run)
            && let Some(node) = self.nodes.get(&cursor.node)
        {
            let remove = vec![cursor.id];
            node.stream.control(wire::FetchControl { remove, ..wire::FetchControl::default() });
        }
        self.forget(run);
    }
}
