//! The product's client as the workload uses it: values in, offsets out. Owns its connections and
//! how long each call may take; it never retries by itself.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::{Instant, timeout_at};
use waymark_client_core::config::{CLIENT_KEYS, CONSUMER_KEYS, PRODUCER_KEYS};
use waymark_client_core::{
    Admin, Client, ClientConfig, ClusterChange, ConfigChange, Consumer, ConsumerConfig,
    ConsumerRecord, Error, ErrorCode, LeaderTransfer, NewTopic, OffsetReset, OffsetSpec, Producer,
    ProducerConfig, ProducerRecord, StartAt, TopicPartition,
};

use super::client_settings;
use super::conditional::{NodeConnection, OffsetUpdate};
use super::translation::{
    failed, number, outcome, padding, read_failed, record, unsigned, value_of,
};
use super::{CLIENT_PORT, PARTITIONS, TOPIC};
use crate::calls::CallOutcome;
use crate::log_client::{AppendResult, LogClient, Read, SEGMENT_BYTES};
use crate::net::{SimClock, SimDial};
use crate::node_start::host;

/// A group without committed offsets for consumers to resume from.
const NO_GROUP: &str = "nobody";
/// Maximum size of a record beyond its padding: value, key, and its own batch frame and header.
const MOST_BESIDE: usize = 256;
/// Timeout of one attempt.
const ATTEMPT: Duration = Duration::from_secs(1);
/// Timeout of one operation, including retries.
const OPERATION: Duration = Duration::from_secs(5);
/// Delivery timeout, longer than any profile's outages.
const DELIVERY: Duration = Duration::from_secs(15);
/// Poll timeout of a tailing reader.
pub(super) const POLL: Duration = Duration::from_millis(200);

/// A client, connected when first used.
#[derive(Debug, Default)]
pub struct WaymarkClient {
    seed: u64,
    bootstrap: Vec<String>,
    /// The simulated dialer, or `None` for the real network.
    dial: Option<SimDial>,
    /// The topic's settings, used if this client creates it.
    topic: Vec<(&'static str, &'static str)>,
    /// Replaces the timeouts of attempts and operations.
    patience: Option<Duration>,
    rack: Option<String>,
    client: Option<Client>,
    producer: Option<Producer>,
    follower: Option<Consumer>,
    /// One consumer per group, because a consumer keeps its commits in order.
    committers: BTreeMap<u32, Consumer>,
    /// Connection for requests that the client library does not support.
    listener: NodeConnection,
}

impl WaymarkClient {
    pub(super) fn new(nodes: RangeInclusive<u32>, seed: u64, dial: SimDial) -> Self {
        let bootstrap = nodes.map(|node| format!("{}:{CLIENT_PORT}", host(node)));
        Self::beginning_at(bootstrap.collect(), seed, Some(dial))
    }

    /// Sets the settings with which this client creates the topic.
    pub(super) fn making(self, topic: Vec<(&'static str, &'static str)>) -> Self {
        Self { topic, ..self }
    }

    pub(super) fn in_rack(self, rack: Option<String>) -> Self {
        Self { rack, ..self }
    }

    /// Creates a client of a real cluster.
    pub(super) fn real(bootstrap: Vec<String>, seed: u64) -> Self {
        Self::beginning_at(bootstrap, seed, None)
    }

    /// Allows each call this much time.
    pub(super) fn waiting(self, patience: Duration) -> Self {
        Self { patience: Some(patience), ..self }
    }

    fn beginning_at(bootstrap: Vec<String>, seed: u64, dial: Option<SimDial>) -> Self {
        Self { seed, bootstrap, dial, ..Self::default() }
    }

    pub(crate) async fn client(&mut self) -> Result<Client, Error> {
        if let Some(client) = &self.client {
            return Ok(client.clone());
        }
        let mut config = ClientConfig::new(self.bootstrap.iter().cloned())
            .request_timeout(ATTEMPT)
            .retry_backoff(Duration::from_millis(20), Duration::from_millis(200))
            .seed(self.seed);
        if let Some(dial) = self.dial.clone() {
            config = config.dial(Arc::new(dial)).clock(Arc::new(SimClock::default()));
        }
        config.api_timeout = OPERATION;
        client_settings::draw("client", CLIENT_KEYS, self.seed, &mut config);
        config.rack = self.rack.clone().or(config.rack);
        if let Some(patience) = self.patience {
            config = config.request_timeout(patience);
            config.api_timeout = patience;
        }
        let client = Client::connect(config).await?;
        Ok(self.client.insert(client).clone())
    }

