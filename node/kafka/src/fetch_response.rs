//! A custom encoder for Fetch responses, because the library would copy every record once more.
//! Tests check the layout against the library's decoder.

use bytes::BufMut;
use kafka_protocol::messages;
use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::produce_response::NodeEndpoint;
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;
use waymark_node_broker::logs::Watermarks;
use waymark_node_storage::pieces::Pieces;
use waymark_proto::ids::NodeId;

use super::metadata::broker;
use super::piece_writer::{PieceWriter, in_field};
use super::response::Response;
use super::versions::response_header;

/// First version with a top-level error code.
const WHOLE_ERROR: i16 = 7;
/// First version with the log start offset.
const LOG_START: i16 = 5;
/// First version with the preferred read replica.
const PREFERRED_REPLICA: i16 = 11;
/// First version with compact lengths and tagged fields.
const FLEXIBLE: i16 = 12;
/// First version with topic ids.
const BY_ID: i16 = 13;
/// First version with the addresses of the leaders that it names.
const WITH_ENDPOINTS: i16 = 16;
/// Numbers of tagged fields.
const NODE_ENDPOINTS: u32 = 0;
const DIVERGING_EPOCH: u32 = 0;
const CURRENT_LEADER: u32 = 1;

/// A Fetch response before encoding.
#[derive(Debug, Default)]
pub(super) struct FetchResponse {
    pub(super) error_code: i16,
    /// The fetch session's id, or 0 if there is no session.
    pub(super) session_id: i32,
    pub(super) throttle_ms: i32,
    pub(super) topics: Vec<FetchedTopic>,
    /// The addresses of the named leaders, which may be new to the client.
    pub(super) endpoints: Vec<NodeEndpoint>,
}

/// A partition as requests name it.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct PartitionName {
    pub(super) topic: TopicName,
    pub(super) topic_id: Uuid,
    pub(super) index: i32,
}

/// One topic of a response, identified as in the request.
#[derive(Debug)]
pub(super) struct FetchedTopic {
    pub(super) name: StrBytes,
    pub(super) id: Uuid,
    pub(super) partitions: Vec<FetchedPartition>,
}

/// One partition of a response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FetchedPartition {
    pub(super) index: i32,
    pub(super) error_code: i16,
    pub(super) high_watermark: i64,
    pub(super) last_stable_offset: i64,
    pub(super) log_start: i64,
    /// The producer id and the first offset of each aborted transaction in `records`.
    pub(super) aborted: Vec<(i64, i64)>,
    /// The epoch and end offset at which the client's log diverges from this one.
    pub(super) diverging: Option<(i32, i64)>,
    /// The current leader and its epoch, if this node is not the leader.
    pub(super) leader: Option<(NodeId, i32)>,
    /// The follower from which the client should read instead.
    pub(super) preferred_replica: Option<NodeId>,
    /// Whole batches, as stored.
    pub(super) records: Pieces,
}

impl FetchedPartition {
    pub(super) fn at(index: i32, marks: Watermarks, records: Pieces) -> Self {
        let Watermarks { log_start, high_watermark, last_stable_offset, .. } = marks;
        Self {
            index,
            error_code: 0,
            high_watermark,
            last_stable_offset,
            log_start,
            aborted: Vec::new(),
            diverging: None,
            leader: None,
            preferred_replica: None,
            records,
        }
    }

    pub(super) fn refused(index: i32, error_code: i16) -> Self {
        let nowhere = Watermarks {
            download: None,
            log_start: -1,
            high_watermark: -1,
            last_stable_offset: -1,
            leader_epoch: -1,
        };
        Self { error_code, ..Self::at(index, nowhere, Pieces::default()) }
    }

    /// Whether the entry carries more than watermarks.
    pub(super) fn must_be_sent(&self) -> bool {
        self.error_code != 0
            || self.diverging.is_some()
            || self.preferred_replica.is_some()
            || !self.records.is_empty()
    }
}

