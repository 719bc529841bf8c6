//! Tells a call that the node which it waits for is down or isolated. An isolated node may still
//! accept calls, and keep them waiting for a quorum that it does not have.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use waymark_node_broker::admin::SharedAdmin;

/// Interval between liveness checks of a node with a request in flight.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// One check for each address, however many long polls wait there.
#[derive(Debug, Default)]
pub(super) struct SilenceWatch(Mutex<BTreeMap<String, Weak<AddressWatch>>>);

#[derive(Debug)]
struct AddressWatch {
    silent: CancellationToken,
    _checking: AbortOnDropHandle<()>,
}

async fn is_silent_next_time(admin: &SharedAdmin, address: &str) -> bool {
    sleep(POLL_INTERVAL).await;
    !admin.may_be_alive_at(address)
}

impl SilenceWatch {
    /// Resolves once liveness tracking gives up the node at `address`.
    pub(super) async fn until_silent(&self, admin: &SharedAdmin, address: &str) {
        // Most calls end before this.
        if !is_silent_next_time(admin, address).await {
            self.watch(admin, address).silent.cancelled().await;
        }
    }

    fn watch(&self, admin: &SharedAdmin, address: &str) -> Arc<AddressWatch> {
        let mut all = self.0.lock();
        let running = all.get(address).and_then(Weak::upgrade);
        if let Some(watch) = running.filter(|watch| !watch.silent.is_cancelled()) {
            return watch;
        }
        all.retain(|_, watch| watch.strong_count() > 0);
        let silent = CancellationToken::new();
        let (admin, checked, notice) = (Arc::clone(admin), address.to_owned(), silent.clone());
        let checking = tokio::spawn(async move {
            while !is_silent_next_time(&admin, &checked).await {}
            notice.cancel();
        });
        let watch = Arc::new(AddressWatch { silent, _checking: AbortOnDropHandle::new(checking) });
        all.insert(address.to_owned(), Arc::downgrade(&watch));
        watch
    }
}
