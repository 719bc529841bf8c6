//! Reads one range of a partition without a consumer, for tools that browse or search a log.

use std::time::Duration;

use bytes::Bytes;
use waymark_macros::boxed_body;
use waymark_proto::transport::MAX_MESSAGE;
use waymark_proto::v1 as wire;
use wire::fetch_service_client::FetchServiceClient;

use super::Admin;
use crate::consumer::Decoder;
use crate::error::{Error, Result};
use crate::record::{ConsumerRecord, TopicPartition};
use crate::retry::{Repeat, Retry};
use crate::rpc;
use crate::server_error::check;

/// Room for the other fields of a response.
const ENVELOPE_BYTES: usize = 64 << 10;

/// The records of one read. They are decoded one at a time.
#[derive(Debug)]
#[non_exhaustive]
pub struct RecordsRead {
    /// The offset at which the next read begins.
    pub next_offset: i64,
    /// The stored bytes that were read.
    pub bytes: usize,
    first_offset: i64,
    decoder: Decoder,
}

impl RecordsRead {
    /// Returns the next record, or `None` after the last.
    ///
    /// # Errors
    /// [`Error::Corrupt`], after which no further record can be read.
    pub fn next_record(&mut self) -> Result<Option<ConsumerRecord>> {
        self.decoder.next_from(self.first_offset)
    }
}

impl Admin {
    /// Reads about `max_bytes` from an offset on, and at least one batch if there is one. Never
    /// waits for new records, though for those in the bucket, and commits nothing.
    ///
    /// # Errors
    /// When the offset is not in the log, the right to read is missing, or the partition's leader
    /// does not answer in time.
    #[boxed_body]
    pub async fn read_records(
        &self,
        at: &TopicPartition,
        offset: i64,
        max_bytes: i32,
    ) -> Result<RecordsRead> {
        let config = self.client.config();
        let mut retry = Retry::new("reading records", config, config.api_timeout, Repeat::Harmless);
        let mut is_first = true;
        loop {
            let timeout = retry.attempt_timeout(config.request_timeout);
            let attempt = Box::pin(self.read_from_leader(at, offset, max_bytes, timeout));
            let error = match tokio::time::timeout(timeout, attempt).await {
                Ok(Ok(read)) => return Ok(read),
                Ok(Err(error)) => error,
                Err(_) => retry.timeout(None, false),
            };
            // The first failure may only mean that the topic has changed since the last read.
            if !std::mem::take(&mut is_first) {
                retry.back_off(error, &config.random).await?;
            }
            let _or_again = Box::pin(self.client.refresh()).await;
        }
    }

    async fn read_from_leader(
        &self,
        at: &TopicPartition,
        offset: i64,
        max_bytes: i32,
        timeout: Duration,
    ) -> Result<RecordsRead> {
        let topic = self.client.topic(&at.topic, timeout).await?;
        let partitions = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        let known = usize::try_from(at.partition).ok().and_then(|it| topic.partitions.get(it));
        let leader = known.ok_or_else(|| Error::UnknownPartition { at: at.clone(), partitions })?;
        let link = leader.node.and_then(|node| self.client.bulk_link(node));
        let link = link.ok_or_else(|| rpc::stale_metadata(&at.topic))??;
        let request = wire::FetchRequest {
            positions: vec![wire::FetchPosition {
                topic_id: Bytes::copy_from_slice(&topic.id),
                partition: Some(at.partition),
                offset: Some(offset),
                ..Default::default()
            }],
            max_wait_ms: Some(0),
            max_bytes,
            max_message_bytes: (MAX_MESSAGE - ENVELOPE_BYTES).try_into().unwrap_or(i32::MAX),
            ..Default::default()
        };
        let mut service =
            FetchServiceClient::new(link.channel.clone()).max_decoding_message_size(MAX_MESSAGE);
        let answer = link.answer(service.fetch(link.call(request, timeout)).await)?;
        let data = answer.data.into_iter().next().unwrap_or_default();
        check(data.failure.as_ref())?;
        Ok(RecordsRead {
            next_offset: data.next_offset.unwrap_or(offset),
            bytes: data.batches.len(),
            first_offset: offset,
            decoder: Decoder::new(at.clone(), data.batches, true),
        })
    }
}