impl FetchResponse {
    /// Adds a partition, reusing the last topic entry if it matches.
    pub(super) fn add(&mut self, name: &PartitionName, read: FetchedPartition) {
        match self.topics.last_mut() {
            Some(last) if last.name == name.topic.0 && last.id == name.topic_id => {
                last.partitions.push(read);
            }
            _ => self.topics.push(FetchedTopic {
                name: name.topic.0.clone(),
                id: name.topic_id,
                partitions: vec![read],
            }),
        }
    }

    /// Returns the leaders that the refused partitions name.
    pub(super) fn leaders(&self) -> Vec<NodeId> {
        let partitions = self.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.filter_map(|partition| Some(partition.leader?.0)).collect()
    }

    pub(super) fn encode(self, version: i16) -> Response {
        let mut out = PieceWriter::new(version >= FLEXIBLE);
        out.open.put_i32(self.throttle_ms);
        if version >= WHOLE_ERROR {
            out.open.put_i16(self.error_code);
            out.open.put_i32(self.session_id);
        }
        out.count(self.topics.len());
        for topic in self.topics {
            if version >= BY_ID {
                out.open.put_slice(topic.id.as_bytes());
            } else {
                out.string(&topic.name);
            }
            out.count(topic.partitions.len());
            topic.partitions.into_iter().for_each(|partition| out.partition(partition, version));
            out.no_tags();
        }
        if version >= WITH_ENDPOINTS && !self.endpoints.is_empty() {
            out.tagged_endpoints(&self.endpoints);
        } else {
            out.no_tags();
        }
        let header = response_header::<messages::FetchResponse>(version);
        Response { header, pieces: out.end() }
    }
}

impl PieceWriter {
    fn partition(&mut self, mut partition: FetchedPartition, version: i16) {
        self.open.put_i32(partition.index);
        self.open.put_i16(partition.error_code);
        self.open.put_i64(partition.high_watermark);
        self.open.put_i64(partition.last_stable_offset);
        if version >= LOG_START {
            self.open.put_i64(partition.log_start);
        }
        self.aborted(&partition.aborted);
        if version >= PREFERRED_REPLICA {
            self.open.put_i32(partition.preferred_replica.map_or(-1, |node| broker(node).0));
        }
        self.records(std::mem::take(&mut partition.records).into_vec());
        if self.flexible {
            self.tags(&partition);
        }
    }

    fn aborted(&mut self, all: &[(i64, i64)]) {
        if all.is_empty() {
            return self.no_array();
        }
        self.count(all.len());
        for (producer_id, first_offset) in all {
            self.open.put_i64(*producer_id);
            self.open.put_i64(*first_offset);
            self.no_tags();
        }
    }

    fn tags(&mut self, partition: &FetchedPartition) {
        let FetchedPartition { diverging, leader, .. } = *partition;
        self.varint(u32::from(diverging.is_some()) + u32::from(leader.is_some()));
        if let Some((epoch, end_offset)) = diverging {
            self.tag(DIVERGING_EPOCH, size_of::<i32>() + size_of::<i64>());
            self.open.put_i32(epoch);
            self.open.put_i64(end_offset);
            self.no_tags();
        }
        if let Some((node, epoch)) = leader {
            self.tag(CURRENT_LEADER, 2 * size_of::<i32>());
            self.open.put_i32(broker(node).0);
            self.open.put_i32(epoch);
            self.no_tags();
        }
    }

    /// Writes the response's only tagged field.
    fn tagged_endpoints(&mut self, endpoints: &[NodeEndpoint]) {
        let mut field = Self::new(true);
        field.endpoints(endpoints);
        self.varint(1);
        self.varint(NODE_ENDPOINTS);
        self.varint(in_field(field.open.len()));
        self.open.put(field.open);
    }

    /// Writes the header of a tagged field of `bytes` bytes, plus one for its own empty tag list.
    fn tag(&mut self, number: u32, bytes: usize) {
        self.varint(number);
        self.varint(in_field(bytes + 1));
    }
}

#[cfg(test)]
mod tests {
    use bytes::Buf as _;
    use bytes::Bytes;
    use kafka_protocol::protocol::Decodable as _;
    use proptest::prelude::*;

    use super::*;

