//! Keeps the routine stop of a replica from looking like a failure in the log. A replica that stops
//! aborts its reads and its applying of entries, and openraft logs each abort as a storage error.

use std::fmt;

use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;
use waymark_node_consensus::raft::apply_shutdown::ABORT_REASON;

/// Drops openraft's errors about work that this node has aborted on purpose.
#[derive(Debug)]
pub(super) struct WithoutAborts;

impl<S: Subscriber> Layer<S> for WithoutAborts {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let origin = event.metadata();
        let mut is_abort = false;
        if *origin.level() == Level::ERROR && origin.target().starts_with("openraft") {
            event.record(&mut |_: &Field, value: &dyn fmt::Debug| {
                is_abort |= format!("{value:?}").contains(ABORT_REASON);
            });
        }
        !is_abort
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[test]
    fn only_the_errors_of_openraft_about_aborted_work_are_dropped() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines = tracing_subscriber::fmt::layer().with_writer(file.reopen().unwrap());
        let subscriber = tracing_subscriber::registry().with(WithoutAborts).with(lines);
        tracing::subscriber::with_default(subscriber, || {
            tracing::error!(target: "openraft::core::sm::worker", error = %ABORT_REASON, "dropped");
            tracing::error!(target: "openraft::core::raft_core", "dropped: {ABORT_REASON}");
            tracing::error!(target: "openraft::core::raft_core", "kept: the disk is full");
            tracing::error!(target: "waymark_node_broker", "kept: {ABORT_REASON}");
        });
        let log = fs::read_to_string(file.path()).unwrap();
        assert_eq!([log.matches("kept").count(), log.lines().count()], [2, 2], "{log}");
    }
}
