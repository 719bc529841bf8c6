//! The metrics of groups, exported only by each group's coordinator. They are measured every few
//! seconds, so a scrape sends no requests. An unknown value has no series: a lag of 0 is always a
//! measured 0.

use std::fmt;

use waymark_node_broker::groups::coordinator::{
    GroupCoordinator as _, GroupLag, GroupPhase, PartitionLag,
};

use super::family::{Family, Labels, MetricsPage, counter, gauge, whole, wide};
use super::scrape::Scrape;

static COORDINATED: Family =
    gauge("groups_coordinated", "Consumer groups and share groups that this node coordinates.");
static UNWATCHED: Family = gauge(
    "group_partitions_unwatched",
    "Partitions of groups that are left out of the page because there are too many.",
);
static UNWATCHED_GROUPS: Family = gauge(
    "groups_unwatched",
    "Groups whose partitions are left out of the page. Those that have been idle longest are left out first.",
);
static UNWATCHED_LAG: Family = gauge(
    "unwatched_group_lag_records",
    "Unread records of a group whose partitions are left out of the page. It is measured rarely, and for at most 20,000 groups.",
);
static MEMBERS: Family = gauge(
    "group_members",
    "Members of a group; the state is empty, stable, or moving while partitions change hands.",
);
static GENERATION: Family = gauge(
    "group_generation",
    "Rises with each change of a group's members, partitions or positions; how often it rises is how often it rebalances.",
);
static COMMITTED: Family = gauge(
    "group_committed_offset",
    "The next offset that a group reads; of a share group, the first that is unfinished.",
);
static LAG: Family = gauge(
    "group_lag_records",
    "Records that a group has not committed as read, or a share group has not finished.",
);
static BEHIND: Family = gauge(
    "group_lag",
    "Age of the oldest record that a group has not committed as read; 0 when there is none.",
)
.seconds();
static CATCHING_UP: Family = gauge(
    "group_catching_up",
    "Records a second by which a group's lag shrinks; negative while it grows.",
);
static UNTIL_LOSS: Family = gauge(
    "group_until_loss",
    "Time until retention removes the oldest unread record; no series where it will not.",
)
.seconds();
static LOST: Family = gauge(
    "group_lost_records",
    "Records that retention removed before a group read them, or a share group finished them. \
     For a share group, also those that a repair or a restore gave up.",
);
static LOCKED: Family =
    gauge("group_locked_records", "Records that the members of a share group work on.");
static WAITING: Family = gauge(
    "group_waiting_records",
    "Records of a share group that wait for another attempt, their delay, or an earlier record of their key.",
);
static DEAD: Family = gauge(
    "group_dead_records",
    "Records that a share group has given up, and whose dead letters are not written yet.",
);
static ACCEPTED: Family = counter(
    "group_accepted_records",
    "Records that a share group has accepted since its start or last reset.",
);
static RETRIED: Family = counter(
    "group_retried_records",
    "Failed deliveries after which a record of a share group came again.",
);
static GIVEN_UP: Family = counter(
    "group_given_up_records",
    "Records that a share group has given up, with or without a dead letter.",
);
static HELD: Family =
    gauge("group_held_partitions", "Partitions in which retention waits for a group.");

/// A per-group metric and its accessor.
type OfGroup = (&'static Family, fn(&GroupLag) -> u64);

const OF_GROUP: [OfGroup; 2] = [
    (&GENERATION, |group| whole(group.generation)),
    (&HELD, |group| wide(group.partitions.iter().filter(|lag| lag.held).count())),
];

/// A per-partition metric and its accessor, which returns `None` for an unknown value.
type OfPartition = (&'static Family, fn(&PartitionLag) -> Option<f64>);

const OF_PARTITION: [OfPartition; 9] = [
    (&COMMITTED, |lag| lag.committed.map(number)),
    (&LAG, |lag| lag.records.map(number)),
    (&BEHIND, |lag| lag.behind_ms.map(seconds)),
    (&CATCHING_UP, |lag| lag.catching_up),
    (&UNTIL_LOSS, |lag| lag.loss_in_ms.map(seconds)),
    (&LOST, |lag| lag.records.map(|_| number(lag.lost_records))),
    (&LOCKED, |lag| lag.share.as_ref().map(|counts| number(counts.locked))),
    (&WAITING, |lag| lag.share.as_ref().map(|counts| number(counts.waiting))),
    (&DEAD, |lag| lag.share.as_ref().map(|counts| number(counts.dead))),
];

/// Like [`OfPartition`], for a counter.
type OfOutcome = (&'static Family, fn(&PartitionLag) -> Option<i64>);

const OF_OUTCOME: [OfOutcome; 3] = [
    (&ACCEPTED, |lag| Some(lag.share.as_ref()?.totals.as_ref()?.accepted)),
    (&RETRIED, |lag| Some(lag.share.as_ref()?.totals.as_ref()?.retried)),
    (&GIVEN_UP, |lag| Some(lag.share.as_ref()?.totals.as_ref()?.given_up)),
];

#[allow(clippy::cast_precision_loss, reason = "a sample is a float, exact up to 2^53")]
fn number(value: i64) -> f64 {
    value as f64
}

fn seconds(ms: i64) -> f64 {
    number(ms) / 1000.0
}

fn state(phase: GroupPhase) -> &'static str {
    match phase {
        GroupPhase::Empty => "empty",
        GroupPhase::Stable => "stable",
        GroupPhase::Reconciling => "moving",
    }
}

pub(super) fn write(scrape: &Scrape, page: &mut MetricsPage<'_>) -> fmt::Result {
    let shown = &scrape.sources.broker.last_lags();
    let (coverage, totals) = scrape.sources.broker.unwatched_lags();
    page.gauge(&COORDINATED, wide(coverage.groups))?;
    page.gauge(&UNWATCHED, wide(coverage.unwatched_partitions))?;
    page.gauge(&UNWATCHED_GROUPS, wide(coverage.unwatched_groups))?;
    let mut series = page.family(&UNWATCHED_LAG)?;
    for (group, records) in totals {
        series.gauge(&[("group", group.as_str())], whole(records))?;
    }
    let mut series = page.family(&MEMBERS)?;
    for group in shown {
        let labels = [("group", group.group.as_str()), ("state", state(group.phase))];
        series.gauge(&labels, wide(group.members))?;
    }
    for (family, of) in OF_GROUP {
        let mut series = page.family(family)?;
        for group in shown {
            series.gauge(&[("group", group.group.as_str())], of(group))?;
        }
    }
    for (family, of) in OF_PARTITION {
        let mut series = page.family(family)?;
        write_known(scrape, shown, of, |labels, value| series.measured(labels, value))?;
    }
    for (family, of) in OF_OUTCOME {
        let mut series = page.family(family)?;
        write_known(scrape, shown, of, |labels, value| series.counter(labels, whole(value)))?;
    }
    Ok(())
}

/// Writes a series for each partition whose value is known.
fn write_known<T>(
    scrape: &Scrape,
    groups: &[GroupLag],
    of: fn(&PartitionLag) -> Option<T>,
    mut write_series: impl FnMut(Labels<'_>, T) -> fmt::Result,
) -> fmt::Result {
    for group in groups {
        for lag in &group.partitions {
            let Some(value) = of(lag) else { continue };
            let topic = scrape.sources.broker.name_of(lag.at.topic).unwrap_or_default();
            let partition = lag.at.partition.0.to_string();
            let labels =
                [("group", group.group.as_str()), ("topic", &topic), ("partition", &partition)];
            write_series(&labels, value)?;
        }
    }
    Ok(())
}
