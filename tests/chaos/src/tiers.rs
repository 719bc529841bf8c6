//! Tiers some topics of a chaos run, and checks that their records have really left the disks. The
//! judges of the run see to it that readers notice nothing.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use waymark_client_core::{Client, ClientConfig};

use super::cluster::ChaosCluster;
use super::operations::insist;

/// A segment stays long enough for its bits to flip and be repaired. Small bundles have many ends,
/// and frequent sweeps meet uploads.
const SETTINGS: &str = r#"local_retention = "10 s"
chunk_bytes = "16 KiB"
bundle_chunks = 32
claim_interval = "1 s"
sweep_interval = "5 s"
[broker]
retention_interval = "1 s"
"#;

fn bucket_in(run: &Path) -> PathBuf {
    run.join("bucket")
}

/// Creates the bucket in the folder of a run, and returns the sections that name it.
pub(super) fn create_bucket(run: &Path) -> io::Result<String> {
    fs::create_dir(bucket_in(run))?;
    let url = format!("file://{}", bucket_in(run).display()).replace('%', "%25");
    Ok(format!("[bucket]\nurl = {url:?}\n{SETTINGS}"))
}

/// Takes the bucket's folder away, as when a share is unmounted, or puts it back.
pub(super) fn set_mounted(cluster: &ChaosCluster, is_mounted: bool) -> io::Result<()> {
    let (bucket, away) = (bucket_in(&cluster.folder), cluster.folder.join("unmounted"));
    if is_mounted { fs::rename(away, bucket) } else { fs::rename(bucket, away) }
}

pub(super) async fn enable(cluster: &ChaosCluster, topics: &[&str]) -> io::Result<()> {
    for topic in topics {
        // A segment that keeps growing is never old enough to leave.
        let settings = "--set remote.storage.enable=true --set segment.ms=10000";
        insist(cluster, &format!("topic alter {topic} {settings}")).await?;
    }
    Ok(())
}

/// Returns a line about the bytes in the bucket. Fails if a topic has none there.
pub(super) async fn check_offloaded(cluster: &ChaosCluster, topics: &[&str]) -> io::Result<String> {
    let client = Client::connect(ClientConfig::new(cluster.bootstrap())).await;
    let admin = client.map_err(io::Error::other)?.admin();
    let mut shares = Vec::new();
    for topic in topics {
        let tiers = admin.describe_tiers(topic).await.map_err(io::Error::other)?;
        let offloaded: i64 = tiers.iter().map(|partition| partition.offloaded_bytes).sum();
        let local: i64 = tiers.iter().map(|partition| partition.local_bytes).sum();
        if offloaded == 0 {
            return Err(io::Error::other(format!("no record of {topic} has moved to the bucket")));
        }
        shares.push(format!("{offloaded} of {} bytes of {topic}", offloaded + local));
    }
    Ok(format!("in the bucket: {}", shares.join(", ")))
}
