//! A bucket in memory, which a test can make hang, fail or corrupt what it is given.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _};
use parking_lot::Mutex;
use tokio::sync::watch;
use waymark_node_storage::bucket::{Bucket, BucketError, BucketErrorKind, ListedObject};

/// How a [`MemoryBucket`] treats requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum BucketCondition {
    /// As its contract says.
    #[default]
    Sound,
    /// Requests wait until the condition changes.
    Hanging,
    /// Only puts of lists do.
    HoldingLists,
    /// Requests fail.
    Failing,
    /// A put of a part stores one flipped bit.
    Corrupting,
    /// A conditional put replaces an object.
    IgnoringConditions,
}

/// Objects in memory.
#[derive(Debug, Default)]
pub struct MemoryBucket {
    objects: Mutex<BTreeMap<String, Bytes>>,
    condition: watch::Sender<BucketCondition>,
}

fn prefix_of(folder: &str) -> String {
    if folder.is_empty() { String::new() } else { format!("{folder}/") }
}

impl MemoryBucket {
    /// Returns all objects.
    #[must_use]
    pub fn objects(&self) -> BTreeMap<String, Bytes> {
        self.objects.lock().clone()
    }

    /// Creates, replaces or deletes an object, whatever the condition.
    pub fn set(&self, name: &str, data: Option<Bytes>) {
        match data {
            Some(data) => self.objects.lock().insert(name.to_owned(), data),
            None => self.objects.lock().remove(name),
        };
    }

    /// Changes how requests are treated, also those that hang.
    pub fn set_condition(&self, condition: BucketCondition) {
        self.condition.send_replace(condition);
    }

    async fn until_not(&self, held: BucketCondition) -> BucketCondition {
        let mut condition = self.condition.subscribe();
        condition.wait_for(|now| *now != held).await.map(|now| *now).unwrap_or_default()
    }

    async fn admit(&self) -> Result<BucketCondition, BucketError> {
        match self.until_not(BucketCondition::Hanging).await {
            BucketCondition::Failing => Err(down()),
            condition => Ok(condition),
        }
    }

    fn stored(&self, name: &str) -> Result<Bytes, BucketError> {
        let missing =
            || BucketError::new(BucketErrorKind::NotFound, format!("the object {name} is missing"));
        self.objects.lock().get(name).cloned().ok_or_else(missing)
    }

    fn below(&self, folder: &str) -> Vec<ListedObject> {
        let (prefix, objects) = (prefix_of(folder), self.objects.lock());
        let below = objects.range(prefix.clone()..);
        let listed = |(name, data): (&String, &Bytes)| ListedObject {
            name: name.clone(),
            bytes: data.len() as u64,
        };
        below.take_while(|(name, _)| name.starts_with(&prefix)).map(listed).collect()
    }
}

fn down() -> BucketError {
    BucketError::new(BucketErrorKind::Unavailable, "the store is down")
}

#[async_trait]
impl Bucket for MemoryBucket {
    async fn put(&self, name: &str, mut data: Bytes) -> Result<(), BucketError> {
        if name.ends_with("/list") {
            self.until_not(BucketCondition::HoldingLists).await;
        }
        if self.admit().await? == BucketCondition::Corrupting && name.contains("/part-") {
            let mut changed = data.to_vec();
            changed[data.len() / 2] ^= 1;
            data = changed.into();
        }
        self.set(name, Some(data));
        Ok(())
    }

    async fn put_if_absent(&self, name: &str, data: Bytes) -> Result<(), BucketError> {
        if self.admit().await? != BucketCondition::IgnoringConditions && self.stored(name).is_ok() {
            return Err(BucketError::new(BucketErrorKind::Exists, format!("{name} exists")));
        }
        self.set(name, Some(data));
        Ok(())
    }

    async fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Bytes, BucketError> {
        self.admit().await?;
        let data = self.stored(name)?;
        let within =
            |position: u64| usize::try_from(position).unwrap_or(usize::MAX).min(data.len());
        let range = range.unwrap_or(0..u64::MAX);
        Ok(data.slice(within(range.start)..within(range.end)))
    }

    fn list(&self, folder: &str) -> BoxStream<'static, Result<ListedObject, BucketError>> {
        match *self.condition.borrow() {
            BucketCondition::Hanging => stream::pending().boxed(),
            BucketCondition::Failing => stream::iter([Err(down())]).boxed(),
            _ => stream::iter(self.below(folder).into_iter().rev().map(Ok)).boxed(),
        }
    }

    async fn list_folders(&self, folder: &str) -> Result<Vec<String>, BucketError> {
        self.admit().await?;
        let skipped = prefix_of(folder).len();
        let first =
            |object: ListedObject| Some(object.name[skipped..].split_once('/')?.0.to_owned());
        let folders: BTreeSet<String> = self.below(folder).into_iter().filter_map(first).collect();
        Ok(folders.into_iter().collect())
    }

    async fn delete(&self, names: &[String]) -> Result<(), BucketError> {
        self.admit().await?;
        names.iter().for_each(|name| self.set(name, None));
        Ok(())
    }

    async fn copy(&self, from: &str, to: &str) -> Result<(), BucketError> {
        self.admit().await?;
        self.set(to, Some(self.stored(from)?));
        Ok(())
    }
}
