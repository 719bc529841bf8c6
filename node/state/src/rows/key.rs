//! Row key encoding. Signed numbers have their sign bit flipped, so that keys sort numerically.

use waymark_proto::ids::{PartitionId, TopicId, TopicPartition};

use super::RowError;

pub(super) const LEADERS: u8 = 1;
pub(super) const PARTITION: u8 = 2;
pub(super) const PRODUCER: u8 = 3;
pub(super) const OFFSET: u8 = 4;
pub(super) const CATALOG: u8 = 5;
pub(super) const TOPIC: u8 = 6;
pub(super) const SHARD_ENTRY: u8 = 7;
pub(super) const DELETED: u8 = 8;
pub(super) const GROUPS: u8 = 9;
pub(super) const GROUP: u8 = 10;
pub(super) const GROUP_EVENT: u8 = 11;
pub(super) const FACT: u8 = 12;
pub(super) const INCARNATIONS: u8 = 13;
pub(super) const FEATURES: u8 = 14;
pub(super) const SUCCESSOR: u8 = 15;
pub(super) const ACL: u8 = 16;
pub(super) const USER: u8 = 17;
pub(super) const QUOTA: u8 = 18;
pub(super) const AUDIT_RECORD: u8 = 19;
pub(super) const TOPOLOGY: u8 = 20;
pub(super) const TRANSACTIONAL_ID: u8 = 21;
pub(super) const PARTICIPANT: u8 = 22;
pub(super) const FORGOTTEN_MARKERS: u8 = 23;
pub(super) const PENDING_OFFSETS: u8 = 24;
pub(super) const REGISTRY: u8 = 25;
pub(super) const SCHEMA: u8 = 26;
pub(super) const SUBJECT: u8 = 27;
pub(super) const SCHEMA_VERSION: u8 = 28;
pub(super) const SHARE_PARTITION: u8 = 29;
pub(super) const GROUP_CONFIGS: u8 = 30;
pub(super) const BUNDLE: u8 = 31;
pub(super) const LIMIT: u8 = 34;
pub(super) const OWNERS_DENIAL: u8 = 32;
pub(super) const ROLES: u8 = 33;
pub(super) const OLD_PASSWORDS: u8 = 35;
pub(super) const REVOKED_CERTIFICATE: u8 = 36;
pub(super) const AUDIT_TOPIC: u8 = 37;
pub(super) const ALLOWANCES: u8 = 40;
pub(super) const PAIRING: u8 = 41;
pub(super) const MIRROR_REPORT: u8 = 42;
pub(super) const DEFERRED: u8 = 43;
pub(super) const STAGED: u8 = 44;
pub(super) const COPIED_DEFAULTS: u8 = 45;
pub(super) const COPIED_TOPIC: u8 = 46;
pub(super) const COPIED_ERASURE: u8 = 47;
pub(super) const MOVE_RECORD: u8 = 48;
pub(super) const CARRIED_ROW: u8 = 49;
pub(super) const PARTITION_MOVES: u8 = 50;
pub(super) const PLACEMENT: u8 = 51;
pub(super) const GROUP_SUMMARY: u8 = 52;
pub(super) const GROUP_CONTENT: u8 = 53;

/// A key being written.
pub(super) struct KeyWriter(Vec<u8>);

impl KeyWriter {
    pub(super) fn new(tag: u8) -> Self {
        Self(vec![tag])
    }

    pub(super) fn topic(mut self, topic: TopicId) -> Self {
        self.0.extend_from_slice(&topic.0);
        self
    }

    pub(super) fn partition(self, at: TopicPartition) -> Self {
        let mut key = self.topic(at.topic);
        key.0.extend_from_slice(&(at.partition.0 ^ i32::MIN).to_be_bytes());
        key
    }

    pub(super) fn int64(mut self, number: i64) -> Self {
        self.0.extend_from_slice(&(number ^ i64::MIN).to_be_bytes());
        self
    }

    pub(super) fn uint32(mut self, number: u32) -> Self {
        self.0.extend_from_slice(&number.to_be_bytes());
        self
    }

    pub(super) fn uint64(mut self, number: u64) -> Self {
        self.0.extend_from_slice(&number.to_be_bytes());
        self
    }

    /// Appends length-prefixed text, so that no name is a prefix of another name's keys.
    pub(super) fn text(self, text: &str) -> Self {
        let mut key = self.uint32(u32::try_from(text.len()).unwrap_or(u32::MAX));
        key.0.extend_from_slice(text.as_bytes());
        key
    }

    pub(super) fn finish(self) -> Vec<u8> {
        self.0
    }
}

/// A key being read, its tag already taken.
pub(super) struct KeyReader<'a> {
    family: &'static str,
    rest: &'a [u8],
}

impl<'a> KeyReader<'a> {
    fn take(&mut self, len: usize) -> Result<&'a [u8], RowError> {
        let (taken, rest) = self.rest.split_at_checked(len).ok_or(RowError::Key(self.family))?;
        self.rest = rest;
        Ok(taken)
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], RowError> {
        let family = self.family;
        self.take(N)?.try_into().map_err(|_| RowError::Key(family))
    }

    pub(super) fn topic(&mut self) -> Result<TopicId, RowError> {
        Ok(TopicId(self.array()?))
    }

    pub(super) fn partition(&mut self) -> Result<TopicPartition, RowError> {
        let topic = self.topic()?;
        let partition = PartitionId(i32::from_be_bytes(self.array()?) ^ i32::MIN);
        Ok(TopicPartition { topic, partition })
    }

    pub(super) fn int64(&mut self) -> Result<i64, RowError> {
        Ok(i64::from_be_bytes(self.array()?) ^ i64::MIN)
    }

    pub(super) fn uint32(&mut self) -> Result<u32, RowError> {
        Ok(u32::from_be_bytes(self.array()?))
    }

    pub(super) fn uint64(&mut self) -> Result<u64, RowError> {
        Ok(u64::from_be_bytes(self.array()?))
    }

    pub(super) fn rest(&mut self) -> &'a [u8] {
        std::mem::take(&mut self.rest)
    }

    pub(super) fn text(&mut self) -> Result<&'a str, RowError> {
        let family = self.family;
        let len = usize::try_from(self.uint32()?).map_err(|_| RowError::Key(family))?;
        std::str::from_utf8(self.take(len)?).map_err(|_| RowError::Key(family))
    }
}

/// Parses the fields of a key and rejects trailing bytes.
pub(super) fn read_key<'a, T>(
    family: &'static str,
    key: &'a [u8],
    fields: impl FnOnce(&mut KeyReader<'a>) -> Result<T, RowError>,
) -> Result<T, RowError> {
    let mut reader = KeyReader { family, rest: key };
    let fields = fields(&mut reader)?;
    if reader.rest.is_empty() { Ok(fields) } else { Err(RowError::Key(family)) }
}
