//! The single row of the catalog's root: tag 5, on shard 0.

use bytes::Bytes;
use waymark_proto::ids::{ClusterId, ShardId};
use waymark_proto::stored::{CatalogRow, PoolCursor};

use super::key::{CATALOG, KeyWriter, read_key};
use super::{RowError, read, row};
use crate::catalog::{Bootstrap, Catalog, Pool};
use crate::codec::tiering::{claim, stored_claim};
use crate::codec::values::{node, stored_config, stored_node};
use crate::reply::Row;
use crate::tiering::BucketClaim;
use crate::topic_config::TopicDefaults;

const FAMILY: &str = "catalog";

pub(super) fn drain(catalog: &mut Catalog, rows: &mut Vec<Row>) {
    if std::mem::take(&mut catalog.dirty.root) {
        let message = catalog.bootstrap.map(|bootstrap| to_stored(catalog, bootstrap));
        rows.push(row(KeyWriter::new(CATALOG).finish(), message));
    }
}

fn to_stored(catalog: &Catalog, bootstrap: Bootstrap) -> CatalogRow {
    let cursor = |(replication, pool): (&u32, &Pool)| PoolCursor {
        replication: *replication,
        next: u32::try_from(pool.next).unwrap_or(0),
    };
    let defaults = catalog.topic_defaults.values().iter();
    CatalogRow {
        cluster_id: Bytes::copy_from_slice(&bootstrap.cluster.0),
        producer_salt: bootstrap.producer_salt,
        next_producer_id: catalog.next_producer,
        metadata_version: catalog.metadata_version,
        next_shard: catalog.next_shard,
        nodes: catalog.nodes.values().map(stored_node).collect(),
        slot_shards: catalog.slot_shards.iter().map(|shard| shard.0).collect(),
        scatters_slots: catalog.scatters_slots,
        bucket_claim: (catalog.bucket_claim != BucketClaim::default())
            .then(|| stored_claim(catalog.bucket_claim)),
        pools: catalog.pools.iter().map(cursor).collect(),
        topic_defaults: defaults.map(|(key, value)| stored_config(key, value)).collect(),
    }
}

pub(super) fn load(catalog: &mut Catalog, key: &[u8], value: &[u8]) -> Result<(), RowError> {
    read_key(FAMILY, key, |_| Ok(()))?;
    let message: CatalogRow = read(FAMILY, value)?;
    let malformed = |source| RowError::Value { family: FAMILY, source };
    let cluster =
        ClusterId::from_slice(&message.cluster_id).map_err(|error| malformed(error.into()))?;
    let in_range = |number: i64, bits: u32| (0..=1 << bits).contains(&number);
    if !in_range(message.producer_salt, 23) || !in_range(message.next_producer_id, 40) {
        let what = "producer ids have 23 bits of salt and 40 of counter";
        return Err(RowError::Impossible { family: FAMILY, what });
    }
    catalog.bootstrap = Some(Bootstrap { cluster, producer_salt: message.producer_salt });
    catalog.next_producer = message.next_producer_id;
    catalog.metadata_version = message.metadata_version;
    catalog.next_shard = message.next_shard;
    let nodes = message.nodes.into_iter().map(node);
    catalog.nodes = nodes.map(|node| (node.node, node)).collect();
    catalog.slot_shards = message.slot_shards.into_iter().map(ShardId).collect();
    catalog.scatters_slots = message.scatters_slots;
    catalog.bucket_claim = claim(message.bucket_claim);
    let defaults = message.topic_defaults.iter();
    let defaults = defaults.map(|pair| (pair.key.as_str(), Some(pair.value.as_str())));
    catalog.topic_defaults = TopicDefaults::default().changed(defaults)?;
    let pool = |cursor: PoolCursor| {
        (cursor.replication, Pool::new(Vec::new(), usize::try_from(cursor.next).unwrap_or(0)))
    };
    catalog.pools = message.pools.into_iter().map(pool).collect();
    Ok(())
}