    pub(crate) async fn admin(&mut self) -> io::Result<Admin> {
        Ok(self.client().await.map_err(failed)?.admin())
    }

    pub(super) async fn producer(&mut self) -> Result<Producer, Error> {
        if let Some(producer) = &self.producer {
            return Ok(producer.clone());
        }
        // Without lingering, each record is its own batch and several are in flight at once.
        let linger = Duration::from_millis(self.seed % 3);
        let config = ProducerConfig::default().linger(linger).delivery_timeout(DELIVERY);
        let mut config = config.max_block(OPERATION);
        client_settings::draw("producer", PRODUCER_KEYS, self.seed, &mut config);
        let producer = self.client().await?.producer(config).await?;
        Ok(self.producer.insert(producer).clone())
    }

    async fn follower(&mut self) -> Result<&Consumer, Error> {
        if self.follower.is_none() {
            let consumer = consumer(&self.client().await?, NO_GROUP, self.seed)?;
            let all = (0..PARTITIONS).map(|partition| (TOPIC, number(partition)));
            consumer.assign_from(all, StartAt::Beginning).await?;
            self.follower = Some(consumer);
        }
        Ok(self.follower.as_ref().expect("it was made just now"))
    }

    async fn committer(&mut self, group: u32) -> Result<&Consumer, Error> {
        if !self.committers.contains_key(&group) {
            let consumer = consumer(&self.client().await?, &group_name(group), self.seed)?;
            self.committers.insert(group, consumer);
        }
        Ok(&self.committers[&group])
    }

    async fn append_all(&mut self, records: Vec<ProducerRecord>) -> Vec<AppendResult> {
        let Ok(producer) = self.producer().await else {
            return vec![AppendResult::Refused; records.len()];
        };
        let mut sent = Vec::new();
        for record in records {
            sent.push(producer.send(record).await);
        }
        let mut outcomes = Vec::new();
        for sent in sent {
            outcomes.push(match sent {
                Ok(acknowledged) => outcome(acknowledged.await),
                // The record was never queued.
                Err(_) => AppendResult::Refused,
            });
        }
        outcomes
    }

    async fn read_up_to_end(&mut self, partition: u32) -> Result<Vec<(u64, u64)>, Error> {
        let at = (TOPIC, number(partition));
        let client = self.client().await?;
        let admin = client.admin();
        let start = admin.list_offsets([at], OffsetSpec::Earliest).await?;
        let listed = admin.list_offsets([at], OffsetSpec::Latest).await?;
        let end = listed.first().and_then(|listed| listed.offset).unwrap_or(0);
        let consumer = consumer(&client, NO_GROUP, self.seed)?;
        consumer.assign_from([at], StartAt::Beginning).await?;
        let mut records = Vec::new();
        while consumer.position(at)? < end {
            let read = consumer.poll(OPERATION).await?;
            if read.is_empty() {
                return Err(Error::Timeout {
                    what: "reading a partition",
                    after: OPERATION,
                    last: None,
                    ambiguous: false,
                });
            }
            records.extend(read.iter().map(|record| (unsigned(record.offset), value_of(record))));
        }
        if admin.list_offsets([at], OffsetSpec::Earliest).await? != start {
            // Records that retention deletes during the read must not look like a gap.
            let what = "reading a partition that is cut short meanwhile";
            return Err(Error::Timeout { what, after: OPERATION, last: None, ambiguous: false });
        }
        Ok(records)
    }
}

fn consumer(client: &Client, group: &str, seed: u64) -> Result<Consumer, Error> {
    let mut config = ConsumerConfig::default().enable_auto_commit(false).group_id(group);
    client_settings::draw("consumer", CONSUMER_KEYS, seed, &mut config);
    client.consumer(config.auto_offset_reset(OffsetReset::Earliest))
}

