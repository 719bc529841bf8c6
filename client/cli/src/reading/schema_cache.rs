//! Keeps the parsed schemas that records have named. Rights decide which schemas a user gets, so
//! no two users share a cache.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use waymark_client_core::{Admin, Error, ErrorClass, RegisteredSchema};
use waymark_macros::boxed;
use waymark_proto::schemas::{RegistryError, SchemaKey};
use waymark_schemas::{Referenced, Schema};

/// The bytes of text of all cached schemas: room for the largest of a key and of a value.
const MOST_BYTES: usize = 8 << 20;
/// What a small schema counts, so that their number is bounded too.
const LEAST_BYTES: usize = 16 << 10;
/// After this time, [`SchemaCache::forget_expired`] drops a schema.
const SCHEMA_TIME: Duration = Duration::from_secs(120);
/// A lookup that has failed is not repeated for so long.
const FAILURE_TIME: Duration = Duration::from_secs(5);
const MOST_FAILURES: usize = 1_000;

/// Where a schema is registered.
#[derive(Debug, Default)]
pub struct SchemaOrigin {
    /// Its id.
    pub id: i32,
    /// The subject and the number of its versions, those that are not deleted first.
    pub versions: Vec<(String, i32)>,
}

#[derive(Debug)]
pub(super) struct CachedSchema {
    pub(super) parsed: Schema,
    pub(super) origin: Arc<SchemaOrigin>,
    bytes: usize,
    read_at: Instant,
}

/// Why a record's schema is not at hand.
#[derive(Debug, Clone)]
pub(super) enum NoSchema {
    /// It is unknown, forbidden or invalid.
    Unusable(Arc<str>),
    /// The cluster does not answer now.
    Unavailable(Arc<Error>),
}

type Lookup = Result<Arc<CachedSchema>, NoSchema>;

#[derive(Debug, Default)]
struct CachedLookups {
    schemas: BTreeMap<SchemaKey, Arc<CachedSchema>>,
    /// Apart from the schemas, which bytes that only look like ids must not push out. Without a key
    /// it holds for all, so that a silent cluster does not delay each record.
    failures: BTreeMap<Option<SchemaKey>, (Instant, NoSchema)>,
}

impl CachedLookups {
    fn get(&self, key: SchemaKey) -> Option<Lookup> {
        if let Some(schema) = self.schemas.get(&key) {
            return Some(Ok(Arc::clone(schema)));
        }
        let mut failures = [Some(key), None].into_iter().filter_map(|key| self.failures.get(&key));
        let (_, why) = failures.find(|(failed_at, _)| failed_at.elapsed() < FAILURE_TIME)?;
        Some(Err(why.clone()))
    }

    fn insert(&mut self, key: SchemaKey, lookup: Lookup) {
        let schema = match lookup {
            Ok(schema) => schema,
            Err(why) => {
                if self.failures.len() >= MOST_FAILURES {
                    self.failures.clear();
                }
                let key = matches!(why, NoSchema::Unusable(_)).then_some(key);
                self.failures.insert(key, (Instant::now(), why));
                return;
            }
        };
        while self.schemas.values().map(|kept| kept.bytes).sum::<usize>() + schema.bytes
            > MOST_BYTES
            && let Some((&oldest, _)) = self.schemas.iter().min_by_key(|(_, kept)| kept.read_at)
        {
            self.schemas.remove(&oldest);
        }
        self.schemas.insert(key, schema);
    }
}

/// One user's parsed schemas, bounded in number and size.
#[derive(Debug, Default)]
pub struct SchemaCache {
    lookups: Mutex<CachedLookups>,
    /// Held during a lookup, so that a schema is parsed once, and one at a time.
    loading: tokio::sync::Mutex<()>,
}

impl SchemaCache {
    pub(super) async fn get(&self, admin: &Admin, key: SchemaKey) -> Lookup {
        let cached = || self.lookups.lock().get(key);
        if let Some(lookup) = cached() {
            return lookup;
        }
        let _turn = self.loading.lock().await;
        if let Some(lookup) = cached() {
            return lookup;
        }
        let lookup = Box::pin(load(admin, key)).await;
        self.lookups.lock().insert(key, lookup.clone());
        lookup
    }

