//! The rows of bundles: tag 31, topic, partition, base offset.

use waymark_proto::ids::TopicPartition;

use super::key::{BUNDLE, KeyWriter, read_key};
use super::{RowError, read, row};
use crate::codec::tiering::{bundle, stored_bundle};
use crate::partition_table::Partitions;
use crate::reply::Row;
use crate::tiering::Bundle;

const FAMILY: &str = "bundle";

pub(super) fn drain(partitions: &mut Partitions, rows: &mut Vec<Row>) {
    for (at, base) in std::mem::take(&mut partitions.dirty_bundles) {
        let remote = partitions.by_id.get(&at).and_then(|partition| partition.remote.as_ref());
        let holding = remote.and_then(|remote| remote.holding(base));
        let message = holding.filter(|bundle| bundle.base_offset == base).map(stored_bundle);
        rows.push(row(KeyWriter::new(BUNDLE).partition(at).int64(base).finish(), message));
    }
}

fn decode(key: &[u8], value: &[u8]) -> Result<(TopicPartition, i64, Bundle), RowError> {
    let (at, base) = read_key(FAMILY, key, |key| Ok((key.partition()?, key.int64()?)))?;
    let bundle = bundle(Some(read(FAMILY, value)?));
    Ok((at, base, bundle.map_err(|source| RowError::Value { family: FAMILY, source })?))
}

/// Decodes a row if it is a bundle's, for those who need nothing else of a state.
///
/// # Errors
/// If such a row is malformed.
pub fn bundle_of(key: &[u8], value: &[u8]) -> Result<Option<(TopicPartition, Bundle)>, RowError> {
    let decoded = key.strip_prefix(&[BUNDLE]).map(|key| decode(key, value)).transpose()?;
    Ok(decoded.map(|(at, _, bundle)| (at, bundle)))
}

pub(super) fn load(partitions: &mut Partitions, key: &[u8], value: &[u8]) -> Result<(), RowError> {
    let (at, base, bundle) = decode(key, value)?;
    let impossible = |what| RowError::Impossible { family: FAMILY, what };
    let remote = partitions.by_id.get_mut(&at).and_then(|partition| partition.remote.as_mut());
    let remote = remote.ok_or(impossible("its partition is tiered"))?;
    let follows = remote.bundles.back().is_none_or(|last| last.next_offset == base);
    if !follows || bundle.base_offset != base || !(0..bundle.next_offset).contains(&base) {
        return Err(impossible("it begins where the one before it ends"));
    }
    remote.bundles.push_back(bundle);
    Ok(())
}