pub(super) fn group_name(group: u32) -> String {
    format!("group-{group}")
}

/// Returns an upper bound on the stored size of a record with this value.
pub(crate) fn stored_at_most(value: u64) -> u64 {
    (padding(value) + MOST_BESIDE) as u64
}

#[async_trait]
impl LogClient for WaymarkClient {
    async fn append(&mut self, partition: u32, values: &[u64]) -> Vec<AppendResult> {
        let at = number(partition);
        self.append_all(values.iter().map(|value| record(*value).partition(at)).collect()).await
    }

    async fn follow(&mut self) -> io::Result<Vec<Read>> {
        let follower = self.follower().await.map_err(failed)?;
        let records = follower.poll(POLL).await.map_err(read_failed)?;
        let read = |record: &ConsumerRecord| Read {
            partition: u32::try_from(record.partition).unwrap_or(u32::MAX),
            offset: unsigned(record.offset),
            value: value_of(record),
        };
        Ok(records.iter().map(read).collect())
    }

    async fn read_all(&mut self, partition: u32) -> io::Result<Vec<(u64, u64)>> {
        let until = Instant::now() + 2 * OPERATION;
        let read = timeout_at(until, self.read_up_to_end(partition)).await;
        read.map_err(failed)?.map_err(read_failed)
    }

    async fn log_start(&mut self, partition: u32) -> io::Result<u64> {
        let at = (TOPIC, number(partition));
        let admin = self.admin().await?;
        let listed = admin.list_offsets([at], OffsetSpec::Earliest).await.map_err(failed)?;
        Ok(unsigned(listed.first().and_then(|listed| listed.offset).unwrap_or(0)))
    }

    async fn read_gone(&mut self, partition: u32, offset: u64) -> io::Result<Vec<(u64, u64)>> {
        let at = (TOPIC, number(partition));
        let config = ConsumerConfig::default().enable_auto_commit(false).group_id(NO_GROUP);
        let client = self.client().await.map_err(failed)?;
        let consumer = client.consumer(config.auto_offset_reset(OffsetReset::None));
        let consumer = consumer.map_err(failed)?;
        let offset = i64::try_from(offset).unwrap_or(i64::MAX);
        let read = async {
            consumer.assign_from([at], StartAt::Offset(offset)).await?;
            consumer.poll(OPERATION).await
        };
        match read.await {
            Ok(records) if records.is_empty() => Err(failed("neither a record nor a refusal")),
            Ok(records) => Ok(records
                .iter()
                .map(|record| (unsigned(record.offset), value_of(record)))
                .collect()),
            Err(Error::NoOffset { .. }) => Ok(Vec::new()),
            Err(error) => Err(read_failed(error)),
        }
    }

    async fn seek(&mut self, partition: u32, offset: u64) -> io::Result<()> {
        let offset = i64::try_from(offset).unwrap_or(i64::MAX);
        let follower = self.follower().await.map_err(failed)?;
        follower.seek((TOPIC, number(partition)), offset).map_err(failed)
    }

    async fn end_offset(&mut self, partition: u32) -> io::Result<u64> {
        let admin = self.admin().await?;
        let at = (TOPIC, number(partition));
        let listed = admin.list_offsets([at], OffsetSpec::Latest).await.map_err(failed)?;
        let offset = listed.first().and_then(|listed| listed.offset);
        offset.map(unsigned).ok_or_else(|| failed("an end without an offset"))
    }

    async fn committed(&mut self, group: u32, partition: u32) -> io::Result<u64> {
        let at = (TOPIC, number(partition));
        let committer = self.committer(group).await.map_err(failed)?;
        let committed = committer.committed([at]).await.map_err(failed)?;
        Ok(committed.values().next().map_or(0, |position| unsigned(position.offset)))
    }

    fn grpc(&mut self) -> &mut WaymarkClient {
        self
    }
}