    fn partition() -> impl Strategy<Value = FetchedPartition> {
        let records = proptest::collection::vec(any::<u8>(), 0..300);
        let numbers = (0..i32::MAX, -1..120i16, any::<i64>(), any::<i64>());
        let (diverging, leader) =
            (any::<Option<(i32, i64)>>(), proptest::option::of((1..99u32, 0..9)));
        (numbers, diverging, leader, records).prop_map(|(numbers, diverging, leader, records)| {
            let (index, error_code, high_watermark, log_start) = numbers;
            let leader = leader.map(|(node, epoch)| (NodeId(node), epoch));
            let records = Pieces::from(Bytes::from(records));
            FetchedPartition {
                index,
                error_code,
                high_watermark,
                log_start,
                diverging,
                leader,
                preferred_replica: (index % 2 == 0).then_some(NodeId(3)),
                records,
                last_stable_offset: high_watermark / 2,
                aborted: vec![(log_start, high_watermark); index.unsigned_abs() as usize % 3],
            }
        })
    }

    /// Converts the library's decoded response back to our types.
    fn read_back(read: messages::FetchResponse) -> Vec<Vec<FetchedPartition>> {
        let partition = |data: messages::fetch_response::PartitionData| FetchedPartition {
            index: data.partition_index,
            error_code: data.error_code,
            high_watermark: data.high_watermark,
            log_start: data.log_start_offset,
            last_stable_offset: data.last_stable_offset,
            aborted: data
                .aborted_transactions
                .iter()
                .flatten()
                .map(|it| (it.producer_id.0, it.first_offset))
                .collect(),
            diverging: Some((data.diverging_epoch.epoch, data.diverging_epoch.end_offset))
                .filter(|end| *end != (-1, -1)),
            leader: u32::try_from(data.current_leader.leader_id.0)
                .ok()
                .map(|node| (NodeId(node), data.current_leader.leader_epoch)),
            preferred_replica: u32::try_from(data.preferred_read_replica.0).ok().map(NodeId),
            records: data.records.expect("never missing").into(),
        };
        let topics = read.responses.into_iter();
        topics.map(|topic| topic.partitions.into_iter().map(partition).collect()).collect()
    }

    proptest! {
        #[test]
        fn the_library_reads_what_is_written(
            version in 4..=16i16,
            topics in proptest::collection::vec(proptest::collection::vec(partition(), 0..4), 0..4),
        ) {
            let written = FetchResponse {
                throttle_ms: 0,
                error_code: 0,
                session_id: 9,
                endpoints: vec![NodeEndpoint::default().with_host("n".into()).with_port(7); topics.len()],
                topics: topics.iter().map(|partitions| FetchedTopic {
                    name: StrBytes::from_static_str("orders"),
                    id: Uuid::from_u128(7),
                    partitions: partitions.clone(),
                }).collect(),
            };
            let mut frame = written.encode(version).framed(5);
            let mut bytes = frame.copy_to_bytes(frame.remaining());
            let (length, correlation) = (bytes.get_i32(), bytes.get_i32());
            prop_assert_eq!((length, correlation), (i32::try_from(bytes.len()).unwrap() + 4, 5));
            if version >= FLEXIBLE {
                prop_assert_eq!(bytes.get_u8(), 0);
            }
            let read = messages::FetchResponse::decode(&mut bytes, version).unwrap();
            prop_assert!(bytes.is_empty());
            prop_assert_eq!(read.session_id, if version >= WHOLE_ERROR { 9 } else { 0 });
            let endpoints = read.node_endpoints.iter().filter(|it| (&*it.host, it.port) == ("n", 7));
            prop_assert_eq!(endpoints.count(), if version >= WITH_ENDPOINTS { topics.len() } else { 0 });
            let expected: Vec<Vec<_>> = topics.into_iter().map(|partitions| {
                partitions.into_iter().map(|sent| FetchedPartition {
                    log_start: if version >= LOG_START { sent.log_start } else { -1 },
                    diverging: sent.diverging.filter(|end| version >= FLEXIBLE && *end != (-1, -1)),
                    leader: sent.leader.filter(|_| version >= FLEXIBLE),
                    preferred_replica: sent.preferred_replica.filter(|_| version >= PREFERRED_REPLICA),
                    ..sent
                }).collect()
            }).collect();
            prop_assert_eq!(read_back(read), expected);
        }
    }
}