    /// Drops old schemas, which frees their memory and lets a loss of rights take effect.
    pub fn forget_expired(&self) {
        let mut lookups = self.lookups.lock();
        lookups.schemas.retain(|_, schema| schema.read_at.elapsed() < SCHEMA_TIME);
        lookups.failures.retain(|_, (failed_at, _)| failed_at.elapsed() < FAILURE_TIME);
    }
}

#[boxed]
async fn load(admin: &Admin, key: SchemaKey) -> Lookup {
    let unusable = |why: String| NoSchema::Unusable(why.into());
    let mut registered = admin.schema(key).await.map_err(|error| match error.class() {
        _ if error.is_registry(RegistryError::SchemaNotFound) => {
            unusable(format!("the registry has no schema with the {key}"))
        }
        ErrorClass::Retryable | ErrorClass::Ambiguous => NoSchema::Unavailable(Arc::new(error)),
        _ => unusable(format!("the schema with the {key} cannot be read: {error}")),
    })?;
    registered.versions.sort_by_key(|version| version.is_deleted);
    let versions = registered.versions.drain(..).map(|one| (one.subject, one.version)).collect();
    let origin = Arc::new(SchemaOrigin { id: registered.id, versions });
    let referenced: usize = registered.dependencies.iter().map(|(_, text)| text.len()).sum();
    let bytes = (registered.definition.text.len() + referenced).max(LEAST_BYTES);
    let parsed = parse(registered).await.map_err(unusable)?;
    Ok(Arc::new(CachedSchema { parsed, origin, bytes, read_at: Instant::now() }))
}

/// Parses a schema beside the runtime, which a large one would hold up.
#[allow(clippy::disallowed_methods, reason = "no simulation runs the commands that decode")]
pub(super) async fn parse(registered: RegisteredSchema) -> Result<Schema, String> {
    let RegisteredSchema { id, definition, dependencies, .. } = registered;
    let parsing = tokio::task::spawn_blocking(move || {
        let references = dependencies.iter().map(|(name, text)| Referenced { name, text });
        let references = Vec::from_iter(references);
        let parsed = Schema::parse(definition.schema_type, &definition.text, &references);
        parsed.map_err(|error| error.to_string())
    });
    let parsed = parsing.await.unwrap_or_else(|error| Err(error.to_string()));
    parsed.map_err(|why| format!("the schema with the id {id} does not parse: {why}"))
}

#[cfg(test)]
mod tests {
    use waymark_schemas::SchemaType;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_oldest_schema_makes_room_and_unknown_ids_push_none_out() {
        let mut lookups = CachedLookups::default();
        for id in 1..=3 {
            let parsed = Schema::parse(SchemaType::Avro, "\"int\"", &[]).unwrap();
            let origin = Arc::default();
            let schema =
                CachedSchema { parsed, origin, bytes: MOST_BYTES / 2, read_at: Instant::now() };
            lookups.insert(SchemaKey::Id(id), Ok(Arc::new(schema)));
            tokio::time::advance(Duration::from_millis(1)).await;
        }
        for id in 10..5_000 {
            lookups.insert(SchemaKey::Id(id), Err(NoSchema::Unusable("unknown".into())));
        }
        assert!(lookups.failures.len() <= MOST_FAILURES);
        let is_found = |id| lookups.get(SchemaKey::Id(id)).map(|lookup| lookup.is_ok());
        assert_eq!([1, 2, 3, 4_999].map(is_found), [None, Some(true), Some(true), Some(false)]);
        tokio::time::advance(FAILURE_TIME).await;
        assert_eq!([3, 4_999].map(is_found), [Some(true), None]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_cluster_is_not_called_for_every_id() {
        let mut lookups = CachedLookups::default();
        let silence = NoSchema::Unavailable(Arc::new(Error::BufferFull));
        lookups.insert(SchemaKey::Id(1), Err(silence));
        assert!(matches!(lookups.get(SchemaKey::Id(2)), Some(Err(NoSchema::Unavailable(_)))));
    }
}
