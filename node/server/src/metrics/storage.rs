//! Storage metrics: segments, checkpoints, and the journal, which every acknowledgement waits for.

use std::fmt;

use super::family::{Family, MetricsPage, counter, gauge, histogram, wide};
use super::scrape::Scrape;

static FLUSHES: Family =
    counter("journal_flushes", "Writes of the journal, each with one sync of the disk.");
static WRITTEN: Family =
    counter("journal_written", "Bytes written to the journal, with headers and padding.").bytes();
static SYNC: Family = histogram(
    "journal_sync_duration",
    "Time of one write and sync of the journal. Every acknowledgement waits for one on a quorum of nodes.",
);
static SYNC_WAIT: Family = gauge(
    "journal_wait",
    "Time for which the journal has left a write waiting. It rises while a sync hangs, which the histogram shows only afterwards.",
)
.seconds();
static QUEUE: Family =
    gauge("journal_queue", "Bytes handed to the journal that are not on the disk yet.").bytes();
static JOURNAL_SIZE: Family =
    gauge("journal_size", "Bytes of the journal files that a restart would need now.").bytes();
static JOURNAL_DAMAGE: Family = counter(
    "journal_damaged_parts",
    "Damaged parts of the journal found when it was opened: flushes that could not be read.",
);
static MENDED: Family = counter(
    "journal_mended_entries",
    "Entries taken from other nodes, because damage made them unreadable here.",
);
static DOUBTFUL: Family = gauge(
    "doubtful_replicas",
    "Replicas that do not run, because damage took their vote or the end of their log.",
);
static WAITING: Family = gauge(
    "segments_waiting",
    "Committed bytes in memory that are in no segment yet. The journal has them on disk.",
)
.bytes();
static DAMAGED: Family = counter(
    "damaged_ranges",
    "Damaged runs of bytes that were found in segments and checkpoints. None of them is served.",
);
static REPAIRED: Family =
    counter("segments_repaired", "Damaged segments that were put together anew, from peers.");
static DAMAGE: Family = gauge(
    "damaged_ranges_open",
    "Damaged runs of bytes in segments that no peer has given again yet: reads of them are refused.",
);
static SCRUBBED: Family =
    counter("scrubbed", "Bytes of segments that were verified though nobody read them.").bytes();
static REFERRED: Family = counter(
    "segments_referred",
    "Bytes of segments that stay in the journal files in which they were synced.",
)
.bytes();
static RECLAIMED: Family = counter(
    "journal_reclaimed",
    "Bytes of journal files held by segments that were given back, because no segment needs them.",
)
.bytes();
static UNCACHED: Family = counter(
    "segments_uncached",
    "Bytes of segments that were read from journal files, because the journal's cache lacked them.",
)
.bytes();
static LOADED_GROUPS: Family = counter(
    "offsets_table_loads",
    "Groups that were not in memory when an entry or a request needed them.",
);
static TABLE_MISSES: Family = counter(
    "offsets_table_misses",
    "Groups that the offsets table did not have intact, and that were read from a checkpoint instead.",
);
static PULLED: Family = counter(
    "segments_pulled",
    "Bytes of segments received from other nodes: to catch up with them, and to repair damage.",
)
.bytes();
static GIVEN: Family =
    counter("segments_given", "Bytes of segments given to other nodes that catch up or repair.")
        .bytes();
static CHECKPOINTS: Family = counter("checkpoints", "Checkpoints that became durable.");
static CHECKPOINT_FAILURES: Family =
    counter("checkpoint_failures", "Checkpoints that failed; the one before stays in force.");
static CHECKPOINT: Family =
    histogram("checkpoint_duration", "Time of a checkpoint, with the syncs of its segments.");

pub(super) fn write(scrape: &Scrape, page: &mut MetricsPage<'_>) -> fmt::Result {
    let (journal, store) = (&scrape.sources.journal, &scrape.sources.store);
    let syncs = journal.stats().syncs.read();
    page.counter(&FLUSHES, syncs.count)?;
    page.counter(&WRITTEN, journal.stats().bytes.get())?;
    page.histogram(&SYNC, &syncs)?;
    page.family(&SYNC_WAIT)?.fraction(scrape.sources.consensus.journal_wait().as_secs_f64())?;
    page.gauge(&QUEUE, wide(journal.queued_bytes()))?;
    page.gauge(&JOURNAL_SIZE, journal.disk_bytes())?;
    page.counter(&JOURNAL_DAMAGE, journal.stats().damaged.get())?;
    page.counter(&MENDED, journal.stats().mended.get())?;
    page.gauge(&DOUBTFUL, wide(journal.doubtful().len()))?;
    page.gauge(&WAITING, wide(store.pending_bytes()))?;
    page.counter(&DAMAGED, store.stats().damaged_ranges.get())?;
    page.counter(&REPAIRED, store.stats().repaired_segments.get())?;
    page.gauge(&DAMAGE, wide(store.open_damage()))?;
    page.counter(&SCRUBBED, store.stats().scrubbed_bytes.get())?;
    page.counter(&REFERRED, store.stats().referred_bytes.get())?;
    page.counter(&RECLAIMED, store.stats().reclaimed_bytes.get())?;
    page.counter(&UNCACHED, store.stats().uncached_bytes.get())?;
    page.counter(&LOADED_GROUPS, store.stats().loaded_groups.get())?;
    page.counter(&TABLE_MISSES, store.stats().table_misses.get())?;
    let pulls = scrape.sources.consensus.pull_stats();
    page.counter(&PULLED, pulls.pulled.get())?;
    page.counter(&GIVEN, pulls.given.get())?;
    let checkpoints = store.stats().checkpoints.read();
    page.counter(&CHECKPOINTS, checkpoints.count)?;
    page.counter(&CHECKPOINT_FAILURES, store.stats().failed_checkpoints.get())?;
    page.histogram(&CHECKPOINT, &checkpoints)
}
