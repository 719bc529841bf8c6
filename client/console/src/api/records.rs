//! Single records: showing one whole, producing one, and deleting them.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::Deserialize;
use serde_json::json;
use waymark_client::{DeleteRecordsBefore, ProducerConfig, ProducerRecord, TopicPartition};

use super::ApiCall;
use crate::response::{ApiError, ApiResult};
use crate::search::view::{self, WHOLE};
use crate::session::CHANGE_TIME;

const ERASURE_TIME: Duration = Duration::from_secs(45);

#[derive(Deserialize)]
struct RecordQuery {
    topic: String,
    partition: i32,
    offset: i64,
}

/// Bytes as the console shows them.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum GivenBytes {
    Text(String),
    Base64(String),
}

impl GivenBytes {
    fn decoded(self) -> ApiResult<Bytes> {
        match self {
            Self::Text(text) => Ok(text.into()),
            Self::Base64(text) => STANDARD
                .decode(text)
                .map(Bytes::from)
                .map_err(|it| ApiError::invalid(it.to_string())),
        }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewRecord {
    topic: String,
    partition: Option<i32>,
    key: Option<GivenBytes>,
    /// `None` is a tombstone.
    value: Option<GivenBytes>,
    #[serde(default)]
    headers: Vec<(GivenBytes, GivenBytes)>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordDeletion {
    topic: String,
    /// `None` is every partition.
    partition: Option<i32>,
    /// `None` is the end of the log.
    before: Option<i64>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct KeyToErase {
    topic: String,
    key: GivenBytes,
}

pub(super) async fn whole(call: &ApiCall) -> ApiResult {
    let RecordQuery { topic, partition, offset } = call.input()?;
    let at = TopicPartition::new(topic, partition);
    let mut read = call.session.reader().await?.read_records(&at, offset, 1).await?;
    let record = read.next_record()?.filter(|it| it.offset == offset).ok_or_else(|| {
        ApiError::not_found(format!("{at} has no record at offset {offset}: compaction has removed it, or it is not written yet"))
    })?;
    Ok(view::record(&record, &call.site.mask, WHOLE))
}

pub(super) async fn produce(call: &ApiCall) -> ApiResult {
    let NewRecord { topic, partition, key, value, headers } = call.input()?;
    let mut record =
        partition.into_iter().fold(ProducerRecord::new(topic), ProducerRecord::partition);
    record =
        key.map(GivenBytes::decoded).transpose()?.into_iter().fold(record, ProducerRecord::key);
    record =
        value.map(GivenBytes::decoded).transpose()?.into_iter().fold(record, ProducerRecord::value);
    for (name, value) in headers {
        record = record.header(name.decoded()?, value.decoded()?);
    }
    let config = ProducerConfig::default()
        .linger(Duration::ZERO)
        .max_block(CHANGE_TIME)
        .delivery_timeout(CHANGE_TIME);
    let producer = call.session.writer().await?.producer(config).await?;
    let receipt = producer.send_and_wait(record).await?;
    Ok(json!({
        "topic": &*receipt.at.topic, "partition": receipt.at.partition, "offset": receipt.offset,
        "durable_replicas": receipt.batch.durable_replicas, "replicas": receipt.batch.replicas,
    }))
}

pub(super) async fn delete(call: &ApiCall) -> ApiResult {
    let RecordDeletion { topic, partition, before } = call.input()?;
    let admin = call.session.writer().await?.admin();
    let partitions = match partition {
        Some(partition) => vec![partition],
        None => {
            admin.describe_topic(&topic).await?.partitions.iter().map(|it| it.partition).collect()
        }
    };
    let before = before.map_or(DeleteRecordsBefore::HighWatermark, DeleteRecordsBefore::Offset);
    let outcomes =
        admin.delete_records(partitions.iter().map(|it| ((topic.as_str(), *it), before))).await?;
    let done = outcomes.iter().filter(|it| it.is_ok()).count();
    match outcomes.into_iter().find_map(Result::err).map(ApiError::from) {
        Some(error) if done > 0 => {
            Err(error.advising("The records of the other partitions are deleted."))
        }
        Some(error) => Err(error),
        None => Ok(json!({ "partitions": done })),
    }
}

pub(super) async fn erase(call: &ApiCall) -> ApiResult {
    let KeyToErase { topic, key } = call.input()?;
    let erasure = call
        .session
        .writer()
        .await?
        .admin()
        .erase_key(&topic, key.decoded()?, ERASURE_TIME)
        .await?;
    Ok(
        json!({ "confirmed": erasure.is_confirmed(), "confirmed_nodes": erasure.confirmed_nodes, "pending": erasure.pending }),
    )
}
