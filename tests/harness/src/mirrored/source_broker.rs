//! Serves a scripted source over Kafka's protocol, in one version of each call that a mirror makes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use kafka_protocol::messages::fetch_request::FetchTopic;
use kafka_protocol::messages::fetch_response::{
    AbortedTransaction, FetchableTopicResponse, PartitionData,
};
use kafka_protocol::messages::list_groups_response::ListedGroup;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponsePartition, OffsetFetchResponseTopic,
};
use kafka_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use kafka_protocol::messages::{self as kafka, ApiKey, RequestHeader, ResponseHeader, TopicName};
use kafka_protocol::protocol::{
    Encodable as _, HeaderVersion as _, Request, StrBytes, decode_request_header_from_buffer,
};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::time::sleep;
use waymark_proto::transport::{BoxedIo, Connecting, Dial};

use super::source_log::{PRODUCER, ScriptedSource, SourceLog};

pub(super) const ADDRESS: &str = "source:9092";
pub(crate) const GROUP: &str = "mirrored";
/// The broker's default of `retention.ms`, which differs from Waymark's.
pub(crate) const RETENTION_MS: &str = "-1";
/// The one compacted topic, and for how long it keeps a tombstone.
pub(crate) const COMPACTED: &str = "keyed";
pub(crate) const DELETE_RETENTION_MS: u64 = 2_000;
/// Every fetch takes so long, whether it finds records or not.
const FETCH_TIME: Duration = Duration::from_millis(40);
/// Every other call takes so long.
const CALL_TIME: Duration = Duration::from_millis(2);
/// The most batches of a fetch.
const FETCHED_BATCHES: usize = 20;
/// Each call's version at Kafka 4, and at Redpanda 24.
const VERSIONS: [(ApiKey, i16, i16); 8] = [
    (ApiKey::Metadata, 12, 8),
    (ApiKey::Fetch, 13, 11),
    (ApiKey::ListOffsets, 7, 4),
    (ApiKey::OffsetForLeaderEpoch, 4, 4),
    (ApiKey::DescribeConfigs, 4, 4),
    (ApiKey::DescribeAcls, 3, 1),
    (ApiKey::ListGroups, 4, 4),
    (ApiKey::OffsetFetch, 7, 7),
];

/// Connects to a scripted source inside the caller's process.
#[derive(Debug, Clone, Default)]
pub(crate) struct SourceBroker(pub(crate) Arc<Mutex<ScriptedSource>>);

impl Dial for SourceBroker {
    fn connect(&self, _: &str) -> Connecting {
        let broker = self.clone();
        Box::pin(async move {
            let (near, far) = duplex(1 << 20);
            tokio::spawn(broker.serve(far));
            Ok(BoxedIo::new(near, None))
        })
    }
}

impl SourceBroker {
    async fn serve(self, mut stream: DuplexStream) -> io::Result<()> {
        loop {
            let mut frame = vec![0; stream.read_u32().await? as usize];
            stream.read_exact(&mut frame).await?;
            let mut body = Bytes::from(frame);
            let header = decode_request_header_from_buffer(&mut body).expect("a mirror's header");
            let is_fetch = header.request_api_key == ApiKey::Fetch as i16;
            sleep(if is_fetch { FETCH_TIME } else { CALL_TIME }).await;
            let Some(response) = answer(&self.0.lock(), &header, body) else { return Ok(()) };
            stream.write_u32(u32::try_from(response.len()).expect("a small response")).await?;
            stream.write_all(&response).await?;
        }
    }
}

fn answer(source: &ScriptedSource, header: &RequestHeader, body: Bytes) -> Option<BytesMut> {
    let call = (source, header, body);
    Some(match ApiKey::try_from(header.request_api_key).ok().filter(|_| !source.is_down)? {
        ApiKey::ApiVersions => respond(call, versions),
        ApiKey::Metadata => respond(call, metadata),
        ApiKey::Fetch => respond(call, fetch),
        ApiKey::ListOffsets => respond(call, list_offsets),
        ApiKey::OffsetForLeaderEpoch => respond(call, epoch_end),
        ApiKey::DescribeConfigs => respond(call, settings),
        ApiKey::DescribeAcls => respond(call, acls),
        ApiKey::ListGroups => respond(call, groups),
        ApiKey::OffsetFetch => respond(call, committed),
        _ => return None,
    })
}

