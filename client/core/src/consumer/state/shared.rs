//! The one lock around the state, and the notifications by which its users wake one another.

use std::sync::Arc;

use super::ConsumerState;

/// The consumer's state and its notifications.
#[derive(Debug)]
pub(in crate::consumer) struct SharedState {
    state: parking_lot::Mutex<ConsumerState>,
    /// Notified by the driver when there is a record or an error to hand out.
    pub(in crate::consumer) data: tokio::sync::Notify,
    /// Notified by the application when the driver has work.
    pub(in crate::consumer) changed: tokio::sync::Notify,
    /// Notified by a poll that membership waits for, see [`ConsumerState::notify_on_poll`].
    pub(in crate::consumer) returned: tokio::sync::Notify,
}

impl SharedState {
    pub(in crate::consumer) fn new(check_crcs: bool) -> Arc<Self> {
        Arc::new(Self {
            state: parking_lot::Mutex::new(ConsumerState::new(check_crcs)),
            data: tokio::sync::Notify::new(),
            changed: tokio::sync::Notify::new(),
            returned: tokio::sync::Notify::new(),
        })
    }

    pub(in crate::consumer) fn lock(&self) -> parking_lot::MutexGuard<'_, ConsumerState> {
        self.state.lock()
    }
}
