//! Client request metrics: produce, fetch, offset commits and admission. They are labelled by topic
//! only, because the partition offsets already show per-partition traffic.

use std::fmt;

use waymark_node_base::metrics::Counter;
use waymark_node_broker::{Failures, TopicStats};

use super::family::{Family, MetricsPage, counter, gauge, histogram, wide};
use super::scrape::Scrape;

static PRODUCE_BATCHES: Family =
    counter("produce_batches", "Batches acknowledged. A retried batch is counted only once.");
static PRODUCE_RECORDS: Family = counter("produce_records", "Records in acknowledged batches.");
static PRODUCE_BYTES: Family =
    counter("produce", "Bytes in acknowledged batches, as compressed by the producer.").bytes();
static PRODUCE_FAILURES: Family =
    counter("produce_failures", "Batches refused, or whose outcome is unknown, by failure code.");
static PRODUCE_DURATION: Family = histogram(
    "produce_duration",
    "Time from receiving a batch until a quorum has acknowledged it.",
);
static FETCH_REQUESTS: Family =
    counter("fetch_requests", "Partition reads, including those that returned no records.");
static FETCH_RECORDS: Family = counter(
    "fetch_records",
    "Records read for consumers, including the workers of share groups. Those of a batch that \
     finds no room in a full response count twice.",
);
static FETCH_BYTES: Family = counter(
    "fetch",
    "Bytes read for consumers, compressed as they are stored. A batch that finds no room in a full \
     response is read again, and counts twice.",
)
.bytes();
static FETCH_FAILURES: Family =
    counter("fetch_failures", "Reads refused or failed, by failure code.");
static FETCH_DURATION: Family =
    histogram("fetch_duration", "Duration of a read, excluding the wait for new records.");
static FETCH_WAIT: Family = histogram(
    "fetch_wait",
    "Time that a consumer at the end of a partition waited for new records.",
);
static FETCH_WAITING: Family = gauge(
    "fetch_waiting",
    "Consumers currently waiting at the end of a partition, counted once per partition.",
);
static COMMITS: Family = counter("offset_commits", "Requests to commit offsets.");
static COMMIT_FAILURES: Family = counter(
    "offset_commit_failures",
    "Offset commit requests, or partitions in them, that were refused, by failure code.",
);
static PENDING: Family = gauge(
    "admission_pending",
    "Bytes waiting to be written to disk: batches, journal entries, and committed batches that are \
     not in segments yet.",
)
.bytes();
static LIMIT: Family = gauge(
    "admission_limit",
    "The limit on bytes waiting to be written to disk, above which batches are refused.",
)
.bytes();
static REFUSALS: Family = counter(
    "admission_refusals",
    "Batches refused because too many bytes were waiting to be written to disk.",
);

/// A per-topic metric and its accessor.
type OfTopic = (&'static Family, fn(&TopicStats) -> &Counter);

const OF_TOPIC: [OfTopic; 6] = [
    (&PRODUCE_BATCHES, |topic| &topic.produced_batches),
    (&PRODUCE_RECORDS, |topic| &topic.produced_records),
    (&PRODUCE_BYTES, |topic| &topic.produced_bytes),
    (&FETCH_REQUESTS, |topic| &topic.fetches),
    (&FETCH_RECORDS, |topic| &topic.fetched_records),
    (&FETCH_BYTES, |topic| &topic.fetched_bytes),
];

pub(super) fn write(scrape: &Scrape, page: &mut MetricsPage<'_>) -> fmt::Result {
    let broker = &scrape.sources.broker;
    let stats = broker.stats();
    let topics = stats.topics();
    for (family, of) in OF_TOPIC {
        let mut series = page.family(family)?;
        for (topic, stats) in &topics {
            // A topic that was deleted has no name any more.
            if let Some(name) = scrape.stats.topics.get(topic) {
                series.counter(&[("topic", name)], of(stats).get())?;
            }
        }
    }
    write_failures(&PRODUCE_FAILURES, &stats.produce_failures, page)?;
    write_failures(&FETCH_FAILURES, &stats.fetch_failures, page)?;
    write_failures(&COMMIT_FAILURES, &stats.commit_failures, page)?;
    page.histogram(&PRODUCE_DURATION, &stats.produce.read())?;
    page.histogram(&FETCH_DURATION, &stats.fetch.read())?;
    page.histogram(&FETCH_WAIT, &stats.fetch_waits.read())?;
    page.gauge(&FETCH_WAITING, stats.fetch_waiting())?;
    page.counter(&COMMITS, stats.commits.get())?;
    let room = broker.room();
    page.gauge(&PENDING, wide(room.waiting))?;
    page.gauge(&LIMIT, wide(room.limit))?;
    page.counter(&REFUSALS, stats.refused_for_room.get())
}

fn write_failures(
    family: &'static Family,
    failures: &Failures,
    page: &mut MetricsPage<'_>,
) -> fmt::Result {
    let mut series = page.family(family)?;
    let by_code = failures.read();
    by_code.iter().try_for_each(|(code, count)| series.counter(&[("code", code)], *count))
}
