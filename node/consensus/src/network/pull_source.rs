//! Serving side of a pull: reads the byte ranges of segment files that a follower lacks, under the
//! node's rate limit, and pins the files meanwhile (S7, S9). Never decides what is missing.

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::mpsc;
use tonic::Status;
use waymark_node_storage::shard_store::MissingRange;
use waymark_proto::peer;

use super::link::Shared;
use super::raft_rpc::SegmentFiles;
use super::throttle::PullPace;
use super::wire;

/// Bytes in one message: small enough that appends and pulls share a connection fairly.
pub(super) const PULL_CHUNK: usize = 256 << 10;
/// Chunks read ahead of the connection.
pub(super) const PULL_AHEAD: usize = 4;
/// Maximum ranges per request. A follower that lacks more sends further requests.
pub(super) const MOST_RANGES: usize = 4096;

type Chunks = mpsc::Sender<Result<peer::PullChunk, Status>>;

/// Splits a manifest into messages, preceded by a header with its length.
pub(super) fn manifest_parts(
    head: peer::ManifestHead,
    mut manifest: Bytes,
) -> Vec<peer::ManifestPart> {
    let head = peer::ManifestHead { length: manifest.len() as u64, ..head };
    let mut parts = vec![peer::ManifestPart { head: Some(head), data: Bytes::new() }];
    while !manifest.is_empty() {
        let data = manifest.split_to(manifest.len().min(PULL_CHUNK));
        parts.push(peer::ManifestPart { head: None, data });
    }
    parts
}

/// Decodes the ranges of a request.
pub(super) fn ranges(request: &peer::PullRequest) -> Result<Vec<MissingRange>, Status> {
    if request.ranges.len() > MOST_RANGES {
        return Err(Status::invalid_argument("too many ranges"));
    }
    let ranges: Result<Vec<_>, _> = request.ranges.iter().map(wire::range_from).collect();
    ranges.map_err(|error| Status::invalid_argument(error.to_string()))
}

/// Sends all ranges in their order; a range whose file ends early is sent as far as it goes.
pub(super) async fn send(
    files: Arc<dyn SegmentFiles>,
    ranges: Vec<MissingRange>,
    pace: PullPace,
    shared: Arc<Shared>,
    chunks: Chunks,
) {
    let _held = files.hold();
    for (number, range) in (0..).zip(ranges) {
        match send_range(files.as_ref(), number, range, &pace, &shared, &chunks).await {
            Ok(()) => {}
            Err(Some(status)) => {
                let _gone = chunks.send(Err(status)).await;
                return;
            }
            Err(None) => return,
        }
    }
}

/// Sends one range. Returns `Err(None)` if the receiver is gone.
async fn send_range(
    files: &dyn SegmentFiles,
    number: u32,
    mut rest: MissingRange,
    pace: &PullPace,
    shared: &Shared,
    chunks: &Chunks,
) -> Result<(), Option<Status>> {
    while rest.from_byte < rest.to_byte {
        let left = usize::try_from(rest.to_byte - rest.from_byte).unwrap_or(usize::MAX);
        let most = left.min(PULL_CHUNK);
        pace.take(most).await;
        let read = files.read(&rest, most).await;
        let mut data = read.map_err(|error| Some(Status::not_found(error.to_string())))?;
        data.truncate(most);
        if data.is_empty() {
            return Ok(());
        }
        let from_byte = rest.from_byte;
        rest.from_byte += data.len() as u64;
        shared.pulls.given.add(data.len() as u64);
        let chunk = peer::PullChunk { range: number, from_byte, data };
        chunks.send(Ok(chunk)).await.map_err(|_| None)?;
    }
    Ok(())
}