/// The operations that use gRPC even if the client otherwise speaks Kafka's protocol.
impl WaymarkClient {
    /// Creates the partitions unless they exist. Returns once all of them are usable.
    pub(crate) async fn prepare(&mut self) -> io::Result<()> {
        let admin = self.admin().await?;
        // Use the minimum segment size, so that even a short run rolls segments.
        let topic = NewTopic::new(TOPIC).config("segment.bytes", SEGMENT_BYTES.to_string());
        let topic = self.topic.iter().fold(topic, |topic, (key, value)| topic.config(*key, *value));
        let topic = topic.partitions(number(PARTITIONS));
        match admin.create_topic(topic).await {
            Ok(_) => {}
            Err(error) if error.is(ErrorCode::TopicExists) => {}
            Err(error) => return Err(failed(error)),
        }
        let all = (0..PARTITIONS).map(|partition| (TOPIC, number(partition)));
        admin.list_offsets(all, OffsetSpec::Latest).await.map_err(failed)?;
        Ok(())
    }

    pub(crate) async fn append_keyed(&mut self, key: &[u8], values: &[u64]) -> Vec<AppendResult> {
        self.append_all(values.iter().map(|value| record(*value).key(key.to_vec())).collect()).await
    }

    /// Returns `true` if the commit was acknowledged; otherwise its outcome is unknown.
    pub(crate) async fn commit(&mut self, group: u32, partition: u32, offset: u64) -> bool {
        let Ok(committer) = self.committer(group).await else { return false };
        let offset = i64::try_from(offset).unwrap_or(i64::MAX);
        committer.commit_offsets([((TOPIC, number(partition)), offset)]).await.is_ok()
    }

    /// Commits `to` if `from` is the committed offset or `None`. Never retries.
    pub(crate) async fn commit_if(
        &mut self,
        group: u32,
        partition: u32,
        from: Option<u64>,
        to: u64,
    ) -> CallOutcome {
        let change = OffsetUpdate { group: group_name(group), partition, from, to };
        self.listener.commit(self.dial.clone(), &self.bootstrap, change).await
    }

    pub(crate) async fn move_leader(&mut self, partition: u32, to: u32) -> io::Result<()> {
        let admin = self.admin().await?;
        let at = TopicPartition::new(TOPIC, number(partition));
        let moves = [LeaderTransfer { at, to_node: Some(number(to)) }];
        let moved = admin.transfer_leaders(moves).await.map_err(failed)?;
        moved.into_iter().collect::<Result<Vec<()>, Error>>().map(drop).map_err(failed)
    }

    pub(crate) async fn change_cluster(&mut self, change: &ClusterChange) -> io::Result<()> {
        self.admin().await?.change_cluster(change).await.map(drop).map_err(failed)
    }

    pub(crate) async fn limit_logs(&mut self, bytes: Option<u32>) -> io::Result<()> {
        let admin = self.admin().await?;
        let key = "retention.bytes".to_owned();
        let change = match bytes {
            Some(bytes) => ConfigChange::Set(key, bytes.to_string()),
            None => ConfigChange::Delete(key),
        };
        admin.alter_configs(TOPIC, [change], None).await.map_err(failed)
    }

    /// Returns each node's digest up to `end`. Fails if a replica lags or is unreachable.
    pub(crate) async fn digests(
        &mut self,
        partition: u32,
        end: u64,
    ) -> io::Result<Vec<(u32, String)>> {
        let admin = self.admin().await?;
        let verdicts = admin.verify_replicas([TOPIC]).await.map_err(failed)?;
        let verdict = verdicts.iter().find(|verdict| verdict.at.partition == number(partition));
        let verdict = verdict.ok_or_else(|| failed("the partition was not compared"))?;
        if verdict.range.1 != i64::try_from(end).unwrap_or(i64::MAX) {
            let range = verdict.range;
            let why = format!("a replica is behind, or a record came late: {range:?}, of {end}");
            return Err(failed(why));
        }
        let replicas = verdict.replicas.iter().map(|replica| {
            let node = u32::try_from(replica.node_id).unwrap_or(u32::MAX);
            (node, replica.digest.clone())
        });
        let replicas: Vec<(u32, String)> = replicas.collect();
        if replicas.iter().any(|(_, digest)| digest.is_empty()) {
            return Err(failed("a replica did not answer"));
        }
        Ok(replicas)
    }
}
