//! openraft's state machine over a replica's applied state. At startup it reports the checkpoint to
//! openraft as applied, and nothing above it (S5).

use std::io;
use std::sync::Arc;

use futures::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::storage::{EntryResponder, RaftStateMachine};
use tokio_util::sync::DropGuard;

use super::apply_shutdown::ApplyShutdown;
use super::log::RaftLog;
use super::replica_state::ReplicaState;
pub use super::replica_state::{StateMachineParts, Unreadable};
use super::snapshot::{Builder, SnapshotMeta, snapshot_of};
use super::types::{C, LogId, Manifest, Membership, Snapshot, to_raft_log_id};

/// A running replica's handle.
pub type Raft = openraft::Raft<C, StateMachine>;

/// The state machine that openraft drives.
#[derive(Debug, Clone)]
pub struct StateMachine {
    pub(crate) applied: Arc<ReplicaState>,
    log: RaftLog,
    /// Completes [`ApplyShutdown::ended`] when openraft drops the state machine.
    held: Arc<DropGuard>,
}

impl StateMachine {
    /// Restores the state machine from its checkpoint (S5). It reads its commands from `log`.
    ///
    /// # Errors
    /// When this version cannot decode the checkpoint's rows.
    pub async fn open(parts: StateMachineParts, log: RaftLog) -> Result<Self, Unreadable> {
        let applied = Arc::new(ReplicaState::open(parts, log.shutdown.clone()).await?);
        let held = applied.shutdown.guard();
        Ok(Self { applied, log, held })
    }

    fn builder(&self) -> Builder {
        Builder { applied: Arc::clone(&self.applied), held: Arc::clone(&self.held) }
    }

    /// Returns the shutdown handle.
    #[must_use]
    pub fn shutdown(&self) -> ApplyShutdown {
        self.applied.shutdown.clone()
    }
}

impl RaftStateMachine<C> for StateMachine {
    type SnapshotData = Manifest;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Membership)> {
        let live = self.applied.read();
        Ok((live.applied.map(to_raft_log_id), live.membership.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = Result<EntryResponder<C>, io::Error>> + Unpin + OptionalSend,
    {
        let all = async {
            let entries: Vec<_> = entries.collect().await;
            let last = entries.iter().flatten().next_back().map(|(entry, _)| entry.log_id.index);
            let mut reader = self.log.reader_until(last.map_or(0, |index| index + 1));
            for item in entries {
                let (entry, responder) = item?;
                let entry = reader.with_command(entry).await?;
                self.applied.store.make_room().await;
                let reply = self.applied.load_and_apply(&entry).await?;
                if let Some(responder) = responder {
                    responder.send(reply);
                }
            }
            Ok(())
        };
        tokio::select! {
            biased;
            aborted = self.applied.shutdown.aborted() => Err(aborted),
            done = all => done,
        }
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        let something = self.applied.read().applied.is_some();
        (force || something).then(|| self.builder())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.builder()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        manifest: Manifest,
    ) -> io::Result<()> {
        let upto = meta.last_log_id.map(|id| id.index);
        tracing::info!(shard = %self.applied.shard, upto, "installing a snapshot");
        self.applied.install(manifest).await.map_err(io::Error::other)
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        self.applied.store.checkpoint().map(|checkpoint| snapshot_of(&checkpoint)).transpose()
    }
}
