//! Checks in every step that each object is whole which the newest state or a running backup names
//! (S36). Verifies a bundle when it first appears, and from then on that nothing changes its
//! objects. A lagging replica may name what is swept. Never modifies a node.

use std::collections::{BTreeMap, BTreeSet};

use waymark_node_consensus::Shard;
use waymark_node_state::tiering::{Bundle, RemoteLog, UploadId};
use waymark_node_storage::bucket::names::PartitionFolder;
use waymark_node_storage::bundles::ChunkList;
use waymark_proto::ids::{ClusterId, ShardId};

use crate::replica_snapshot::ReplicaSnapshot;
use crate::sim_bucket::SimBucket;
use crate::sim_cluster::SimCluster;

/// The bundles of a partition at its highest revision so far.
#[derive(Debug, Default)]
struct NamedObjects {
    revision: u64,
    /// The names of each bundle's objects, by the upload of its list.
    bundles: BTreeMap<UploadId, BTreeSet<String>>,
}

/// All that is named so far.
#[derive(Debug, Default)]
pub(crate) struct BucketChecker {
    /// The highest index at which each shard was read.
    read_at: BTreeMap<ShardId, u64>,
    partitions: BTreeMap<PartitionFolder, NamedObjects>,
    of_backup: BTreeSet<String>,
}

/// Returns the names of a bundle's objects, or what is wrong with one.
fn verify(
    bucket: &SimBucket,
    folder: PartitionFolder,
    bundle: &Bundle,
) -> Result<BTreeSet<String>, String> {
    let named = |name: &str, what: &str| format!("a new bundle names {name}, but {what}");
    let object = |name: &str| bucket.object(name).ok_or_else(|| named(name, "it is missing"));
    let name = folder.object(ChunkList::object_of(bundle));
    let list = ChunkList::decode(object(&name)?, bundle).map_err(|why| named(&name, why))?;
    for chunk in &list.chunks {
        let name = folder.object(chunk.object());
        let (part, from) = (object(&name)?, chunk.position as usize);
        let bytes = part.get(from..from + chunk.bytes as usize);
        if bytes.map(crc32c::crc32c) != Some(chunk.checksum) {
            return Err(named(&name, "it has other bytes"));
        }
    }
    Ok(list.objects(bundle).into_iter().map(|object| folder.object(object)).collect())
}

impl NamedObjects {
    fn follow(
        &mut self,
        bucket: &SimBucket,
        folder: PartitionFolder,
        remote: &RemoteLog,
    ) -> Result<(), String> {
        if remote.revision <= self.revision {
            return Ok(());
        }
        self.revision = remote.revision;
        let mut known = std::mem::take(&mut self.bundles);
        for bundle in remote.bundles() {
            let names = known.remove(&bundle.upload);
            let names = names.map_or_else(|| verify(bucket, folder, bundle), Ok)?;
            self.bundles.insert(bundle.upload, names);
        }
        Ok(())
    }
}

impl BucketChecker {
    /// Checks one step, in which requests have replaced or deleted the objects `changed`.
    pub(crate) fn check(
        &mut self,
        cluster: &SimCluster,
        snapshots: &[ReplicaSnapshot],
        changed: &[String],
    ) -> Result<(), String> {
        let Some(bucket) = cluster.bucket() else { return Ok(()) };
        let catalog = cluster.catalog();
        let Some(id) = catalog.cluster() else { return Ok(()) };
        // A topic's objects may go before its shards have closed its partitions.
        self.partitions.retain(|folder, _| catalog.topic(folder.at.topic).is_some());
        for snapshot in snapshots {
            let applied = snapshot.raft_status.applied.map_or(0, |entry| entry.index);
            let read_at = self.read_at.entry(snapshot.shard).or_default();
            if applied > *read_at || !changed.is_empty() {
                *read_at = applied.max(*read_at);
                let node = cluster.running(snapshot.node);
                let Some(shard) = node.and_then(|node| node.shard(snapshot.shard)) else {
                    continue;
                };
                self.read(cluster, bucket, id, &shard)?;
            }
        }
        let lost = changed.iter().find(|name| self.of_backup.contains(*name) || self.names(name));
        lost.map_or(Ok(()), |name| Err(format!("{name} is named, and was changed or deleted")))
    }

    fn read(
        &mut self,
        cluster: &SimCluster,
        bucket: &SimBucket,
        id: ClusterId,
        shard: &Shard,
    ) -> Result<(), String> {
        let catalog = cluster.catalog();
        shard.read(|state| {
            let known = state.partitions().filter(|(at, _)| catalog.topic(at.topic).is_some());
            let mut tiered = known.filter_map(|(at, view)| Some((at, view.remote?)));
            tiered.try_for_each(|(at, remote)| {
                let folder = PartitionFolder { cluster: id, at };
                self.partitions.entry(folder).or_default().follow(bucket, folder, remote)
            })
        })
    }

    fn all_names(&self) -> impl Iterator<Item = &BTreeSet<String>> {
        self.partitions.values().flat_map(|named| named.bundles.values())
    }

    fn names(&self, name: &str) -> bool {
        self.all_names().any(|names| names.contains(name))
    }

    /// Keeps naming what is named now, as the checkpoints of a backup do.
    pub(crate) fn begin_backup(&mut self) {
        self.of_backup = self.all_names().flatten().cloned().collect();
    }

    pub(crate) fn end_backup(&mut self) {
        self.of_backup.clear();
    }

    /// Returns the objects of partitions whose uploads have no object that is named.
    pub(crate) fn orphans(&self, bucket: &SimBucket) -> Vec<String> {
        let upload_of = |name: &str| name.rsplit_once('/').map(|(upload, _)| upload.to_owned());
        let named: BTreeSet<_> = self.all_names().flatten().map(|name| upload_of(name)).collect();
        let objects = bucket.objects().into_keys().filter(|name| name.contains("/topics/"));
        objects.filter(|name| !named.contains(&upload_of(name))).collect()
    }
}
