//! Sends single Kafka requests to one node, where a library would hide the answer or never ask.

use bytes::{BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{
    MetadataRequest, MetadataResponse, RequestHeader, ResponseHeader, TopicName,
};
use kafka_protocol::protocol::{
    Decodable as _, Encodable as _, HeaderVersion as _, Request, StrBytes,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use waymark_client::Client;

use crate::cluster::{PATIENCE, eventually};

/// The client id of all these requests.
pub(super) const CLIENT_ID: &str = "single-requests";

pub(super) fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}

/// Returns the answer, or `None` if the node closes the connection.
pub(crate) async fn call<R: Request>(
    address: &str,
    version: i16,
    request: &R,
) -> Option<R::Response> {
    let mut body = BytesMut::new();
    request.encode(&mut body, version).unwrap();
    let mut answer = exchange::<R>(address, version, &body).await?;
    ResponseHeader::decode(&mut answer, R::Response::header_version(version)).unwrap();
    Some(R::Response::decode(&mut answer, version).unwrap())
}

/// As [`call`], with a body that is already encoded and an answer that is not decoded.
pub(super) async fn exchange<R: Request>(
    address: &str,
    version: i16,
    body: &[u8],
) -> Option<Bytes> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_client_id(Some(StrBytes::from_static_str(CLIENT_ID)));
    let mut frame = BytesMut::new();
    header.encode(&mut frame, R::header_version(version)).unwrap();
    frame.put_slice(body);
    let length = u32::try_from(frame.len()).unwrap().to_be_bytes();
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream.write_all(&[&length[..], &frame].concat()).await.unwrap();
    let length = timeout(PATIENCE, stream.read_u32()).await.unwrap().ok()?;
    let mut answer = vec![0; usize::try_from(length).unwrap()];
    stream.read_exact(&mut answer).await.unwrap();
    Some(answer.into())
}

/// Asks one node what it knows of the cluster and of a topic.
pub(super) async fn metadata(address: &str, topic: &str) -> Option<MetadataResponse> {
    let topics = vec![MetadataRequestTopic::default().with_name(Some(topic_name(topic)))];
    call(address, 12, &MetadataRequest::default().with_topics(Some(topics))).await
}

/// Returns the node that leads a topic's first partition.
pub(crate) async fn leader(client: &Client, topic: &str) -> u32 {
    eventually(&format!("{topic} has a leader"), async || {
        let partitions = client.admin().describe_topic(topic).await.unwrap().partitions;
        let leader = partitions.first().and_then(|partition| partition.leader);
        leader.map(|node| u32::try_from(node).unwrap()).ok_or(partitions)
    })
    .await
}

/// Returns the node that coordinates a group.
pub(crate) async fn coordinator(client: &Client, group: &str) -> u32 {
    eventually(&format!("{group} has a coordinator"), async || {
        let described = client.admin().describe_group(group).await;
        let node = described.as_ref().ok().and_then(|group| group.coordinator);
        node.map(|node| u32::try_from(node).unwrap()).ok_or(described)
    })
    .await
}
