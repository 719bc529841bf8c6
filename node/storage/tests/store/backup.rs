//! A backup directory holds a whole backup after a power cut at any moment, and never fetches a
//! byte that it has.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use waymark_node_state::Row;
use waymark_node_storage::backup::{Backup, BackupError, ShardManifest, ShardSource};
use waymark_node_storage::disk::Disk as _;
use waymark_node_storage::shard_store::{SegmentKey, ShardStore, Store};
use waymark_proto::ids::ClusterId;
use waymark_sim_disk::store_model::{Logs, Op, open, segments, simulated};
use waymark_sim_disk::{Crash, SimDisk};

/// A replica that is backed up. The index of its checkpoint serves as the time of the backup.
pub(crate) struct Original {
    _store: Store,
    pub(crate) shard: ShardStore,
    pub(crate) logs: Logs,
    pub(crate) index: u8,
    recoveries: u64,
    pub(crate) sent: AtomicU64,
}

pub(crate) struct OriginalSource<'a>(&'a Original, ShardManifest, u32);

#[async_trait]
impl ShardSource for OriginalSource<'_> {
    fn manifest(&self) -> &ShardManifest {
        &self.1
    }

    async fn read(&mut self, key: SegmentKey, from: u64, most: usize) -> io::Result<Bytes> {
        let Self(original, _, reads_left) = self;
        *reads_left = reads_left.checked_sub(1).ok_or(io::ErrorKind::ConnectionReset)?;
        let data = original.shard.read_segment(key, from, most.min(800)).await.unwrap();
        original.sent.fetch_add(data.len() as u64, Ordering::Relaxed);
        Ok(data)
    }

    async fn renew(&mut self, cause: io::Error) -> Result<(), BackupError> {
        Err(BackupError::Source(cause))
    }
}

impl Original {
    /// Creates three partitions whose segments differ only in the bytes of their records.
    pub(crate) async fn new(fill: u8) -> Self {
        let (_store, shard) = open(&SimDisk::new(1)).await.unwrap();
        let logs = Logs::default();
        let mut new = Self { _store, shard, logs, index: 0, recoveries: 0, sent: 0.into() };
        for (number, fill) in (0..3).zip(fill..) {
            new.logs.apply(&new.shard, Op::Append { number, fill, body: 100 });
        }
        new.advance(0).await;
        new
    }

    pub(crate) async fn advance(&mut self, entries: usize) {
        self.advance_with(entries, Vec::new()).await;
    }

    /// Applies random entries, and writes a checkpoint that also changes these rows.
    pub(crate) async fn advance_with(&mut self, entries: usize, rows: Vec<Row>) {
        let mut rng = StdRng::seed_from_u64(self.index.into());
        for _ in 0..entries {
            self.logs.apply(&self.shard, self.logs.any_op(&mut rng));
        }
        self.index += 1;
        let mut cut = self.logs.cut(self.index.into());
        cut.rows.extend(rows);
        self.shard.write_checkpoint(cut).await.unwrap();
    }

    /// Opens the newest checkpoint through a connection that breaks after so many reads.
    pub(crate) fn source(&self, reads: u32) -> OriginalSource<'_> {
        let encoded = self.shard.checkpoint().unwrap().encoded;
        OriginalSource(self, ShardManifest::decode(encoded, self.recoveries).unwrap(), reads)
    }

    pub(crate) async fn back_up(&self, disk: &SimDisk, reads: u32) -> Result<Backup, BackupError> {
        let source = self.source(reads);
        let previous = Backup::previous(disk, ClusterId([1; 16])).await?;
        previous.update(disk, vec![source], self.index.into(), &drop).await
    }
}

/// Returns the time of the backup on a disk, if it is whole.
async fn checked(disk: &SimDisk) -> Result<i64, BackupError> {
    let backup = Backup::load(disk).await?.ok_or(BackupError::Unfinished)?;
    backup.check(disk, &drop).await.map(|()| backup.time_ms)
}

/// Cuts the power at each call of a second backup, and after its end.
async fn survives_power_cuts() -> Result<(), BackupError> {
    let (mut original, first) = (Original::new(0).await, SimDisk::new(2));
    original.back_up(&first.attach(), u32::MAX).await?;
    original.logs.apply(&original.shard, Op::Delete { number: 0 });
    original.advance(20).await;
    for calls in 0.. {
        let mut is_done = false;
        for crash in Crash::ALL {
            let disk = first.fork();
            let attached = disk.attach();
            disk.power_off_after(calls);
            is_done = original.back_up(&attached, u32::MAX).await.is_ok();
            disk.crash(crash);
            let disk = disk.fork().attach();
            assert!(checked(&disk).await? == 2 || !is_done, "a finished backup is lost");
            let bytes = original.back_up(&disk, u32::MAX).await?.bytes();
            assert_eq!(checked(&disk).await?, 2);
            let files = disk.files().into_iter().filter(|file| file.0.ends_with(".log"));
            assert_eq!(files.map(|file| file.1).sum::<u64>(), bytes);
        }
        if is_done {
            assert!(calls > 10, "the power was never cut");
            break;
        }
    }
    Ok(())
}

#[test]
fn a_power_cut_leaves_the_old_backup_or_the_new_one() {
    simulated(survives_power_cuts()).unwrap();
}

#[test]
fn no_byte_is_fetched_twice_although_backups_are_interrupted() {
    let fetched_twice = async {
        let (mut original, disk) = (Original::new(0).await, SimDisk::new(2).attach());
        original.back_up(&disk, 1).await.unwrap_err();
        assert!(matches!(checked(&disk).await, Err(BackupError::Unfinished)));
        original.back_up(&disk, u32::MAX).await.unwrap();
        for fill in 0..10 {
            original.logs.apply(&original.shard, Op::Append { number: 1, fill, body: 400 });
        }
        original.advance(0).await;
        original.back_up(&disk, 5).await.unwrap_err();
        let bytes = original.back_up(&disk, u32::MAX).await.unwrap().bytes();
        original.sent.into_inner() - bytes
    };
    assert_eq!(simulated(fetched_twice), 0);
}

#[test]
fn a_shard_that_went_back_is_refused_unless_it_was_recovered() {
    simulated(async {
        let (mut original, disk) = (Original::new(0).await, SimDisk::new(2).attach());
        original.advance(0).await;
        original.back_up(&disk, u32::MAX).await.unwrap();
        let mut other = Original::new(7).await;
        assert!(matches!(other.back_up(&disk, u32::MAX).await, Err(BackupError::Diverged(_))));
        other.recoveries = 1;
        let bytes = other.back_up(&disk, u32::MAX).await.unwrap().bytes();
        assert_eq!(other.sent.into_inner(), bytes);
    });
}

#[test]
fn a_check_finds_intact_segments_that_have_swapped_their_partitions() {
    simulated(async {
        let disk = SimDisk::new(2).attach();
        Original::new(0).await.back_up(&disk, u32::MAX).await.unwrap();
        let all = segments(&disk);
        for (from, to) in [(&*all[0], "aside"), (&all[1], &all[0]), ("aside", &all[1])] {
            disk.rename(from, to).await.unwrap();
        }
        let found = checked(&disk).await;
        assert!(matches!(found, Err(BackupError::DamagedFiles(files)) if files.len() == 2));
    });
}
