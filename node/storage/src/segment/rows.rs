//! A replica's rows in the tables. They are loaded from its checkpoint, and reloaded when the
//! tables are recreated, because an engine that hit a full disk may never work again. Never trusts
//! rows that were read while the tables were being recreated.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use waymark_node_state::Row;

use super::replica::ReplicaStore;
use crate::shard_store::StoreError;
use crate::tables::{Rows, TableError};

/// The second attempt runs after the tables have been recreated.
const ATTEMPTS: usize = 2;

impl ReplicaStore {
    /// Replaces all rows of the replica.
    pub(super) fn refill(&self, rows: &Rows) -> Result<(), StoreError> {
        self.in_new_tables(|| self.fill(rows))
    }

    /// Applies `changes` on top of the checkpoint's rows and returns all rows. The engine may wait
    /// for the disk, and on the runtime that would delay heartbeats until they cause elections.
    pub(super) async fn changed_rows(
        self: &Arc<Self>,
        changes: Vec<Row>,
    ) -> Result<Rows, StoreError> {
        let (turn, replica) =
            (Arc::clone(&self.changing_rows).lock_owned().await, Arc::clone(self));
        let change = move || {
            let _turn = turn;
            replica.change_rows(&changes)
        };
        self.context.tables.compute().run(change).await
    }

    /// Waits for the change of a cancelled checkpoint, which must not follow a `refill`.
    pub(super) async fn until_rows_are_changed(&self) {
        drop(self.changing_rows.lock().await);
    }

    fn change_rows(&self, changes: &[Row]) -> Result<Rows, StoreError> {
        self.in_new_tables(|| {
            let tables = &self.context.tables;
            let generation = tables.generation();
            let whole = self.filled.load(Ordering::SeqCst) == generation;
            if !whole {
                self.fill(&self.checkpoint_rows())?;
            }
            tables.write(self.key, changes)?;
            let rows = tables.scan(self.key, &[])?;
            // If another replica recreated the tables meanwhile, the scan may be incomplete.
            let same = tables.generation() == generation;
            if same { Ok(rows) } else { Err(TableError("the tables were recreated".to_owned())) }
        })
    }

    fn fill(&self, rows: &Rows) -> Result<(), TableError> {
        let tables = &self.context.tables;
        let generation = tables.generation();
        tables.clear_shard(self.key)?;
        let row = |(key, value): &(Vec<u8>, Vec<u8>)| Row {
            key: key.clone(),
            value: Some(value.clone()),
        };
        let rows: Vec<Row> = rows.iter().map(row).collect();
        tables.write(self.key, &rows)?;
        self.filled.store(generation, Ordering::SeqCst);
        Ok(())
    }

    fn in_new_tables<T>(&self, work: impl Fn() -> Result<T, TableError>) -> Result<T, StoreError> {
        let tables = &self.context.tables;
        let mut attempt = 1;
        loop {
            let generation = tables.generation();
            match work() {
                Ok(done) => return Ok(done),
                Err(error) if attempt == ATTEMPTS => return Err(refused(error)),
                Err(error) => {
                    tracing::warn!(%error, "the tables cannot be used, rebuilding them");
                    tables.renew(generation).map_err(refused)?;
                }
            }
            attempt += 1;
        }
    }
}

pub(super) fn refused(error: TableError) -> StoreError {
    StoreError::Io { path: "tables".to_owned(), source: std::io::Error::other(error) }
}
