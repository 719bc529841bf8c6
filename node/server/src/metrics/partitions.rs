//! Partition metrics. Only the leader exports a log's offsets, so that a sum over nodes counts each
//! partition once. Every replica exports its size, because each uses disk space.

use std::fmt;

use waymark_node_broker::{HostedPartition, LedPartition, MirrorLag};

use super::family::{Family, MetricsPage, counter, gauge, histogram, whole, wide};
use super::scrape::Scrape;

static LED: Family = gauge("partitions_led", "Partitions that this node leads.");
static HOSTED: Family = gauge("partitions_hosted", "Partitions with a replica on this node.");
static UNDER_REPLICATED: Family = gauge(
    "partitions_under_replicated",
    "Partitions led here with a replica that does not keep up or is silent. Sum it over the nodes.",
);
static OFFLINE: Family = gauge(
    "partitions_offline",
    "Partitions of the whole cluster without a leader or a majority, as this node knows. Take the maximum over the nodes.",
);
static LOG_START: Family =
    gauge("partition_log_start_offset", "First offset that is kept, of a partition led here.");
static HIGH_WATERMARK: Family = gauge(
    "partition_high_watermark",
    "Offset after the last committed record of a partition led here; its rate is records in.",
);
static LEADER_EPOCH: Family =
    gauge("partition_leader_epoch", "Leader changes so far, of a partition led here.");
static REPLICAS: Family = gauge("partition_replicas", "Replicas of a partition led here.");
static IN_SYNC: Family =
    gauge("partition_in_sync_replicas", "Replicas that keep up, of a partition led here.");
static SIZE: Family =
    gauge("partition_size", "Bytes of the segments of a partition with a replica here.").bytes();
static DIRTY: Family =
    gauge("partition_dirty", "Bytes that await a pass, of a compacted partition led here.").bytes();
static LAST_PASS: Family = gauge(
    "partition_last_compaction_timestamp",
    "End of the last pass over a compacted partition led here, Unix time.",
)
.seconds();
static PASSES: Family =
    histogram("compaction_duration", "Duration of the passes of compaction that have finished.")
        .seconds();
static FAILED_PASSES: Family =
    counter("compaction_failures", "Passes that have failed. cluster health names the cause.");
static REMOVED: Family =
    counter("compaction_removed_records", "Records that finished passes have removed.");
static MIRROR_LAG: Family = gauge(
    "mirror_lag_records",
    "Offsets that the source had beyond the end at the last import, of a mirror partition led here.",
);
static MIRROR_LAG_TIME: Family = gauge(
    "mirror_lag",
    "For how long the source may have had records that a mirror partition led here lacks.",
)
.seconds();
static MIRROR_STOPPED: Family = gauge(
    "mirror_problem",
    "1 if a mirror partition led here has stopped, or needs a verification. mirror status says why.",
);
static MIRROR_MISSED: Family = gauge(
    "mirror_missed_offsets",
    "Offsets that were skipped or removed before they were copied, of a mirror partition led here.",
);

/// A metric of mirror partitions and its accessor.
type OfMirror = (&'static Family, fn(&MirrorLag) -> u64);

const OF_MIRRORS: [OfMirror; 4] = [
    (&MIRROR_LAG, |lag| whole(lag.records)),
    (&MIRROR_LAG_TIME, |lag| whole(lag.time_ms / 1000)),
    (&MIRROR_STOPPED, |lag| lag.has_problem.into()),
    (&MIRROR_MISSED, |lag| whole(lag.missed)),
];

/// A metric of led partitions and its accessor.
type OfLed = (&'static Family, fn(&LedPartition) -> u64);

const OF_LED: [OfLed; 5] = [
    (&LOG_START, |led| whole(led.marks.log_start)),
    (&HIGH_WATERMARK, |led| whole(led.marks.high_watermark)),
    (&LEADER_EPOCH, |led| whole(led.marks.leader_epoch)),
    (&REPLICAS, |led| wide(led.replicas)),
    (&IN_SYNC, |led| wide(led.in_sync)),
];

pub(super) fn write(scrape: &Scrape, page: &mut MetricsPage<'_>) -> fmt::Result {
    let stats = &scrape.stats;
    page.gauge(&LED, wide(stats.led().count()))?;
    page.gauge(&HOSTED, wide(stats.hosted.len()))?;
    page.gauge(&UNDER_REPLICATED, wide(stats.under_replicated()))?;
    page.gauge(&OFFLINE, wide(stats.offline))?;
    for (family, of) in OF_LED {
        let mut series = page.family(family)?;
        for (at, led) in stats.led() {
            labelled(at, |labels| series.gauge(labels, of(&led)))?;
        }
    }
    write_compaction(scrape, page)?;
    write_mirrors(scrape, page)?;
    let mut sizes = page.family(&SIZE)?;
    stats.hosted.iter().try_for_each(|at| labelled(at, |labels| sizes.gauge(labels, at.bytes)))
}

fn write_compaction(scrape: &Scrape, page: &mut MetricsPage<'_>) -> fmt::Result {
    let compacted = || scrape.stats.led().filter_map(|(at, led)| Some((at, led.compaction?)));
    let mut dirty = page.family(&DIRTY)?;
    for (at, compaction) in compacted() {
        labelled(at, |labels| dirty.gauge(labels, compaction.dirty_bytes))?;
    }
    let mut last_pass = page.family(&LAST_PASS)?;
    for (at, time_ms) in compacted().filter_map(|(at, it)| Some((at, it.last_pass_ms?))) {
        labelled(at, |labels| last_pass.gauge(labels, whole(time_ms / 1000)))?;
    }
    let stats = scrape.sources.broker.stats();
    page.histogram(&PASSES, &stats.passes.read())?;
    page.counter(&FAILED_PASSES, stats.failed_passes.get())?;
    page.counter(&REMOVED, stats.compacted_records.get())
}

fn write_mirrors(scrape: &Scrape, page: &mut MetricsPage<'_>) -> fmt::Result {
    for (family, of) in OF_MIRRORS {
        let mut series = page.family(family)?;
        for (at, lag) in scrape.stats.led().filter_map(|(at, led)| Some((at, led.mirror?))) {
            labelled(at, |labels| series.gauge(labels, of(&lag)))?;
        }
    }
    Ok(())
}

fn labelled(
    at: &HostedPartition,
    write: impl FnOnce(&[(&str, &str)]) -> fmt::Result,
) -> fmt::Result {
    let partition = at.partition.0.to_string();
    write(&[("topic", &at.topic), ("partition", &partition)])
}