fn respond<R: Request>(
    (source, header, mut body): (&ScriptedSource, &RequestHeader, Bytes),
    handler: fn(&ScriptedSource, &R) -> R::Response,
) -> BytesMut {
    let (version, mut frame) = (header.request_api_version, BytesMut::new());
    let request = R::decode(&mut body, version).expect("a mirror's request");
    let header = ResponseHeader::default().with_correlation_id(header.correlation_id);
    header.encode(&mut frame, R::Response::header_version(version)).expect("a header");
    handler(source, &request).encode(&mut frame, version).expect("a response of that version");
    frame
}

fn text(text: &'static str) -> StrBytes {
    StrBytes::from_static_str(text)
}

/// Returns the error of a call that names another epoch than the leader's.
fn fenced(log: &SourceLog, epoch: i32) -> i16 {
    match epoch.cmp(&log.epoch) {
        std::cmp::Ordering::Less => ResponseError::FencedLeaderEpoch.code(),
        std::cmp::Ordering::Equal => 0,
        std::cmp::Ordering::Greater => ResponseError::UnknownLeaderEpoch.code(),
    }
}

fn versions(source: &ScriptedSource, _: &kafka::ApiVersionsRequest) -> kafka::ApiVersionsResponse {
    let served = VERSIONS.map(|(key, newer, older)| {
        let version = if source.is_like_redpanda { older } else { newer };
        let served = ApiVersion::default().with_api_key(key as i16);
        served.with_min_version(version).with_max_version(version)
    });
    kafka::ApiVersionsResponse::default().with_api_keys(served.into())
}

fn metadata(source: &ScriptedSource, _: &kafka::MetadataRequest) -> kafka::MetadataResponse {
    let topics = source.logs.iter().map(|(name, log)| {
        MetadataResponseTopic::default()
            .with_name(Some(TopicName(text(name))))
            .with_topic_id(log.id)
            .with_partitions(vec![
                MetadataResponsePartition::default().with_leader_epoch(log.epoch),
            ])
    });
    let broker = MetadataResponseBroker::default().with_host(text("source")).with_port(9092);
    kafka::MetadataResponse::default()
        .with_cluster_id(Some(text("scripted")))
        .with_brokers(vec![broker])
        .with_topics(topics.collect())
}

fn fetch(source: &ScriptedSource, request: &kafka::FetchRequest) -> kafka::FetchResponse {
    let responses = request.topics.iter().map(|topic| {
        let response = FetchableTopicResponse::default()
            .with_topic_id(topic.topic_id)
            .with_topic(topic.topic.clone());
        response.with_partitions(vec![fetch_topic(source, topic)])
    });
    kafka::FetchResponse::default().with_responses(responses.collect())
}

fn fetch_topic(source: &ScriptedSource, topic: &FetchTopic) -> PartitionData {
    let failed = |code| PartitionData::default().with_error_code(code);
    let by_id = source.logs.values().find(|log| log.id == topic.topic_id);
    let Some(log) = by_id.or(source.logs.get(topic.topic.as_str())) else {
        return failed(ResponseError::UnknownTopicId.code());
    };
    let (epoch, from) =
        (topic.partitions[0].current_leader_epoch, topic.partitions[0].fetch_offset);
    if epoch != log.epoch {
        return failed(fenced(log, epoch));
    }
    if !(log.start..=log.end).contains(&from) {
        return failed(ResponseError::OffsetOutOfRange.code());
    }
    let batches = log.batches.values().filter(|batch| batch.last_offset >= from);
    let bytes = Vec::from_iter(batches.take(FETCHED_BATCHES).map(|batch| batch.bytes.clone()));
    let aborted = log.aborted.iter().filter(|(_, marker)| *marker >= from).map(|(first, _)| {
        AbortedTransaction::default().with_producer_id(PRODUCER.into()).with_first_offset(*first)
    });
    PartitionData::default()
        .with_log_start_offset(log.start)
        .with_high_watermark(log.end)
        .with_last_stable_offset(log.end)
        .with_aborted_transactions(Some(aborted.collect()))
        .with_records(Some(bytes.concat().into()))
}

