//! One command's way to the bucket, which breaks or stalls at a chosen request.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt as _};
use futures::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use tokio::sync::Notify;
use waymark_node_storage::bucket::{Bucket, BucketError, BucketErrorKind, ListedObject};
use waymark_sim_disk::MemoryBucket;

type Request<T> = BoxFuture<'static, Result<T, BucketError>>;

/// What happens at the chosen request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LinkFault {
    /// It and all later ones fail. It takes effect at [`FaultyLink::deliver`], if ever.
    Cut,
    /// It takes effect, and only its answer is lost.
    LostAnswer,
    /// It waits for [`FaultyLink::resume`].
    Stall,
    /// Whatever the request's number, the first part of each upload is in an archive.
    Archive,
}

struct LinkState {
    bucket: Arc<MemoryBucket>,
    fault: (LinkFault, u32),
    requests: AtomicU32,
    undelivered: Mutex<Option<BoxFuture<'static, ()>>>,
    stalled: Notify,
    resumed: Notify,
}

#[derive(Clone)]
pub(super) struct FaultyLink(Arc<LinkState>);

impl std::fmt::Debug for FaultyLink {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fault.fmt(f)
    }
}

impl FaultyLink {
    pub(super) fn new(bucket: &Arc<MemoryBucket>, fault: LinkFault, at_request: u32) -> Self {
        Self(Arc::new(LinkState {
            bucket: Arc::clone(bucket),
            fault: (fault, at_request),
            requests: AtomicU32::new(0),
            undelivered: Mutex::new(None),
            stalled: Notify::new(),
            resumed: Notify::new(),
        }))
    }

    pub(super) fn has_failed(&self) -> bool {
        self.0.requests.load(Ordering::Relaxed) > self.0.fault.1
    }

    pub(super) async fn deliver(&self) {
        let request = self.0.undelivered.lock().take();
        if let Some(request) = request {
            request.await;
        }
    }

    pub(super) async fn stalled(&self) {
        self.0.stalled.notified().await;
    }

    pub(super) fn resume(&self) {
        self.0.resumed.notify_one();
    }

    fn send<T, F>(&self, request: impl FnOnce(Arc<MemoryBucket>) -> F) -> Request<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, BucketError>> + Send + 'static,
    {
        let (link, request) = (Arc::clone(&self.0), request(Arc::clone(&self.0.bucket)));
        let number = link.requests.fetch_add(1, Ordering::Relaxed);
        Box::pin(async move {
            match link.fault {
                (LinkFault::Cut, at) if number > at => {}
                (LinkFault::Archive, _) => return request.await,
                (_, at) if number != at => return request.await,
                (LinkFault::Cut, _) => *link.undelivered.lock() = Some(request.map(drop).boxed()),
                (LinkFault::LostAnswer, _) => drop(request.await),
                (LinkFault::Stall, _) => {
                    link.stalled.notify_one();
                    link.resumed.notified().await;
                    return request.await;
                }
            }
            Err(BucketError::new(BucketErrorKind::Unavailable, "the link is cut"))
        })
    }
}

#[async_trait]
impl Bucket for FaultyLink {
    async fn put(&self, name: &str, data: Bytes) -> Result<(), BucketError> {
        let name = name.to_owned();
        self.send(|bucket| async move { bucket.put(&name, data).await }).await
    }

    async fn put_if_absent(&self, name: &str, data: Bytes) -> Result<(), BucketError> {
        let name = name.to_owned();
        self.send(|bucket| async move { bucket.put_if_absent(&name, data).await }).await
    }

    async fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Bytes, BucketError> {
        if self.0.fault.0 == LinkFault::Archive && name.ends_with("/part-0") {
            return Err(BucketError::new(BucketErrorKind::Archived, "the object is archived"));
        }
        let name = name.to_owned();
        self.send(|bucket| async move { bucket.get(&name, range).await }).await
    }

    fn list(&self, folder: &str) -> BoxStream<'static, Result<ListedObject, BucketError>> {
        let folder = folder.to_owned();
        let listing = self.send(|bucket| async move { Ok(bucket.list(&folder)) });
        listing.into_stream().try_flatten().boxed()
    }

    async fn list_folders(&self, folder: &str) -> Result<Vec<String>, BucketError> {
        let folder = folder.to_owned();
        self.send(|bucket| async move { bucket.list_folders(&folder).await }).await
    }

    async fn delete(&self, names: &[String]) -> Result<(), BucketError> {
        let names = names.to_vec();
        self.send(|bucket| async move { bucket.delete(&names).await }).await
    }

    async fn copy(&self, from: &str, to: &str) -> Result<(), BucketError> {
        let (from, to) = (from.to_owned(), to.to_owned());
        self.send(|bucket| async move { bucket.copy(&from, &to).await }).await
    }
}
