//! One segment of a backup in the bucket: collects writes into objects, and reads whole objects.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::io::{self, ErrorKind};

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use tokio::sync::Mutex;

use super::disk::{BucketDisk, StoredRange};
use crate::bucket::BucketError;
use crate::disk::{AlignedBuf, Allocation, DiskFile};

/// A reader goes back to the start of a frame, which may lie in the object before.
const CACHED_OBJECTS: usize = 2;

#[derive(Debug, Default)]
struct FileBuffers {
    /// Written bytes that no object has yet, and their position.
    pending: BytesMut,
    pending_at: u64,
    cached: VecDeque<(StoredRange, Bytes)>,
}

/// An open file. A read first uploads what was written, so it shows what the store has.
#[derive(Debug)]
pub(super) struct BucketFile {
    disk: BucketDisk,
    path: String,
    buffers: Mutex<FileBuffers>,
}

/// Lets callers tell a damaged object from a failing store.
fn as_io(error: BucketError) -> io::Error {
    let kind = if error.is_unreadable_object() {
        ErrorKind::InvalidData
    } else {
        ErrorKind::HostUnreachable
    };
    io::Error::new(kind, error)
}

fn in_memory(bytes: u64) -> usize {
    usize::try_from(bytes).unwrap_or(usize::MAX)
}

impl BucketFile {
    pub(super) fn new(disk: BucketDisk, path: &str) -> Self {
        Self { disk, path: path.to_owned(), buffers: Mutex::default() }
    }

    /// Returns the bytes from a position to the end of an intact object, or none at a gap.
    async fn rest_of_object(
        &self,
        buffers: &mut FileBuffers,
        position: u64,
    ) -> Result<Bytes, BucketError> {
        let rest =
            |range: StoredRange, data: &Bytes| data.slice(in_memory(position - range.start)..);
        if let Some((range, data)) = buffers.cached.iter().find(|(range, _)| range.holds(position))
        {
            return Ok(rest(*range, data));
        }
        let mut holders = self.disk.ranges(&self.path, |range| range.holds(position));
        holders.sort_by_key(|range| Reverse(range.end));
        let mut outcome = Ok(Bytes::new());
        for range in holders {
            match self.disk.download(&self.path, range).await {
                Ok(data) => {
                    buffers.cached.truncate(CACHED_OBJECTS - 1);
                    buffers.cached.push_front((range, data.clone()));
                    return Ok(rest(range, &data));
                }
                Err(error) if error.is_unreadable_object() => outcome = Err(error),
                Err(error) => return Err(error),
            }
        }
        outcome
    }

    async fn read(
        &self,
        buffers: &mut FileBuffers,
        from: u64,
        most: usize,
    ) -> Result<BytesMut, BucketError> {
        let mut data = BytesMut::new();
        while data.len() < most {
            let rest = self.rest_of_object(buffers, from + data.len() as u64).await?;
            if rest.is_empty() {
                break;
            }
            data.extend_from_slice(&rest[..rest.len().min(most - data.len())]);
        }
        Ok(data)
    }

    /// Returns where the object for these new bytes begins. It takes in the objects before it that
    /// are at most twice its size. So frequent backups leave few small objects, and upload a byte
    /// only a few times.
    fn merged_start(&self, mut start: u64, end: u64) -> u64 {
        let before = self.disk.ranges(&self.path, |range| range.start < start);
        for range in before.into_iter().rev() {
            if (range.start + 1..=range.end).contains(&start)
                && start - range.start <= 2 * (end - start)
                && end - range.start <= self.disk.object_bytes
            {
                start = range.start;
            }
        }
        start
    }

    /// Uploads the first pending bytes, as many as an object takes.
    async fn upload(&self, buffers: &mut FileBuffers) -> Result<(), BucketError> {
        let bytes = buffers.pending.len().min(in_memory(self.disk.object_bytes));
        let (at, end) = (buffers.pending_at, buffers.pending_at + bytes as u64);
        let start = self.merged_start(at, end);
        let mut data = match self.read(buffers, start, in_memory(at - start)).await {
            // The new bytes stand alone then, and a check of the backup names the damage.
            Err(error) if error.is_unreadable_object() => BytesMut::new(),
            older => older?,
        };
        let start = at - data.len() as u64;
        data.extend_from_slice(&buffers.pending[..bytes]);
        buffers.cached.clear();
        self.disk.upload(&self.path, start, data.freeze()).await?;
        drop(buffers.pending.split_to(bytes));
        buffers.pending_at = end;
        Ok(())
    }

    async fn flush(&self, buffers: &mut FileBuffers) -> io::Result<()> {
        while !buffers.pending.is_empty() {
            self.upload(buffers).await.map_err(as_io)?;
        }
        Ok(())
    }
}

#[async_trait]
impl DiskFile for BucketFile {
    async fn len(&self) -> io::Result<u64> {
        self.sync().await?;
        Ok(self.disk.length(&self.path))
    }

    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        let mut buffers = self.buffers.lock().await;
        self.flush(&mut buffers).await?;
        Ok(self.read(&mut buffers, offset, len).await.map_err(as_io)?.freeze())
    }

    async fn write_at(&self, offset: u64, data: Vec<Bytes>) -> io::Result<()> {
        let mut buffers = self.buffers.lock().await;
        if offset != buffers.pending_at + buffers.pending.len() as u64 {
            self.flush(&mut buffers).await?;
            buffers.pending_at = offset;
        }
        data.iter().for_each(|bytes| buffers.pending.extend_from_slice(bytes));
        while buffers.pending.len() as u64 >= self.disk.object_bytes {
            self.upload(&mut buffers).await.map_err(as_io)?;
        }
        Ok(())
    }

    async fn write_blocks(&self, _: u64, data: AlignedBuf) -> (io::Result<()>, AlignedBuf) {
        (Err(ErrorKind::Unsupported.into()), data)
    }

    async fn set_len(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    async fn allocate(&self, _: u64) -> io::Result<Allocation> {
        Err(ErrorKind::Unsupported.into())
    }

    async fn sync(&self) -> io::Result<()> {
        let mut buffers = self.buffers.lock().await;
        self.flush(&mut buffers).await
    }
}
