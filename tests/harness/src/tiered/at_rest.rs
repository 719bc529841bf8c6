//! Checks what tiering leaves behind once faults and load have ended: no backlog, no offloaded
//! segment on a disk, no orphan in the bucket, and few rows.

use std::time::Duration;

use waymark_node_consensus::{Consensus, Shard};

use super::{MOST_LOCAL_BYTES, PARTITIONS, TOPIC};
use crate::sim_cluster::SimCluster;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;

/// Longer than a sweep, a checkpoint and the retries of an upload take together.
const TIDY_WITHIN: Duration = Duration::from_secs(30);
/// Bounds the wait for offloaded segments, of which each has [`TIDY_WITHIN`] to go.
const ALL_SEGMENTS_GONE_WITHIN: Duration = Duration::from_secs(600);
/// Each check reads the names of all objects.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

fn nodes(sim: &SimRun) -> impl Iterator<Item = Consensus> {
    sim.hosts.nodes().filter_map(|node| sim.cluster.running(node))
}

/// Describes a segment that a replica has, though it is offloaded.
pub(crate) fn offloaded_segment(shard: &Shard) -> Option<String> {
    shard.read(|state| {
        state.partitions().find_map(|(at, view)| {
            let first = shard.store().segments(at).into_iter().next()?;
            let (replica, base) = (shard.replica(), first.base_offset);
            view.remote?.holding(first.next_offset - 1).map(|_| {
                format!("replica {replica} keeps the offloaded segment {base} of partition {at}")
            })
        })
    })
}

/// Describes a partition of the topic with the reference that keeps more than its local retention.
fn backlog(sim: &SimRun) -> Option<String> {
    let partitions = (0..PARTITIONS).filter_map(|number| sim.cluster.partition_of(TOPIC, number));
    let replicas: Vec<Shard> = nodes(sim).flat_map(|node| node.shards()).collect();
    partitions.into_iter().find_map(|at| {
        replicas.iter().find_map(|shard| {
            let local_start = shard.read(|state| Some(state.partition(at)?.local_start))?;
            let segments = shard.segments(at).into_iter();
            let local = segments.filter(|segment| segment.next_offset > local_start);
            let bytes: u64 = local.skip(1).map(|segment| segment.bytes).sum();
            (bytes >= MOST_LOCAL_BYTES).then(|| format!("partition {at} does not offload"))
        })
    })
}

/// Describes two bundles of that topic which one could hold. It has no limit of retention, and is
/// not compacted, so only an object that reads wrongly ends a bundle early.
fn needless_row(cluster: &SimCluster, most_chunks: u32) -> Option<String> {
    let mut partitions = (0..PARTITIONS).filter_map(|number| cluster.partition_of(TOPIC, number));
    partitions.find_map(|at| {
        cluster.at_leader(at, |view| {
            let bundles = view.remote?.bundles();
            let pairs = bundles.iter().zip(bundles.iter().skip(1));
            let mut small =
                pairs.filter(|(one, next)| 2 * (one.chunks + next.chunks) <= most_chunks);
            let (one, _) = small.nth(cluster.bucket()?.wrong_reads())?;
            Some(format!("the bundle {} of partition {at} has not grown", one.base_offset))
        })?
    })
}

impl SimRun {
    /// Waits until `left` describes nothing, and otherwise fails with what it does.
    pub(crate) fn wait_until_none(
        &mut self,
        left: impl Fn(&Self) -> Option<String>,
    ) -> Result<(), Broken> {
        let end = self.hosts.elapsed() + TIDY_WITHIN;
        while let Some(left) = left(self) {
            if self.hosts.elapsed() >= end {
                return Err(Broken(format!("after {TIDY_WITHIN:?}, {left}")));
            }
            self.hosts.run_for(CHECK_INTERVAL)?;
        }
        Ok(())
    }

    pub(crate) fn wait_until_swept(&mut self) -> Result<(), Broken> {
        self.wait_until_none(|sim| {
            let orphans = sim.hosts.named_objects().orphans(sim.cluster.bucket()?);
            Some(format!("the bucket keeps orphans: {}, as {}", orphans.len(), orphans.first()?))
        })
    }
}

/// Checks a run with a bucket, at its end.
pub(crate) fn check(sim: &mut SimRun) -> Result<(), Broken> {
    let settings = nodes(sim).find_map(|node| Some(node.bundles()?.settings().clone()));
    let Some(settings) = settings else { return Ok(()) };
    sim.wait_until_none(backlog)?;
    // Records that a wrong clock has dated ahead are offloaded late, so each segment has its time.
    let kept = |sim: &SimRun| {
        nodes(sim).flat_map(|node| node.shards()).find_map(|shard| offloaded_segment(&shard))
    };
    let end = sim.hosts.elapsed() + ALL_SEGMENTS_GONE_WITHIN;
    while let Some(first) = kept(sim) {
        if sim.hosts.elapsed() >= end {
            return Err(Broken(format!("after {ALL_SEGMENTS_GONE_WITHIN:?}, {first}")));
        }
        sim.wait_until_none(|sim| kept(sim).filter(|still| *still == first))?;
    }
    if settings.sweep_interval < TIDY_WITHIN {
        sim.wait_until_swept()?;
    }
    needless_row(&sim.cluster, settings.bundle_chunks).map_or(Ok(()), |row| Err(Broken(row)))
}
