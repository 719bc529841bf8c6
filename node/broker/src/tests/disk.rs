//! An in-memory disk that never loses data. Tests can stall the journal's writes and syncs, and
//! fail the syncs and reads of other files.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;
use waymark_macros::async_impl;
use waymark_node_storage::disk::{AlignedBuf, Allocation, BLOCK, Disk, DiskFile, OpenMode, Space};

const TOTAL: u64 = 1 << 40;

type Content = Arc<Mutex<Vec<u8>>>;

/// All files, by path. Directories are implied by the paths.
#[derive(Debug)]
pub(crate) struct MemoryDisk {
    files: Mutex<BTreeMap<String, Content>>,
    stalled: watch::Sender<bool>,
    /// The time that the journal takes to write a block, in microseconds.
    block_micros: Arc<AtomicU64>,
    /// Whether syncs outside the journal fail.
    sick: Arc<AtomicBool>,
    /// The reported free bytes, unaffected by writes.
    free: AtomicU64,
    /// Whether reads of segments and checkpoints fail.
    blind: Arc<AtomicBool>,
}

impl MemoryDisk {
    pub(super) fn new() -> Self {
        Self {
            files: Mutex::default(),
            stalled: watch::channel(false).0,
            block_micros: Arc::default(),
            sick: Arc::default(),
            blind: Arc::default(),
            free: AtomicU64::new(TOTAL),
        }
    }

    /// Makes reads of segments and checkpoints fail, or succeed again.
    pub(crate) fn fail_reads(&self, fail: bool) {
        self.blind.store(fail, Ordering::Relaxed);
    }

    /// Stalls or resumes the journal's writes.
    pub(crate) fn stall(&self, stalled: bool) {
        self.stalled.send_replace(stalled);
    }

    /// Limits the throughput of the journal's writes.
    pub(crate) fn throttle(&self, bytes_per_second: u64) {
        self.block_micros.store(BLOCK as u64 * 1_000_000 / bytes_per_second, Ordering::Relaxed);
    }

    /// Makes all later syncs of segments and checkpoints fail.
    pub(crate) fn fail_syncs(&self) {
        self.sick.store(true, Ordering::Relaxed);
    }

    /// Sets the free space that the disk reports.
    pub(crate) fn set_free(&self, bytes: u64) {
        self.free.store(bytes, Ordering::Relaxed);
    }
}

fn missing() -> io::Error {
    io::ErrorKind::NotFound.into()
}

#[async_impl]
impl Disk for MemoryDisk {
    async fn open(&self, path: &str, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let mut files = self.files.lock();
        let must_exist = matches!(mode, OpenMode::Read | OpenMode::Existing);
        if must_exist && !files.contains_key(path) {
            return Err(missing());
        }
        let content = Arc::clone(files.entry(path.to_owned()).or_default());
        let gate = path.starts_with("journal/").then(|| self.stalled.subscribe());
        let sick = Arc::clone(&self.sick);
        let blind = path.starts_with("shards/").then(|| Arc::clone(&self.blind));
        let block_micros = Arc::clone(&self.block_micros);
        Ok(Arc::new(MemoryFile { content, gate, block_micros, sick, blind }))
    }

    async fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let prefix = if dir.is_empty() { String::new() } else { format!("{dir}/") };
        let files = self.files.lock();
        let below = files.keys().filter_map(|path| path.strip_prefix(&prefix));
        let names = below.map(|path| path.split('/').next().unwrap_or(path).to_owned());
        Ok(names.collect::<BTreeSet<_>>().into_iter().collect())
    }

    async fn create_dir(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    async fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut files = self.files.lock();
        let content = files.remove(from).ok_or_else(missing)?;
        files.insert(to.to_owned(), content);
        Ok(())
    }

    async fn remove(&self, path: &str) -> io::Result<()> {
        self.files.lock().remove(path).map(|_| ()).ok_or_else(missing)
    }

    async fn remove_dir(&self, dir: &str) -> io::Result<()> {
        let prefix = format!("{dir}/");
        self.files.lock().retain(|path, _| !path.starts_with(&prefix));
        Ok(())
    }

    async fn sync_dir(&self, _: &str) -> io::Result<()> {
        Ok(())
    }

    async fn sync_all(&self) -> io::Result<()> {
        Ok(())
    }

    async fn space(&self) -> io::Result<Space> {
        Ok(Space { total: TOTAL, free: self.free.load(Ordering::Relaxed) })
    }
}

#[derive(Debug)]
struct MemoryFile {
    content: Content,
    /// Set only for journal files.
    gate: Option<watch::Receiver<bool>>,
    block_micros: Arc<AtomicU64>,
    sick: Arc<AtomicBool>,
    /// Set only for replica files.
    blind: Option<Arc<AtomicBool>>,
}

/// Appends zeros up to `len`. In an unoptimised build, `resize` would write them one at a time.
fn grow(content: &mut Vec<u8>, len: usize) {
    content.extend_from_slice(&vec![0; len.saturating_sub(content.len())]);
}

impl MemoryFile {
    fn write(&self, offset: u64, data: &[u8]) {
        let from = usize::try_from(offset).expect("a small file");
        let mut content = self.content.lock();
        grow(&mut content, from + data.len());
        content[from..from + data.len()].copy_from_slice(data);
    }

    async fn passed(&self) {
        if let Some(mut gate) = self.gate.clone() {
            let _ = gate.wait_for(|stalled| !stalled).await;
        }
    }
}

#[async_impl]
impl DiskFile for MemoryFile {
    async fn len(&self) -> io::Result<u64> {
        Ok(self.content.lock().len() as u64)
    }

    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        if self.blind.as_ref().is_some_and(|blind| blind.load(Ordering::Relaxed)) {
            return Err(io::Error::other("a blind disk"));
        }
        let content = self.content.lock();
        let from = usize::try_from(offset).expect("a small file").min(content.len());
        let to = (from + len).min(content.len());
        Ok(Bytes::copy_from_slice(&content[from..to]))
    }

    async fn write_at(&self, offset: u64, data: Vec<Bytes>) -> io::Result<()> {
        self.passed().await;
        self.write(offset, &data.concat());
        Ok(())
    }

    async fn write_blocks(&self, offset: u64, data: AlignedBuf) -> (io::Result<()>, AlignedBuf) {
        self.passed().await;
        let blocks = (data.as_slice().len() / BLOCK) as u64;
        let micros = blocks * self.block_micros.load(Ordering::Relaxed);
        if micros > 0 {
            tokio::time::sleep(Duration::from_micros(micros)).await;
        }
        self.write(offset, data.as_slice());
        (Ok(()), data)
    }

    async fn set_len(&self, len: u64) -> io::Result<()> {
        let (mut content, len) = (self.content.lock(), usize::try_from(len).expect("a small file"));
        content.truncate(len);
        grow(&mut content, len);
        Ok(())
    }

    async fn allocate(&self, len: u64) -> io::Result<Allocation> {
        grow(&mut self.content.lock(), usize::try_from(len).expect("a small file"));
        Ok(Allocation::Reserved)
    }

    async fn sync(&self) -> io::Result<()> {
        if self.gate.is_none() && self.sick.load(Ordering::Relaxed) {
            return Err(io::Error::other("a sick disk"));
        }
        self.passed().await;
        Ok(())
    }
}
