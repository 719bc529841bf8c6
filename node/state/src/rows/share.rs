//! The rows of share groups: tag 29, topic, partition and group, for a share partition; tag 30,
//! group, for its settings on shard 0.

use waymark_proto::stored::{GroupConfigsRow, SharePartitionRow, StoredGroupConfig};

use super::key::{GROUP_CONFIGS, KeyReader, KeyWriter, SHARE_PARTITION, read_key};
use super::{RowError, read, row};
use crate::catalog::Catalog;
use crate::codec::DecodeError;
use crate::codec::share::{letters, range, stored_letters, stored_range};
use crate::reply::Row;
use crate::shard::ShardState;
use crate::share::{ShareKey, SharePartition, SharePartitions, ShareTotals};

const FAMILY: &str = "share group";

pub(super) fn drain(state: &mut ShardState, rows: &mut Vec<Row>) {
    let first = rows.len();
    for share in std::mem::take(&mut state.shares.dirty) {
        let key = KeyWriter::new(SHARE_PARTITION).partition(share.at).text(&share.group);
        rows.push(row(key.finish(), state.share_partition(&share).map(to_stored)));
    }
    if let Some(catalog) = &mut state.catalog {
        for group in std::mem::take(&mut catalog.dirty.group_configs) {
            let config = |(key, value)| StoredGroupConfig { key, value: Some(value) };
            let message = catalog.group_configs.get(&group).cloned().map(|configs| {
                let creator = catalog.settings_creator(&group).to_owned();
                GroupConfigsRow { configs: configs.into_iter().map(config).collect(), creator }
            });
            rows.push(row(KeyWriter::new(GROUP_CONFIGS).text(&group).finish(), message));
        }
    }
    rows[first..].sort_by(|a, b| a.key.cmp(&b.key));
}

fn to_stored(share: &SharePartition) -> SharePartitionRow {
    let ranges = share.unfinished.iter().map(|(offsets, record)| (offsets.clone(), Some(*record)));
    SharePartitionRow {
        epoch: share.epoch,
        end_offset: share.end,
        unfinished: ranges.map(|outcome| stored_range(&outcome)).collect(),
        lost: share.lost,
        accepted: share.totals.accepted,
        retried: share.totals.retried,
        given_up: share.totals.given_up,
        counted_gaps: share
            .counted_gaps
            .iter()
            .map(|gap| stored_range(&(gap.clone(), None)))
            .collect(),
        letters: share.letters.as_ref().map(stored_letters),
    }
}

fn from_stored(stored: SharePartitionRow) -> Result<SharePartition, DecodeError> {
    let end = stored.end_offset;
    let unfinished = stored.unfinished.into_iter().map(|stored| match range(stored)? {
        (offsets, Some(record))
            if (0..offsets.end).contains(&offsets.start) && offsets.end <= end =>
        {
            Ok((offsets, record))
        }
        _ => Err(DecodeError::OutOfRange("an unfinished record")),
    });
    let gaps = stored.counted_gaps.iter().map(|gap| gap.first_offset..gap.end_offset);
    Ok(SharePartition {
        epoch: stored.epoch,
        end,
        unfinished: unfinished.collect::<Result<_, _>>()?,
        lost: stored.lost,
        totals: ShareTotals {
            accepted: stored.accepted,
            retried: stored.retried,
            given_up: stored.given_up,
        },
        counted_gaps: gaps.filter(|gap| !gap.is_empty()).collect(),
        letters: stored.letters.map(letters).transpose()?,
    })
}

pub(super) fn load(shares: &mut SharePartitions, key: &[u8], value: &[u8]) -> Result<(), RowError> {
    let key = read_key(FAMILY, key, |key| {
        Ok(ShareKey { at: key.partition()?, group: key.text()?.into() })
    })?;
    let share = from_stored(read(FAMILY, value)?);
    shares.by_key.insert(key, share.map_err(|source| RowError::Value { family: FAMILY, source })?);
    Ok(())
}

pub(super) fn load_configs(
    catalog: &mut Catalog,
    key: &[u8],
    value: &[u8],
) -> Result<(), RowError> {
    let group = read_key(FAMILY, key, KeyReader::text)?;
    let stored: GroupConfigsRow = read(FAMILY, value)?;
    let configs = stored.configs.into_iter().filter_map(|config| Some((config.key, config.value?)));
    catalog.group_configs.insert(group.to_owned(), configs.collect());
    if !stored.creator.is_empty() {
        catalog.settings_creators.insert(group.to_owned(), stored.creator);
    }
    Ok(())
}
