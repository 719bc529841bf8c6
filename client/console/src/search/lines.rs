//! Sends an answer piece by piece, as fast as the browser takes it.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// A browser that takes no line for so long loses its stream.
const SEND_TIME: Duration = Duration::from_secs(15);

/// The lines of an answer.
#[derive(Debug)]
pub(crate) struct Lines(pub(crate) mpsc::Sender<io::Result<Bytes>>);

impl Lines {
    /// Returns `None` once the browser no longer listens.
    pub(super) async fn send_bytes(&self, bytes: Bytes) -> Option<()> {
        timeout(SEND_TIME, self.0.send(Ok(bytes))).await.ok()?.ok()
    }

    pub(super) async fn send(&self, line: Value) -> Option<()> {
        self.send_bytes(format!("{line}\n").into()).await
    }

    pub(super) async fn problem(&self, partition: i32, message: &str) -> Option<()> {
        self.send(json!({ "problem": { "partition": partition, "message": message } })).await
    }

    /// Reserves the room for an error, which ends the connection without the end of the answer. So
    /// that can be sent even to a browser that has stopped reading.
    pub(super) fn reserve_error(&self) -> Option<mpsc::Permit<'_, io::Result<Bytes>>> {
        self.0.try_reserve().ok()
    }
}
