//! A table engine that waits for the disk: the runtime goes on meanwhile, and the write of a
//! cancelled checkpoint never reaches the rows of the replica's next instance.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, Notify};
use tokio::time::timeout;
use waymark_node_base::compute::Compute;
use waymark_node_state::Row;
use waymark_node_storage::shard_store::Store;
use waymark_node_storage::tables::{MemoryTables, Rows, TableEngine, TableError};
use waymark_proto::ids::ReplicaKey;
use waymark_sim_disk::SimDisk;
use waymark_sim_disk::store_model::{KEY, Logs, options};

/// An engine whose writes of rows block while `gate` is locked.
#[derive(Debug, Default)]
struct Slow {
    rows: MemoryTables,
    gate: Mutex<()>,
    has_begun: Notify,
    has_ended: Notify,
}

impl TableEngine for Slow {
    fn compute(&self) -> Compute {
        Compute::Threads
    }

    fn generation(&self) -> u64 {
        self.rows.generation()
    }

    fn renew(&self, generation: u64) -> Result<(), TableError> {
        self.rows.renew(generation)
    }

    fn clear(&self) -> Result<(), TableError> {
        self.rows.clear()
    }

    fn clear_shard(&self, key: ReplicaKey) -> Result<(), TableError> {
        self.rows.clear_shard(key)
    }

    fn write(&self, key: ReplicaKey, rows: &[Row]) -> Result<(), TableError> {
        if rows.is_empty() {
            return Ok(());
        }
        self.has_begun.notify_one();
        // This panics on the runtime.
        drop(self.gate.blocking_lock());
        self.rows.write(key, rows).inspect(|()| self.has_ended.notify_one())
    }

    fn scan(&self, key: ReplicaKey, prefix: &[u8]) -> Result<Rows, TableError> {
        self.rows.scan(key, prefix)
    }
}

/// Cancels a first checkpoint in its write, and opens the replica again. The write goes on once the
/// replica is open, or after `patience`. Returns the rows that the new instance has.
async fn rows_after_a_cancelled_checkpoint(patience: Duration) -> Rows {
    let tables = Arc::new(Slow::default());
    let store = Store::open(Arc::new(SimDisk::new(1)), Arc::clone(&tables) as _, options());
    let store = store.await.unwrap();
    let (shard, mut logs) = (store.open_shard(KEY, None).await.unwrap(), Logs::default());
    shard.append(logs.0[0].append(7, 300));
    let gate = tables.gate.lock().await;
    tokio::select! {
        _ = shard.write_checkpoint(logs.cut(1)) => unreachable!("the gate is locked"),
        () = tables.has_begun.notified() => drop(shard),
    }
    let opened = timeout(patience, store.open_shard(KEY, None)).await;
    drop(gate);
    tables.has_ended.notified().await;
    if opened.is_err() {
        store.open_shard(KEY, None).await.unwrap();
    }
    tables.scan(KEY, &[]).unwrap()
}

#[tokio::test]
async fn a_new_instance_has_no_rows_of_a_cancelled_checkpoint() {
    assert_eq!(rows_after_a_cancelled_checkpoint(Duration::from_millis(50)).await, []);
}
