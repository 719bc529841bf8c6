//! The abstraction of object storage. All requests of a node to its bucket go through this trait,
//! so that the simulation can delay, fail and corrupt them. Defines the contract only.
//!
//! Names are relative to the bucket's prefix and use `/`. A folder is named without a last `/`, and
//! the root by the empty text. The store is strongly consistent: what a request has done when it
//! returns is durable, and every later request sees it. A request that has failed or was cancelled
//! may still take effect.

mod folder;
pub mod names;

use std::fmt::Debug;
use std::ops::Range;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;

pub use self::folder::FolderBucket;

/// Why a request has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BucketErrorKind {
    /// The bucket exists, and has no such object.
    NotFound,
    /// A conditional put has found an object.
    Exists,
    /// The store refuses the key, or the key lacks a right.
    Denied,
    /// The bucket, its region or its endpoint is wrong.
    Misconfigured,
    /// The store does not answer, or fails.
    Unavailable,
    /// An object lacks the bytes that it must have.
    Damaged,
    /// The store has moved an object to an archive, from which an operator can bring it back.
    Archived,
}

/// A failed request. Its message names the cause and the cure, and never holds a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct BucketError {
    /// The class of the cause.
    pub kind: BucketErrorKind,
    /// The text for an operator.
    pub message: String,
}

impl BucketError {
    /// Returns an error of this kind.
    pub fn new(kind: BucketErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    /// Returns whether the store has answered, but an object is missing or wrong.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        matches!(self.kind, BucketErrorKind::NotFound | BucketErrorKind::Damaged)
    }

    /// Returns whether an object is missing, wrong or archived. An outage says nothing of it.
    #[must_use]
    pub fn is_unreadable_object(&self) -> bool {
        self.is_damage() || self.kind == BucketErrorKind::Archived
    }
}

/// An entry of a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedObject {
    /// Its whole name.
    pub name: String,
    /// Its size.
    pub bytes: u64,
}

/// What a store keeps of an object that was deleted or replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldVersion {
    /// The object's name in the store, with the bucket's prefix.
    pub key: String,
    /// The store's id of the version.
    pub id: String,
}

/// A store of objects that never change in part.
#[async_trait]
pub trait Bucket: Send + Sync + Debug + 'static {
    /// Creates or replaces an object, atomically.
    async fn put(&self, name: &str, data: Bytes) -> Result<(), BucketError>;
    /// Creates an object, or fails with [`BucketErrorKind::Exists`]. Some stores ignore the
    /// condition.
    async fn put_if_absent(&self, name: &str, data: Bytes) -> Result<(), BucketError>;
    /// Reads an object, or a range of it that is not empty. If the object ends before the range
    /// does, returns fewer bytes or [`BucketErrorKind::Damaged`].
    async fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Bytes, BucketError>;
    /// Lists all objects below a folder, at any depth and in any order. What an unfinished put has
    /// left behind is listed too.
    fn list(&self, folder: &str) -> BoxStream<'static, Result<ListedObject, BucketError>>;
    /// Returns the last components of the folders directly in a folder, in any order. Some may be
    /// empty.
    async fn list_folders(&self, folder: &str) -> Result<Vec<String>, BucketError>;
    /// Deletes objects. A missing one is no error.
    async fn delete(&self, names: &[String]) -> Result<(), BucketError>;
    /// Copies an object inside the store.
    async fn copy(&self, from: &str, to: &str) -> Result<(), BucketError>;
    /// Returns some of the old versions below a folder, and none only if there is none. Fails if
    /// that cannot be told. The default is for stores without versions.
    async fn old_versions(&self, _folder: &str) -> Result<Vec<OldVersion>, BucketError> {
        Ok(Vec::new())
    }
}
