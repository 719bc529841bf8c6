//! A Kafka protocol client, so that all faults and checkers also cover the nodes' Kafka listener.
//! An independent library encodes its batches. Operations without a Kafka request use the product's
//! own client.

mod connection;
mod coordinator;
mod member;
mod membership;
mod nodes;
mod producer;
mod reader;
mod reader_session;

use std::io;

pub use self::connection::KafkaConnection;
use self::coordinator::{committed, coordinator};
pub(super) use self::member::KafkaMember;
use self::nodes::KafkaNodes;
use self::producer::KafkaProducer;
use self::reader::{END, Positions, START, follow, list_offset, read_from};
use super::PARTITIONS;
use super::client::{WaymarkClient, group_name};
use super::translation::failed;
use crate::log_client::{AppendResult, LogClient, Read};
use crate::net::SimDial;
use async_trait::async_trait;

/// A workload client that uses Kafka's protocol.
#[derive(Debug)]
pub(super) struct KafkaClient {
    others: WaymarkClient,
    nodes: KafkaNodes,
    producer: KafkaProducer,
    positions: Positions,
}

impl KafkaClient {
    /// Creates a client for `nodes` nodes. `others` handles operations without a Kafka request.
    pub(super) fn new(nodes: u32, first: u32, others: WaymarkClient, dial: SimDial) -> Self {
        let nodes = KafkaNodes::new(nodes, first, dial);
        let positions = (0..PARTITIONS).map(|partition| (partition, 0)).collect();
        Self { others, nodes, producer: KafkaProducer::default(), positions }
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
        let name = group_name(group);
        let node = coordinator(&mut self.nodes, &name).await?;
        let told = committed(&mut self.nodes, node, &name, &[partition]).await?;
        Ok(told.get(&partition).copied().unwrap_or(0))
    }

    fn grpc(&mut self) -> &mut WaymarkClient {
        &mut self.others
    }
}
