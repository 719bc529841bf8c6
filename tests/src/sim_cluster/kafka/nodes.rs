//! A Kafka client's connections and its cache of partition leaders. Ignores metadata with a stale
//! leader epoch.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{MetadataRequest, TopicName};
use kafka_protocol::protocol::{Request, StrBytes};
use tokio::time::timeout;

use super::super::TOPIC;
use super::super::translation::failed;
use super::connection::KafkaConnection;
use crate::net::SimDial;

/// Timeout of one attempt.
pub(super) const ATTEMPT: Duration = Duration::from_secs(1);
const METADATA: i16 = 12;
/// Longer, because nodes delay metadata responses after a leader has died.
const METADATA_ATTEMPT: Duration = Duration::from_secs(3);

/// A partition's leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Leader {
    pub(super) node: u32,
    pub(super) epoch: i32,
}

#[derive(Debug)]
pub(super) struct KafkaNodes {
    dial: SimDial,
    count: u32,
    /// The node that receives metadata requests.
    asked: u32,
    leaders: BTreeMap<u32, Leader>,
    /// Whether the cached leaders need a refresh.
    is_outdated: bool,
    connections: BTreeMap<u32, KafkaConnection>,
}

pub(super) fn topic() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}

impl KafkaNodes {
    pub(super) fn new(count: u32, first: u32, dial: SimDial) -> Self {
        let (leaders, connections) = (BTreeMap::new(), BTreeMap::new());
        Self { dial, count, asked: first, leaders, is_outdated: true, connections }
    }

    /// Makes the next leader lookup refresh the metadata.
    pub(super) fn forget_leaders(&mut self) {
        self.is_outdated = true;
    }

    pub(super) async fn leader(&mut self, partition: u32) -> io::Result<Leader> {
        if self.is_outdated {
            self.refresh_leaders().await?;
        }
        self.leaders.get(&partition).copied().ok_or_else(|| {
            self.is_outdated = true;
            failed("nobody leads the partition")
        })
    }

    async fn refresh_leaders(&mut self) -> io::Result<()> {
        let wanted = MetadataRequestTopic::default().with_name(Some(topic()));
        let request = MetadataRequest::default().with_topics(Some(vec![wanted]));
        let answer = self.call_any(&request, METADATA).await?;
        for told in answer.topics.iter().flat_map(|topic| &topic.partitions) {
            let Ok(partition) = u32::try_from(told.partition_index) else { continue };
            let known = self.leaders.get(&partition).map_or(i32::MIN, |leader| leader.epoch);
            // Neither a lower epoch nor another leader in the same one is a fault: a node may lag,
            // and a leader that is deposed before its first entry leaves its epoch to the next.
            if told.leader_epoch < known {
                continue;
            }
            match u32::try_from(told.leader_id.0) {
                Ok(node) => {
                    self.leaders.insert(partition, Leader { node, epoch: told.leader_epoch });
                }
                Err(_) => drop(self.leaders.remove(&partition)),
            }
        }
        self.is_outdated = false;
        Ok(())
    }

    /// Sends a request to any node. After a failure, the next call uses another node.
    pub(super) async fn call_any<R: Request>(
        &mut self,
        request: &R,
        version: i16,
    ) -> io::Result<R::Response> {
        let answer = self.call_within(METADATA_ATTEMPT, self.asked, request, version).await;
        if answer.is_err() {
            self.asked = self.asked % self.count + 1;
        }
        answer
    }

    pub(super) async fn call<R: Request>(
        &mut self,
        node: u32,
        request: &R,
        version: i16,
    ) -> io::Result<R::Response> {
        self.call_within(ATTEMPT, node, request, version).await
    }

    async fn call_within<R: Request>(
        &mut self,
        patience: Duration,
        node: u32,
        request: &R,
        version: i16,
    ) -> io::Result<R::Response> {
        let called = timeout(patience, async {
            let mut connection = self.take(node).await?;
            let answer = connection.call(request, version).await?;
            Ok::<_, io::Error>((connection, answer))
        });
        let (connection, answer) = called.await.map_err(failed)??;
        self.put_back(node, connection);
        Ok(answer)
    }

    /// Takes or opens the connection to a node. The caller must put it back with no request in
    /// flight, or drop it.
    pub(super) async fn take(&mut self, node: u32) -> io::Result<KafkaConnection> {
        match self.connections.remove(&node) {
            Some(open) => Ok(open),
            None => KafkaConnection::open(&self.dial, node).await,
        }
    }

    pub(super) fn put_back(&mut self, node: u32, connection: KafkaConnection) {
        self.connections.insert(node, connection);
    }
}
