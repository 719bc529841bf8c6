//! `waymark cluster backup`: its arguments and its output. `storage` decides which bytes to copy.

use std::path::{Path, PathBuf};

use indicatif::HumanBytes;
use serde_json::{Value, json};
use waymark_client::cli::{EXIT_CODES, Failure, HostCommand};
use waymark_client::{Clock as _, ErrorCode, SystemClock};
use waymark_node::config::Size;
use waymark_node::storage::backup::{Backup, BackupError, ShardSource as _};
use waymark_node::storage::real_disk::RealDisk;

use super::source::LiveCluster;
use super::{dropped_topics, open_to_read, progress_bar, time_text, unopened, unusable};

/// Copy all records, topics, groups, users and ACLs of a running cluster into a directory
///
/// The backup has everything that was acknowledged before it began. It replaces the directory's
/// previous backup, and copies only what that lacks. Deleted topics leave the directory, and the
/// command names them. If it is interrupted, the previous backup stays whole, and the same command
/// continues. It needs the right cluster-action on the cluster.
#[derive(Debug, clap::Args)]
#[command(after_help = EXIT_CODES)]
pub(super) struct BackupArguments {
    /// A new or empty directory, or one with a backup of this cluster
    directory: PathBuf,
    /// Only show how many bytes would be copied, and which topics would leave the backup
    #[arg(long)]
    dry_run: bool,
    /// Copy at most this much per second, for example 64MiB; no limit by default
    #[arg(long, value_name = "SIZE")]
    rate: Option<Size>,
}

pub(super) async fn run(
    arguments: &BackupArguments,
    host: &HostCommand,
) -> Result<(Value, String), Failure> {
    let BackupArguments { directory, dry_run, rate } = arguments;
    let failed = |error| failure(directory, &error);
    let existing = open_to_read(directory)?;
    let live = LiveCluster::new(host.connect().await?.admin(), rate.map(|rate| rate.0));
    let time_ms = SystemClock.now_ms();
    let (cluster, shards) = live.open_all().await.map_err(failed)?;
    let mut total = shards.iter().map(|shard| shard.manifest().bytes()).sum();
    let mut new = total;
    let mut dropped = Vec::new();
    // Before the directory gets a lock file, because it may be somebody else's.
    if let Some(disk) = existing {
        let previous = Backup::previous(&disk, cluster).await.map_err(failed)?;
        new = previous.missing_bytes(&disk, &shards).await.map_err(failed)?;
        if let Some(catalog) = shards.first() {
            dropped = dropped_topics::find(&previous, catalog.manifest()).map_err(failed)?;
        }
    }
    let text = if *dry_run {
        format!("A backup would copy {} of {}.", HumanBytes(new), HumanBytes(total))
    } else {
        let disk = RealDisk::open(directory).map_err(|error| unopened(directory, &error))?;
        let previous = Backup::previous(&disk, cluster).await.map_err(failed)?;
        let missing = previous.missing_bytes(&disk, &shards).await.map_err(failed)?;
        let bar = progress_bar("copying", missing);
        let updated = previous.update(&disk, shards, time_ms, &|bytes| bar.inc(bytes)).await;
        (total, new) = (updated.map_err(failed)?.bytes(), bar.position());
        let (time, new, total) = (time_text(time_ms), HumanBytes(new), HumanBytes(total));
        format!("Backed up cluster {cluster} as of {time}: copied {new} of {total}.")
    };
    let json = json!({
        "cluster_id": cluster.to_string(),
        "time_ms": time_ms,
        "bytes": total,
        "new_bytes": new,
        "dropped_topics": dropped,
        "dry_run": dry_run,
    });
    let mut lines = vec![text];
    lines.extend(dropped.iter().map(|topic| dropped_topics::sentence(topic, *dry_run)));
    Ok((json, lines.join("\n")))
}

/// Gives an error of the cluster the exit code and the advice of every client command.
fn failure(directory: &Path, error: &BackupError) -> Failure {
    let of_cluster: Option<&waymark_client::Error> = match error {
        BackupError::Source(cause) => cause.get_ref().and_then(|cause| cause.downcast_ref()),
        _ => None,
    };
    if of_cluster.is_some_and(|error| error.is(ErrorCode::Unsupported)) {
        print_note!("note: a node runs a version without backups: upgrade all nodes first");
    }
    of_cluster.map_or_else(|| unusable(directory, error), Failure::from)
}