fn list_offsets(
    source: &ScriptedSource,
    request: &kafka::ListOffsetsRequest,
) -> kafka::ListOffsetsResponse {
    let topic = &request.topics[0];
    let (log, wanted) = (&source.logs[topic.name.as_str()], &topic.partitions[0]);
    let found = ListOffsetsPartitionResponse::default()
        .with_error_code(fenced(log, wanted.current_leader_epoch))
        .with_offset(if wanted.timestamp == -2 { log.start } else { log.end });
    let topic = ListOffsetsTopicResponse::default().with_name(topic.name.clone());
    kafka::ListOffsetsResponse::default().with_topics(vec![topic.with_partitions(vec![found])])
}

fn epoch_end(
    source: &ScriptedSource,
    request: &kafka::OffsetForLeaderEpochRequest,
) -> kafka::OffsetForLeaderEpochResponse {
    let topic = &request.topics[0];
    let (log, wanted) = (&source.logs[topic.topic.as_str()], &topic.partitions[0]);
    let (epoch, end) = log.epoch_end(wanted.leader_epoch);
    let found = EpochEndOffset::default()
        .with_error_code(fenced(log, wanted.current_leader_epoch))
        .with_leader_epoch(epoch)
        .with_end_offset(end);
    let topic = OffsetForLeaderTopicResult::default().with_partitions(vec![found]);
    kafka::OffsetForLeaderEpochResponse::default().with_topics(vec![topic])
}

fn settings(
    source: &ScriptedSource,
    request: &kafka::DescribeConfigsRequest,
) -> kafka::DescribeConfigsResponse {
    let setting = |name, value: String| {
        DescribeConfigsResourceResult::default()
            .with_name(text(name))
            .with_value(Some(value.into()))
    };
    let results = request.resources.iter().map(|topic| {
        let mut configs = vec![setting("retention.ms", RETENTION_MS.to_owned())];
        let own = |name, value| setting(name, value).with_config_source(1);
        if topic.resource_name.as_str() == COMPACTED {
            configs.push(own("cleanup.policy", "compact".to_owned()));
            configs.push(own("delete.retention.ms", DELETE_RETENTION_MS.to_string()));
        } else if source.is_like_redpanda {
            configs.push(setting("delete.retention.ms", "-1".to_owned()));
        }
        let result = DescribeConfigsResult::default().with_configs(configs);
        result.with_resource_name(topic.resource_name.clone())
    });
    kafka::DescribeConfigsResponse::default().with_results(results.collect())
}

/// Allows a user to read every topic, except from one host. The numbers are Kafka's.
fn acls(_: &ScriptedSource, _: &kafka::DescribeAclsRequest) -> kafka::DescribeAclsResponse {
    let (topic, literal, read, allow, deny) = (2, 3, 3, 3, 2);
    let acls = [(allow, "*"), (deny, "192.0.2.1")].map(|(permission, host)| {
        let acl = AclDescription::default().with_principal(text("User:app")).with_host(text(host));
        acl.with_operation(read).with_permission_type(permission)
    });
    let topics = DescribeAclsResource::default().with_resource_type(topic).with_acls(acls.into());
    let topics = topics.with_resource_name(text("*")).with_pattern_type(literal);
    kafka::DescribeAclsResponse::default().with_resources(vec![topics])
}

fn groups(_: &ScriptedSource, _: &kafka::ListGroupsRequest) -> kafka::ListGroupsResponse {
    let group = ListedGroup::default().with_group_id(text(GROUP).into());
    kafka::ListGroupsResponse::default().with_groups(vec![group.with_group_state(text("Empty"))])
}

fn committed(source: &ScriptedSource, _: &kafka::OffsetFetchRequest) -> kafka::OffsetFetchResponse {
    let topics = source.committed.map(|(topic, offset)| {
        let partition = OffsetFetchResponsePartition::default().with_committed_offset(offset);
        let topic = OffsetFetchResponseTopic::default().with_name(TopicName(text(topic)));
        topic.with_partitions(vec![partition])
    });
    kafka::OffsetFetchResponse::default().with_topics(topics.into_iter().collect())
}
