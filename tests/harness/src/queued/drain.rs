//! The end of a share group: waits until it has no lag, and reads its topic and its dead letters.

use std::collections::BTreeMap;
use std::io;
use std::str::FromStr;
use std::time::Duration;

use tokio::time::sleep;
use waymark_client_core::OffsetSpec;
use waymark_proto::batch::PlainRecord;
use waymark_proto::dead_letter;

use super::queue::{LETTER_PARTITIONS, LETTERS, OTHER_LETTERS, SimQueue, now};
use crate::counters::reached;
use crate::share_history::{DrainedQueue, JobLetter, QueuedJob, ShareFact, ShareTotals};
use crate::sim_cluster::kafka::fetch_committed;
use crate::transactional::until_ok;

pub(super) const LETTER_READ: &str = "dead-letter-read";
/// Longer than a dead member's session, a transaction's timeout and a lock together.
const DRAINED_WITHIN: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(100);

fn header<T: FromStr>(record: &PlainRecord, name: &str) -> Option<T> {
    let (_, value) = record.headers.iter().rfind(|(key, _)| key == name)?;
    str::from_utf8(value.as_ref()?).ok()?.parse().ok()
}

impl SimQueue {
    /// Returns the start offsets if the group has no lag, or else what it has.
    async fn reached(&self) -> Result<BTreeMap<u32, i64>, String> {
        let lag = self.client.admin().share_group_lag(self.name).await;
        let lag = lag.map_err(|error| error.to_string())?;
        // Records behind an open transaction are no lag yet.
        let done = lag.lag.partitions.iter().filter(|partition| {
            partition.records == Some(0) && partition.committed >= partition.high_watermark
        });
        let starts: BTreeMap<u32, i64> = done
            .filter_map(|done| Some((done.at.partition.unsigned_abs(), done.committed?)))
            .collect();
        let is_complete = starts.keys().copied().eq(0..self.partitions());
        if is_complete { Ok(starts) } else { Err(format!("{lag:?}")) }
    }

    async fn listed(&self, topic: &str, partition: u32, which: OffsetSpec) -> i64 {
        let at = (topic, partition.cast_signed());
        let listed = until_ok(async || self.client.admin().list_offsets([at], which).await).await;
        listed.first().and_then(|listed| listed.offset).unwrap_or(0)
    }

    async fn try_to_read(&self, topic: &str, partition: u32) -> io::Result<Vec<PlainRecord>> {
        let mut nodes = self.cluster.kafka_nodes(self.next_number()).of_topic(topic.to_owned());
        let mut position = self.listed(topic, partition, OffsetSpec::Earliest).await;
        let end = self.listed(topic, partition, OffsetSpec::Latest).await;
        let mut records = Vec::new();
        while position < end {
            records.extend(fetch_committed(&mut nodes, partition, &mut position, 1 << 16).await?.0);
        }
        Ok(records)
    }

    async fn read(&self, topic: &str, partition: u32) -> Vec<PlainRecord> {
        loop {
            match self.try_to_read(topic, partition).await {
                Ok(records) => return records,
                Err(_) => sleep(PAUSE).await,
            }
        }
    }

    fn letter(&self, record: PlainRecord) -> Option<JobLetter> {
        header::<String>(&record, dead_letter::GROUP).filter(|group| group == self.name)?;
        reached(LETTER_READ);
        Some(JobLetter {
            id: (header(&record, dead_letter::PARTITION)?, header(&record, dead_letter::OFFSET)?),
            count: header(&record, dead_letter::DELIVERY_COUNT)?,
            copy: record.value.is_some().then(|| QueuedJob::of(record.key, record.value)),
        })
    }

    /// Returns a partition's totals, unless they include a record whose letter is yet to come.
    fn totals(&self, partition: u32) -> Option<ShareTotals> {
        let row = self.snapshot(partition)?.row;
        let has_dead = row.dead().next().is_some();
        (!has_dead).then_some(row.totals)
    }

    /// Records what is stored once the members have finished everything.
    pub(super) async fn read_when_drained(&self) {
        let deadline = now() + DRAINED_WITHIN;
        let reached = loop {
            match self.reached().await {
                Ok(reached) => break reached,
                Err(lag) if now() > deadline => {
                    let what = format!("lag is left after {DRAINED_WITHIN:?}: {lag}");
                    return self.note(ShareFact::Stalled { what });
                }
                Err(_) => sleep(PAUSE).await,
            }
        };
        let mut drained = DrainedQueue { reached: reached.clone(), ..DrainedQueue::default() };
        for partition in reached.into_keys() {
            drained.totals.extend(self.totals(partition).map(|totals| (partition, totals)));
            for record in self.read(self.name, partition).await {
                let job = QueuedJob::of(record.key, record.value);
                drained.retained.insert((partition, record.offset), job);
            }
            let start = self.listed(self.name, partition, OffsetSpec::Earliest).await;
            drained.log_starts.insert(partition, start);
        }
        for topic in [LETTERS, OTHER_LETTERS] {
            let is_used =
                self.rules.has_letters && self.cluster.catalog().topic_named(topic).is_some();
            for partition in (0..LETTER_PARTITIONS).filter(|_| is_used) {
                let records = self.read(topic, partition).await;
                drained
                    .letters
                    .extend(records.into_iter().filter_map(|record| self.letter(record)));
            }
        }
        drained.totals.retain(|partition, totals| self.totals(*partition) == Some(*totals));
        self.note(ShareFact::Drained(drained));
    }
}
