//! Opens a replica's files, retrying on I/O errors: they may be transient, and stopping the node
//! would stop all its other replicas too. Damage is not retried. Never builds anything.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_node_storage::raft_record::LogId;
use waymark_node_storage::shard_store::{ShardStore, Store, StoreError};
use waymark_proto::ids::ReplicaKey;

/// A disk that fails for this long needs an operator.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(100);
const PAUSE_MOST: Duration = Duration::from_secs(2);

/// Opens a replica's store, retrying on I/O errors. Its log is `purged` up to that entry.
pub(crate) async fn open_store(
    store: &Store,
    key: ReplicaKey,
    purged: Option<LogId>,
) -> Result<ShardStore, StoreError> {
    let until = Instant::now() + PATIENCE;
    let mut pause = PAUSE;
    loop {
        let error = match store.open_shard(key, purged).await {
            Err(error @ StoreError::Io { .. }) => error,
            done => return done,
        };
        // After a failed sync, nothing can be opened until a restart (S4).
        if store.sync_failed() || Instant::now() + pause > until {
            return Err(error);
        }
        tracing::warn!(shard = %key.shard, %error, "a replica cannot be opened, trying again");
        sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MOST);
    }
}
