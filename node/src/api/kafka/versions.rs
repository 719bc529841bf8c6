//! The supported Kafka APIs and versions: the single table, the `ApiVersions` responses built from
//! it, and the headers of each version.

use bytes::{Buf, Bytes};
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::{ApiKey, ApiVersionsResponse, RequestHeader};
use kafka_protocol::protocol::{Decodable, HeaderVersion, StrBytes};

use super::Unanswerable;
use super::error_codes::UNSUPPORTED_VERSION;

/// An API and its advertised version range.
struct Served {
    key: ApiKey,
    least: i16,
    most: i16,
}

const fn served(key: ApiKey, least: i16, most: i16) -> Served {
    Served { key, least, most }
}

/// Clients infer features from this list. Produce is advertised from version 0, although versions
/// below 3 are refused, because librdkafka up to 2.11 otherwise disables compression.
const TABLE: [Served; 37] = [
    served(ApiKey::Produce, 0, 13),
    served(ApiKey::Fetch, 4, 16),
    served(ApiKey::ListOffsets, 1, 8),
    served(ApiKey::Metadata, 0, 13),
    served(ApiKey::OffsetCommit, 2, 9),
    served(ApiKey::OffsetFetch, 1, 9),
    served(ApiKey::FindCoordinator, 0, 6),
    served(ApiKey::JoinGroup, 0, 9),
    served(ApiKey::Heartbeat, 0, 4),
    served(ApiKey::LeaveGroup, 0, 5),
    served(ApiKey::SyncGroup, 0, 5),
    served(ApiKey::DescribeGroups, 0, 6),
    served(ApiKey::ListGroups, 0, 5),
    served(ApiKey::SaslHandshake, 0, 1),
    served(ApiKey::ApiVersions, 0, 4),
    served(ApiKey::CreateTopics, 2, 7),
    served(ApiKey::DeleteTopics, 1, 6),
    served(ApiKey::DeleteRecords, 0, 2),
    served(ApiKey::InitProducerId, 0, 5),
    served(ApiKey::OffsetForLeaderEpoch, 2, 4),
    served(ApiKey::DescribeAcls, 1, 3),
    served(ApiKey::CreateAcls, 1, 3),
    served(ApiKey::DeleteAcls, 1, 3),
    served(ApiKey::DescribeConfigs, 1, 4),
    served(ApiKey::AlterConfigs, 0, 2),
    served(ApiKey::CreatePartitions, 0, 3),
    served(ApiKey::DeleteGroups, 0, 2),
    served(ApiKey::ElectLeaders, 0, 2),
    served(ApiKey::IncrementalAlterConfigs, 0, 1),
    served(ApiKey::ListPartitionReassignments, 0, 0),
    served(ApiKey::OffsetDelete, 0, 0),
    served(ApiKey::DescribeCluster, 0, 2),
    served(ApiKey::DescribeLogDirs, 1, 4),
    served(ApiKey::DescribeProducers, 0, 0),
    served(ApiKey::DescribeTopicPartitions, 0, 0),
    served(ApiKey::ConsumerGroupHeartbeat, 0, 1),
    served(ApiKey::ConsumerGroupDescribe, 0, 1),
];
/// First version of Produce that carries the current batch format.
const LEAST_PRODUCE: i16 = 3;

/// The header of a request.
#[derive(Debug)]
pub(super) struct CallHeader {
    pub(super) key: ApiKey,
    pub(super) version: i16,
    pub(super) correlation: i32,
    pub(super) client: Option<StrBytes>,
}

/// The result of parsing a request header.
#[derive(Debug)]
pub(super) enum Opening {
    /// A request that is served.
    Served(CallHeader),
    /// An `ApiVersions` request in an unknown version. The response lists the known ones.
    NewerVersions { correlation: i32 },
}

/// Parses the header and advances `frame` past it.
pub(super) fn open(frame: &mut Bytes) -> Result<Opening, Unanswerable> {
    if frame.len() < 8 {
        return Err(Unanswerable::Never("a request is shorter than its header".to_owned()));
    }
    let mut fixed = frame.clone();
    let (number, version, correlation) = (fixed.get_i16(), fixed.get_i16(), fixed.get_i32());
    let unknown =
        || Unanswerable::Never(format!("call {number} in version {version} is not served"));
    let key = ApiKey::try_from(number).map_err(|()| unknown())?;
    let row = TABLE.iter().find(|row| row.key == key).ok_or_else(unknown)?;
    let least = if key == ApiKey::Produce { LEAST_PRODUCE } else { row.least };
    if key == ApiKey::ApiVersions && version > row.most {
        return Ok(Opening::NewerVersions { correlation });
    }
    if !(least..=row.most).contains(&version) {
        return Err(unknown());
    }
    let header = RequestHeader::decode(frame, key.request_header_version(version));
    let header =
        header.map_err(|error| Unanswerable::Never(format!("a header cannot be read: {error}")))?;
    Ok(Opening::Served(CallHeader { key, version, correlation, client: header.client_id }))
}

/// Returns the response that lists all supported APIs.
pub(super) fn all() -> ApiVersionsResponse {
    ApiVersionsResponse::default().with_api_keys(TABLE.iter().map(advertised).collect())
}

/// Returns the response for a client newer than this node, which then retries in a shared version.
pub(super) fn of_this_call() -> ApiVersionsResponse {
    let row = TABLE.iter().find(|row| row.key == ApiKey::ApiVersions);
    ApiVersionsResponse::default()
        .with_error_code(UNSUPPORTED_VERSION)
        .with_api_keys(row.into_iter().map(advertised).collect())
}

fn advertised(row: &Served) -> ApiVersion {
    let Served { key, least, most } = row;
    ApiVersion::default().with_api_key(*key as i16).with_min_version(*least).with_max_version(*most)
}

/// Returns the version of a response header. That of `ApiVersions` never has tagged fields, because
/// a client must parse it before it knows what the node supports.
pub(super) fn response_header<T: HeaderVersion>(version: i16) -> i16 {
    T::header_version(version)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_bytes_make_the_reader_of_headers_panic() {
        bolero::check!().for_each(|bytes: &[u8]| drop(open(&mut Bytes::copy_from_slice(bytes))));
    }

    #[test]
    fn the_library_reads_every_version_that_clients_are_told() {
        for Served { key, least, most } in &TABLE {
            let known = key.valid_versions();
            let least = if *key == ApiKey::Produce { LEAST_PRODUCE } else { *least };
            assert!(known.min <= least && *most <= known.max, "{key:?}: {known:?}");
        }
    }
}
