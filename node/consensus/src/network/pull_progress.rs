//! Tells a leader how far its follower's pull has come.

use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::time::sleep;
use tonic::Status;
use waymark_proto::peer;
use waymark_proto::peer::install_progress::Kind;

use super::pull::Progress;
use super::wire;

/// Interval between a pull's progress reports.
const PROGRESS_PAUSE: Duration = Duration::from_millis(250);

/// Streams a pull's progress updates, then its outcome.
pub(super) async fn send_progress(
    mut progress: watch::Receiver<Progress>,
    answers: mpsc::Sender<Result<peer::InstallProgress, Status>>,
) {
    loop {
        let now = progress.borrow_and_update().clone();
        let (kind, last) = match now {
            Progress::Pulling(bytes) => (Kind::Pulled(bytes), false),
            Progress::Done(Ok(vote)) => (Kind::Vote(wire::vote_to(vote)), true),
            Progress::Done(Err(reason)) => (Kind::Failed(reason.to_string()), true),
        };
        let sent = answers.send(Ok(peer::InstallProgress { kind: Some(kind) })).await;
        if last || sent.is_err() {
            return;
        }
        let changed = tokio::select! {
            changed = progress.changed() => changed,
            () = answers.closed() => return,
        };
        if changed.is_err() {
            return;
        }
        // The outcome must not wait for the pause.
        let done = progress.wait_for(|now| matches!(now, Progress::Done(_)));
        tokio::select! {
            _ = done => {}
            () = sleep(PROGRESS_PAUSE) => {}
        }
    }
}
