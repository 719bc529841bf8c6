//! Sets the share groups up, waits for their end and reads their dead letters, with Waymark's own
//! client and commands.

use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;

use tokio::time::{Instant, sleep};
use waymark_client_core::{
    Client, ClientConfig, ConsumerConfig, ConsumerRecord, GroupLag, StartAt,
};
use waymark_harness::oracle::Violation;
use waymark_proto::dead_letter;

use super::history::LetterOfRecord;
use super::workload::{DELIVERY_LIMIT, LOCK_DURATION};
use crate::cluster::ChaosCluster;
use crate::kafka::POLL_INTERVAL;
use crate::kafka::worker::{SharedRun, parse_record};
use crate::operations::insist;
use crate::runner::PATIENCE;

/// The topic for the dead letters of all groups.
const LETTERS: &str = "letters";
const LETTER_PARTITIONS: i32 = 2;

/// Gives a group its settings and its topic for dead letters.
pub(in crate::kafka) async fn prepare_group(cluster: &ChaosCluster, group: &str) -> io::Result<()> {
    let options = "-c errors.deadletterqueue.group.enable=true --if-not-exists";
    insist(cluster, &format!("topic create {LETTERS} -p {LETTER_PARTITIONS} {options}")).await?;
    let settings = [
        "share.auto.offset.reset=earliest",
        "share.isolation.level=read_committed",
        "share.session.timeout.ms=10000",
        "share.heartbeat.interval.ms=1000",
        "share.retry.backoff.ms=50",
        &format!("share.record.lock.duration.ms={}", LOCK_DURATION.as_millis()),
        &format!("share.delivery.count.limit={DELIVERY_LIMIT}"),
        &format!("errors.deadletterqueue.topic.name={LETTERS}"),
        "errors.deadletterqueue.copy.record.enable=true",
    ];
    insist(cluster, &format!("group alter {group} --set {}", settings.join(" --set "))).await
}

/// The calls that end the run of the share groups.
pub(in crate::kafka) struct ShareOperator<'a> {
    client: Client,
    run: &'a SharedRun,
}

impl<'a> ShareOperator<'a> {
    pub(in crate::kafka) async fn connect(
        cluster: &ChaosCluster,
        run: &'a SharedRun,
    ) -> io::Result<Self> {
        let client = Client::connect(ClientConfig::new(cluster.bootstrap())).await;
        Ok(Self { client: client.map_err(io::Error::other)?, run })
    }

    /// Waits until each group's start offsets have passed the last read. No member can tell that,
    /// because an acknowledgement without a confirmation may have finished its record or not.
    pub(in crate::kafka) async fn await_groups(&self) -> Option<Violation> {
        let groups: Vec<Rc<str>> = self.run.history.borrow().share_groups.keys().cloned().collect();
        let last_offsets = self.run.history.borrow().last_input_offsets();
        let deadline = Instant::now() + PATIENCE;
        loop {
            let lags = self.client.admin().group_lag(groups.iter().map(|group| &**group)).await;
            let mut lags = lags.unwrap_or_else(|error| vec![Err(error)]).into_iter();
            let obstacle = lags.find_map(|lag| match lag {
                Ok(lag) => unfinished(&lag, &last_offsets),
                Err(error) => Some(error.to_string()),
            })?;
            if Instant::now() > deadline {
                let evidence = format!("{PATIENCE:?} after the last input: {obstacle}");
                return Some(Violation { id: "G12", evidence });
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Adds the cluster's totals to the history.
    pub(in crate::kafka) async fn read_totals(&self) {
        let groups: Vec<Rc<str>> = self.run.history.borrow().share_groups.keys().cloned().collect();
        for group in groups {
            let lag = self.client.admin().share_group_lag(&group).await;
            let outcomes = lag.ok().and_then(|lag| lag.total_outcomes());
            self.run.history.borrow_mut().share_groups.entry(group).or_default().outcomes =
                outcomes;
        }
    }

    /// Adds all dead letters to the history.
    pub(in crate::kafka) async fn read_letters(&self) -> io::Result<()> {
        let config = ConsumerConfig::default().enable_auto_commit(false).group_id("judges");
        let consumer = self.client.consumer(config).map_err(io::Error::other)?;
        let partitions = (0..LETTER_PARTITIONS).map(|index| (LETTERS, index));
        let ends = consumer.end_offsets(partitions.clone()).await.map_err(io::Error::other)?;
        consumer.assign_from(partitions, StartAt::Beginning).await.map_err(io::Error::other)?;
        for (partition, end) in ends {
            while !consumer.position(partition.clone()).is_ok_and(|position| position >= end) {
                for letter in consumer.poll(POLL_INTERVAL).await.map_err(io::Error::other)? {
                    self.note_letter(&letter);
                }
            }
        }
        Ok(())
    }

    /// A garbled letter names a record or a group that does not exist, so the judge finds it.
    fn note_letter(&self, letter: &ConsumerRecord) {
        let header = |name: &str| {
            let header = letter.headers.iter().rfind(|header| header.key == name);
            String::from_utf8_lossy(header.and_then(|found| found.value.as_deref()).unwrap_or(&[]))
        };
        let position = [dead_letter::TOPIC, dead_letter::PARTITION, dead_letter::OFFSET];
        let value = String::from_utf8_lossy(letter.value.as_deref().unwrap_or(&[]));
        let original = parse_record(&format!("{}:{value}", position.map(header).join(":")));
        let delivery_count = header(dead_letter::DELIVERY_COUNT).parse().unwrap_or(0);
        let mut history = self.run.history.borrow_mut();
        let group = history.share_groups.entry(header(dead_letter::GROUP).into()).or_default();
        group.letters.push(LetterOfRecord { original, delivery_count });
    }
}

/// Describes a partition whose last input the group has not passed.
fn unfinished(lag: &GroupLag, last_offsets: &BTreeMap<u32, u64>) -> Option<String> {
    last_offsets.iter().find_map(|(index, last)| {
        let partition = lag.partitions.iter().find(|lag| lag.at.partition == index.cast_signed());
        let start = partition.and_then(|lag| lag.committed).unwrap_or(0);
        (start <= last.cast_signed())
            .then(|| format!("{} has not finished offset {start} of partition {index}", lag.group))
    })
}
