//! A Kafka protocol client, so that all faults and checkers also cover the nodes' Kafka listener.
//! An independent library encodes its batches. Operations without a Kafka request use the product's
//! own client.

mod assigning_member;
mod committed_reader;
mod committer;
mod connection;
mod coordinator;
mod member;
mod membership;
mod metadata;
mod nodes;
mod pipeline;
mod producer;
mod read_epochs;
mod reader;
mod reader_session;
mod single_node;
mod transactional_producer;

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;

use async_trait::async_trait;

pub use self::assigning_member::ASSIGNED_BY_A_MEMBER;
pub(crate) use self::assigning_member::AssigningMember;
pub(crate) use self::committed_reader::{fetch_committed, group_offset};
pub(crate) use self::committer::PipeliningCommitter;
pub use self::connection::KafkaConnection;
use self::coordinator::GroupCoordinator;
pub(super) use self::member::KafkaMember;
pub(crate) use self::metadata::{probe_metadata, reported_epoch};
pub(crate) use self::nodes::KafkaNodes;
use self::producer::KafkaProducer;
pub(crate) use self::producer::first_batch_of;
use self::reader::{END, Positions, START, follow, list_offset, read_from};
pub use self::single_node::SERVED_BY_A_FOLLOWER;
pub(crate) use self::single_node::{probe_ends, probe_leaders};
pub(crate) use self::transactional_producer::{Dialect, TransactionalProducer};
use super::client::{WaymarkClient, group_name};
use super::translation::failed;
use crate::log_client::{AppendResult, LogClient, Read};

/// A workload client that uses Kafka's protocol.
#[derive(Debug)]
pub(super) struct KafkaClient {
    others: WaymarkClient,
    nodes: KafkaNodes,
    producer: KafkaProducer,
    positions: Positions,
    /// By group.
    coordinators: BTreeMap<u32, GroupCoordinator>,
}

impl KafkaClient {
    /// Creates a client that follows `partitions`. `others` handles operations without a Kafka
    /// request.
    pub(super) fn new(nodes: KafkaNodes, partitions: Range<u32>, others: WaymarkClient) -> Self {
        let positions = partitions.map(|partition| (partition, 0)).collect();
        let (producer, coordinators) = (KafkaProducer::default(), BTreeMap::new());
        Self { others, nodes, producer, positions, coordinators }
    }
}

#[async_trait]
impl LogClient for KafkaClient {
    async fn append(&mut self, partition: u32, values: &[u64]) -> Vec<AppendResult> {
        self.producer.append(&mut self.nodes, partition, values).await
    }

    async fn follow(&mut self) -> io::Result<Vec<Read>> {
        follow(&mut self.nodes, &mut self.positions).await
    }

    async fn seek(&mut self, partition: u32, offset: u64) -> io::Result<()> {
        self.positions.insert(partition, offset);
        Ok(())
    }

    async fn read_all(&mut self, partition: u32) -> io::Result<Vec<(u64, u64)>> {
        let start = list_offset(&mut self.nodes, partition, START).await?;
        let end = list_offset(&mut self.nodes, partition, END).await?;
        let (mut records, mut next) = (Vec::new(), start);
        while next < end {
            let read = read_from(&mut self.nodes, partition, next).await?.unwrap_or_default();
            let Some((last, _)) = read.last() else {
                return Err(failed("nothing is read before the end"));
            };
            next = last + 1;
            records.extend(read);
        }
        if list_offset(&mut self.nodes, partition, START).await? != start {
            // Records that retention deletes during the read must not look like a gap.
            return Err(failed("the partition was cut short meanwhile"));
        }
        Ok(records)
    }

    async fn log_start(&mut self, partition: u32) -> io::Result<u64> {
        list_offset(&mut self.nodes, partition, START).await
    }

    async fn end_offset(&mut self, partition: u32) -> io::Result<u64> {
        list_offset(&mut self.nodes, partition, END).await
    }

    async fn read_gone(&mut self, partition: u32, offset: u64) -> io::Result<Vec<(u64, u64)>> {
        match read_from(&mut self.nodes, partition, offset).await? {
            Some(records) if records.is_empty() => Err(failed("neither a record nor a refusal")),
            read => Ok(read.unwrap_or_default()),
        }
    }

    async fn committed(&mut self, group: u32, partition: u32) -> io::Result<u64> {
        let new = || GroupCoordinator::new(group_name(group), &self.nodes);
        let coordinator = self.coordinators.entry(group).or_insert_with(new);
        coordinator.connect(&mut self.nodes).await?;
        let told = coordinator.committed(&[partition]).await?;
        Ok(told.get(&partition).and_then(|offset| u64::try_from(*offset).ok()).unwrap_or(0))
    }

    fn grpc(&mut self) -> &mut WaymarkClient {
        &mut self.others
    }
}
