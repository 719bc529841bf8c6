//! Calls on the topics that come and go beside the workload's topic. Never retries.

use std::io;

use waymark_client_core::{Error, NewTopic, ProducerRecord};

use super::client::WaymarkClient;
use super::translation::{failed, number};

pub(crate) fn side_topic(topic: u32) -> String {
    format!("side-{topic}")
}

impl WaymarkClient {
    pub(crate) async fn create_topic(&mut self, topic: u32, partitions: u32) -> io::Result<()> {
        let admin = self.admin().await?;
        let topic = NewTopic::new(side_topic(topic)).partitions(number(partitions));
        admin.create_topic(topic).await.map(drop).map_err(failed)
    }

    pub(crate) async fn grow_topic(&mut self, topic: u32, partitions: u32) -> io::Result<()> {
        let admin = self.admin().await?;
        admin.add_partitions(&side_topic(topic), number(partitions)).await.map_err(failed)
    }

    pub(crate) async fn write_to_topic(&mut self, topic: u32, partition: u32) -> io::Result<()> {
        let record = ProducerRecord::new(side_topic(topic)).partition(number(partition));
        let producer = self.producer().await.map_err(failed)?;
        let sent = producer.send(record.value(b"side".to_vec())).await.map_err(failed)?;
        sent.await.map(drop).map_err(failed)
    }

    pub(crate) async fn delete_topic(&mut self, topic: u32) -> io::Result<()> {
        let admin = self.admin().await?;
        let gone = admin.delete_topics([side_topic(topic)]).await.map_err(failed)?;
        gone.into_iter().collect::<Result<Vec<()>, Error>>().map(drop).map_err(failed)
    }

    pub(crate) async fn look_up_topic(&mut self, topic: u32) -> io::Result<Option<u32>> {
        let admin = self.admin().await?;
        let partitions = admin.count_partitions(&side_topic(topic)).await.map_err(failed)?;
        Ok(partitions.map(|count| u32::try_from(count).unwrap_or(u32::MAX)))
    }
}
