//! Segments that refer to journal files (S8): after any power cut, a restart finds every byte that
//! a checkpoint lists, even in files that the journal has released.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep, timeout};
use waymark_node_base::mutants;
use waymark_node_config::{JournalSection, Size, StoreSection};
use waymark_node_state::{Features, StampedBatch};
use waymark_node_storage::disk::Disk as _;
use waymark_node_storage::journal::{
    Journal, JournalError, JournalOptions, PayloadLocation, PayloadOnDisk, ShardLog,
};
use waymark_node_storage::raft_record::{EntryKind, LogEntry, LogId};
use waymark_node_storage::shard_store::SegmentKey;
use waymark_node_storage::shard_store::{ShardStore, Store};
use waymark_proto::ids::{NodeId, ReplicaId, ReplicaKey};
use waymark_sim_disk::store_model::{KEY, Logs, Op, die, open_with, options, simulated};
use waymark_sim_disk::sweeps;
use waymark_sim_disk::{Crash, Faults, SimDisk};

const LEADER: ReplicaId = ReplicaId { node: NodeId(1), incarnation: 1 };
const REFER_BYTES: u64 = 150;

fn id(index: u64) -> LogId {
    LogId { term: 1, leader: LEADER, index }
}

async fn open_journal(disk: &SimDisk) -> Result<Journal, JournalError> {
    let small = JournalOptions::from(JournalSection {
        file_bytes: Size::kib(64),
        cache_bytes: Size(2000),
        ..JournalSection::default()
    });
    Journal::open(Arc::new(disk.attach()), small).await
}

/// A replica with its journal, from one start to the next.
pub(crate) struct Life {
    journal: Journal,
    log: ShardLog,
    store: Store,
    pub(crate) shard: ShardStore,
    last: AtomicU64,
}

impl Life {
    pub(crate) async fn start(disk: &SimDisk, options: StoreSection) -> Result<Self, String> {
        let journal = open_journal(disk).await.map_err(|error| error.to_string())?;
        if let Some(damage) = journal.damage().first() {
            return Err(format!("the journal is damaged: {damage:?}"));
        }
        let opened = open_with(disk, options).await;
        let (store, shard) = opened.map_err(|error| error.to_string())?;
        let log = journal.shard(KEY);
        shard.follow_log(log.clone());
        store.follow_features(Features::all(), Features::all());
        let applied = shard.checkpoint().map_or(0, |checkpoint| checkpoint.applied.index);
        log.truncate_after(Some(id(applied))).map_err(|error| error.to_string())?;
        Ok(Self { journal, log, store, shard, last: AtomicU64::new(applied) })
    }

    /// Appends an entry to the log and applies it.
    pub(crate) fn apply(&self, logs: &mut Logs, op: Op) {
        if !matches!(op, Op::Append { .. }) {
            self.append(Bytes::from_static(b"no batch"));
        }
        logs.apply_logged(&self.shard, op, |batch| {
            let before = usize::from(batch.stamp[20] % 9);
            let mut payload = BytesMut::zeroed(before);
            payload.put_slice(&batch.body);
            let payload = payload.freeze();
            let index = self.append(payload.clone());
            let payload_at = Some(u32::try_from(before).unwrap());
            StampedBatch { index, payload_at, body: payload.slice(before..), ..batch }
        });
    }

    /// Appends an entry to the log.
    pub(crate) fn append(&self, payload: Bytes) -> u64 {
        let index = self.last.fetch_add(1, Ordering::Relaxed) + 1;
        let entry = LogEntry { id: id(index), kind: EntryKind::Command, payload };
        // Refused once the power is off.
        let _ = self.log.append(vec![entry], Box::new(|_| {}));
        index
    }

    /// Runs the barrier, the checkpoint and the purge, in the same order as a node.
    pub(crate) async fn checkpoint(&self, logs: &Logs) -> Result<u64, String> {
        let index = self.last.load(Ordering::Relaxed);
        self.journal.barrier().await.map_err(|error| error.to_string())?;
        let written = self.shard.write_checkpoint(logs.cut(index)).await;
        written.map_err(|error| error.to_string())?;
        let _ = self.log.purge(id(index));
        Ok(index)
    }
}

/// A requested checkpoint, and the operations applied between it and the next.
struct AskedCut {
    index: u64,
    logs: Logs,
    then: Vec<Op>,
}

struct LoggedRun {
    disk: SimDisk,
    rng: StdRng,
    asked: Vec<AskedCut>,
    acknowledged: u64,
    /// Bytes that stayed in the journal, and bytes reclaimed from its files.
    referred: u64,
    reclaimed: u64,
}

impl LoggedRun {
    async fn live(&mut self, options: StoreSection) -> Result<(), String> {
        self.disk.set_faults(Faults::default());
        let life = Life::start(&self.disk, options).await?;
        let mut now = self.restart(&life).await?;
        let power = self.disk.attach();
        self.disk.power_off_after(self.rng.random_range(50..900));
        for _ in 0..self.rng.random_range(1..250) {
            match self.rng.random_range(0..20) {
                0 => {
                    let index = life.last.load(Ordering::Relaxed);
                    self.asked.push(AskedCut { index, logs: now.clone(), then: Vec::new() });
                    if life.checkpoint(&now).await.is_ok() {
                        self.acknowledged = index;
                        if !power.is_off() {
                            now.check_space(&life.shard, &self.disk)?;
                        }
                    }
                }
                1..4 => sleep(Duration::from_millis(self.rng.random_range(0..20))).await,
                _ => {
                    let op = now.any_op(&mut self.rng);
                    if timeout(Duration::from_millis(50), life.shard.make_room()).await.is_err() {
                        break;
                    }
                    life.apply(&mut now, op);
                    self.asked.last_mut().unwrap().then.push(op);
                }
            }
        }
        let read = now.check(&life.shard).await;
        if !power.is_off() {
            read?;
        }
        die(&self.disk, &mut self.rng);
        life.store.shutdown().await;
        life.journal.shutdown().await;
        self.referred += life.store.stats().referred_bytes.get();
        self.reclaimed += life.store.stats().reclaimed_bytes.get();
        Ok(())
    }

    /// Checks the recovered state, then replays later operations if the log kept them.
    async fn restart(&mut self, life: &Life) -> Result<Logs, String> {
        let found = life.last.load(Ordering::Relaxed);
        if found < self.acknowledged {
            return Err(format!("found {found}, acknowledged {}", self.acknowledged));
        }
        let at = self.asked.iter().rposition(|cut| cut.index == found);
        let mut later = self.asked.split_off(at.ok_or("a checkpoint that was never asked for")?);
        let mut now = later[0].logs.clone();
        now.check(&life.shard).await?;
        let kept = self.rng.random_bool(0.5);
        let then: Vec<Op> = later.drain(..).flat_map(|cut| cut.then).filter(|_| kept).collect();
        self.asked = vec![AskedCut { index: found, logs: now.clone(), then: then.clone() }];
        self.acknowledged = found;
        for op in then {
            life.shard.make_room().await;
            life.apply(&mut now, op);
        }
        now.check(&life.shard).await.map_err(|error| format!("after the replay: {error}"))?;
        Ok(now)
    }
}

fn referring() -> StoreSection {
    // A segment with references takes up to three handles.
    StoreSection { refer_bytes: Size(REFER_BYTES), open_files: 12, ..options() }
}

/// Options with a node's default intervals, and enough memory that no batch is copied to make room.
pub(crate) fn unhurried() -> StoreSection {
    StoreSection {
        segment_write_after: Duration::from_secs(1),
        reclaim_interval: Duration::from_secs(300),
        pending_bytes: Size::mib(1),
        ..referring()
    }
}

fn search(seeds: u64) -> Result<(), String> {
    let (mut referred, mut reclaimed) = (0, 0);
    for seed in 0..seeds {
        let outcome = simulated(async {
            let asked = vec![AskedCut { index: 0, logs: Logs::default(), then: Vec::new() }];
            let (disk, rng) = (SimDisk::new(seed), StdRng::seed_from_u64(seed));
            let mut run =
                LoggedRun { disk, rng, asked, acknowledged: 0, referred: 0, reclaimed: 0 };
            for life in 0..6 {
                let lived = run.live(referring()).await;
                lived.map_err(|error| format!("seed {seed}, life {life}: {error}"))?;
            }
            Ok::<_, String>((run.referred, run.reclaimed))
        });
        let (stayed, given_back) = outcome?;
        (referred, reclaimed) = (referred + stayed, reclaimed + given_back);
    }
    assert!(referred > 1 << 20 && reclaimed > 1 << 20, "{referred} {reclaimed}");
    Ok(())
}

#[test]
fn a_restart_finds_all_batches_wherever_they_stand() {
    search(sweeps::sample(200)).unwrap();
}

#[test]
fn blocks_that_are_given_back_though_a_body_begins_in_them_are_caught() {
    let _planted = mutants::plant("punched-too-wide");
    search(200).unwrap_err();
}

/// Asserts that a scenario passes, and that it fails once `bug` is planted.
pub(crate) fn fails_only_with(bug: &'static str, scenario: impl Fn() -> Result<(), String>) {
    scenario().unwrap();
    let _planted = mutants::plant(bug);
    scenario().unwrap_err();
}

/// Batches of one partition, each in an entry of its own, written and checkpointed.
async fn with_batches(disk: &SimDisk, options: StoreSection, count: u8) -> (Life, Logs) {
    let refers = options.refer_bytes.in_memory() > 0;
    let life = Life::start(disk, options).await.unwrap();
    let mut logs = Logs::default();
    for fill in 0..count {
        life.shard.make_room().await;
        life.apply(&mut logs, Op::Append { number: 0, fill, body: 500 });
        sleep(Duration::from_millis(6)).await;
    }
    life.checkpoint(&logs).await.unwrap();
    let has_references = disk.files().iter().any(|(path, _)| path.ends_with(".refs"));
    assert_eq!(has_references, refers, "or the test shows nothing");
    (life, logs)
}

#[test]
fn a_dropped_replica_loses_each_segment_before_its_links() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (life, _) = with_batches(&disk, referring(), 3).await;
        while !life.store.shrink_shard(KEY, Instant::now()).await {
            assert_eq!(disk.missing_link(), None);
        }
        assert!(disk.files().iter().all(|(path, _)| !path.contains(".body-")));
    });
}

#[test]
fn a_replica_that_nobody_uses_any_more_keeps_no_journal_file_open() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (life, logs) = with_batches(&disk, referring(), 3).await;
        life.store.shutdown().await;
        life.journal.shutdown().await;
        drop(life);
        let (store, shard) = open_with(&disk, referring()).await.unwrap();
        logs.check(&shard).await.unwrap();
        assert!(disk.open_files() > 0, "or the test shows nothing");
        drop(shard);
        assert_eq!(disk.open_files(), 0);
        store.shutdown().await;
    });
}

/// Stores a large batch, and fails if the store has made any reference.
async fn copies_a_batch(life: &Life, logs: &mut Logs) -> Result<(), String> {
    life.apply(logs, Op::Append { number: 0, fill: 1, body: 500 });
    life.checkpoint(logs).await.unwrap();
    logs.check(&life.shard).await.unwrap();
    match life.store.stats().referred_bytes.get() {
        0 => Ok(()),
        bytes => Err(format!("{bytes} bytes stay in the journal")),
    }
}

fn copies_with(active: Features, recorded: Features) -> Result<(), String> {
    simulated(async {
        let life = Life::start(&SimDisk::new(1), referring()).await.unwrap();
        life.store.follow_features(active, recorded);
        copies_a_batch(&life, &mut Logs::default()).await
    })
}

#[test]
fn before_all_nodes_know_of_references_there_are_none() {
    copies_with(Features::NONE, Features::all()).unwrap();
}

#[test]
fn before_the_identity_of_the_disk_names_references_there_are_none() {
    copies_with(Features::all(), Features::NONE).unwrap();
}

#[test]
fn batches_are_copied_where_a_hole_frees_no_space() {
    simulated(async {
        let disk = SimDisk::new(1);
        disk.set_faults(Faults { holes_keep_space: true, ..Faults::default() });
        let life = Life::start(&disk, referring()).await.unwrap();
        copies_a_batch(&life, &mut Logs::default()).await
    })
    .unwrap();
}

#[test]
fn batches_are_copied_until_the_file_system_passes_the_probe() {
    simulated(async {
        let (disk, path_prefix) = (SimDisk::new(1), "probe/".to_owned());
        disk.set_faults(Faults { write_errors: 1.0, path_prefix, ..Faults::default() });
        let life = Life::start(&disk, unhurried()).await.unwrap();
        let mut logs = Logs::default();
        copies_a_batch(&life, &mut logs).await.unwrap();
        assert!(life.store.probe_failure().unwrap().starts_with("cannot write a file"));
        disk.set_faults(Faults::default());
        sleep(Duration::from_secs(15)).await;
        assert_eq!(life.store.probe_failure(), None);
        assert!(disk.files().iter().all(|(path, _)| !path.starts_with("probe/")));
        copies_a_batch(&life, &mut logs).await.unwrap_err();
    });
}

#[test]
fn a_batch_that_is_applied_before_its_sync_waits_in_memory_and_holds_no_checkpoint_up() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (life, synced) = with_batches(&disk, referring(), 1).await;
        let journal_stall = Duration::from_secs(60);
        disk.set_faults(Faults { journal_stall, ..Faults::default() });
        let mut applied = synced.clone();
        life.apply(&mut applied, Op::Append { number: 0, fill: 7, body: 500 });
        sleep(Duration::from_millis(100)).await;
        if life.store.pending_bytes() == 0 {
            return Err("a segment refers to a body that is not synced".to_owned());
        }
        life.shard.write_checkpoint(synced.cut(1)).await.unwrap();
        assert!(!life.log.is_durable(id(2)), "the checkpoint did not wait for the sync");
        applied.check(&life.shard).await.unwrap();
        disk.crash(Crash::LoseAll);
        let next = Life::start(&disk, referring()).await.unwrap();
        synced.check(&next.shard).await
    })
    .unwrap();
}

fn location(log: &ShardLog, index: u64) -> PayloadLocation {
    match log.payload_on_disk(index, 1) {
        PayloadOnDisk::Synced(location) => location,
        other => panic!("entry {index} is {other:?}"),
    }
}

#[test]
fn a_large_entry_stays_in_a_linked_file_until_carrying_it_gains_a_file() {
    simulated(async {
        let life = Life::start(&SimDisk::new(1), unhurried()).await.unwrap();
        let mut logs = Logs::default();
        life.apply(&mut logs, Op::Append { number: 0, fill: 1, body: 6000 });
        sleep(Duration::from_secs(2)).await;
        let first = location(&life.log, 1);
        // Each flush takes a block, however small its entry.
        loop {
            let index = life.append(Bytes::from_static(b"small"));
            life.journal.barrier().await.unwrap();
            if location(&life.log, index).file > first.file {
                break;
            }
            life.log.truncate_after(Some(id(1))).unwrap();
            life.last.store(1, Ordering::Relaxed);
        }
        sleep(Duration::from_secs(1)).await;
        if location(&life.log, 1) != first {
            return Err("the entry was written a second time".to_owned());
        }
        turn_over(&life.journal).await;
        assert!(!life.log.is_in_journal(first.file), "the journal stays short");
        logs.check(&life.shard).await
    })
    .unwrap();
}

#[test]
fn segments_references_and_journal_files_share_one_limit_of_handles() {
    simulated(async {
        let disk = SimDisk::new(1);
        // Unsynced segments keep their handles.
        let options =
            StoreSection { open_files: 16, segment_sync_bytes: Size(u64::MAX), ..unhurried() };
        let life = Life::start(&disk, options).await.unwrap();
        let mut logs = Logs::default();
        for fill in 0..100 {
            life.apply(&mut logs, Op::Append { number: 0, fill, body: 500 });
        }
        sleep(Duration::from_secs(5)).await;
        logs.check(&life.shard).await.unwrap();
        let with_the_replica = disk.open_files();
        life.store.remove_shard(KEY).await.unwrap();
        let open = with_the_replica - disk.open_files();
        if open <= 16 { Ok(()) } else { Err(format!("{open} files are open")) }
    })
    .unwrap();
}

#[test]
fn only_reads_that_miss_the_cache_of_the_journal_are_counted() {
    simulated(async {
        let life = Life::start(&SimDisk::new(1), referring()).await.unwrap();
        let mut logs = Logs::default();
        life.apply(&mut logs, Op::Append { number: 0, fill: 1, body: 500 });
        sleep(Duration::from_millis(50)).await;
        logs.check(&life.shard).await.unwrap();
        assert_eq!(life.store.stats().uncached_bytes.get(), 0);
        // The purge takes the entry out of the cache.
        life.checkpoint(&logs).await.unwrap();
        logs.check(&life.shard).await.unwrap();
        assert!(life.store.stats().uncached_bytes.get() >= 500);
    });
}

#[test]
fn a_consumer_reads_each_body_from_disk_once_even_after_a_restart() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (_before, logs) = with_batches(&disk, referring(), 3).await;
        disk.crash(Crash::KeepAll);
        // A store that follows no log has no cache.
        let (store, shard) = open_with(&disk, referring()).await.unwrap();
        for offset in [0, 2, 4] {
            let before = store.stats().uncached_bytes.get();
            let read = shard.read_pieces(logs.0[0].at(), offset, 6, 1000).await.unwrap();
            let sizes: Vec<usize> = read.bytes.into_vec().iter().map(Bytes::len).collect();
            assert_eq!(sizes, [21, 540], "a stamp and a body");
            assert_eq!(store.stats().uncached_bytes.get() - before, 540);
        }
    });
}

/// Flips a bit in the segment's file whose name contains `kind`, at the position that `byte`
/// derives from that of the first payload in the journal. The segment has a small batch between
/// two large ones.
async fn rot_is_repaired(kind: &str, byte: fn(u64) -> u64) -> Result<(), String> {
    let disk = SimDisk::new(1);
    let life = Life::start(&disk, referring()).await.unwrap();
    let peer = Life::start(&SimDisk::new(2), options()).await.unwrap();
    let (mut logs, mut same) = (Logs::default(), Logs::default());
    for body in [500, 0, 500] {
        life.apply(&mut logs, Op::Append { number: 0, fill: 1, body });
        peer.apply(&mut same, Op::Append { number: 0, fill: 1, body });
    }
    life.journal.barrier().await.unwrap();
    let byte = byte(location(&life.log, 1).at);
    life.checkpoint(&logs).await.unwrap();
    peer.checkpoint(&same).await.unwrap();
    let (path, _) = disk.files().into_iter().find(|(path, _)| path.contains(kind)).unwrap();
    disk.rot(&path, byte..byte + 1, 1);
    let error = logs.check(&life.shard).await.unwrap_err();
    if life.shard.damaged().is_empty() {
        return Err(format!("rot in {path} is served: {error}"));
    }
    let at = logs.0[0].at();
    let mut rebuild = life.shard.rebuild(SegmentKey::appended(at, 0)).await.unwrap().unwrap();
    while let Some(range) = rebuild.lacking().await.unwrap() {
        let given = peer
            .shard
            .read_segment(SegmentKey::appended(at, 0), range.from_byte, 4000)
            .await
            .unwrap();
        rebuild.take(given).await.unwrap();
    }
    rebuild.finish().await.unwrap();
    logs.check(&life.shard).await
}

#[test]
fn one_flipped_bit_in_a_body_is_never_served() {
    simulated(rot_is_repaired(".body-", |at| at + 300)).unwrap();
}

#[test]
fn rot_in_a_reference_or_between_two_holes_is_repaired_from_a_peer() {
    simulated(rot_is_repaired(".refs", |_| 10)).unwrap();
    simulated(rot_is_repaired(".log", |_| 680)).unwrap();
}

#[test]
fn the_disk_has_room_again_once_segments_have_left_and_only_then() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (life, mut logs) = with_batches(&disk, referring(), 120).await;
        let links = || disk.files().iter().filter(|(path, _)| path.contains(".body-")).count();
        assert!(links() > 3, "{:?}", disk.files());
        let before = disk.used();
        let end = logs.0[0].next;
        life.apply(&mut logs, Op::Trim { number: 0, to: end });
        life.apply(&mut logs, Op::Append { number: 1, fill: 0, body: 500 });
        life.checkpoint(&logs).await.unwrap();
        sleep(Duration::from_millis(100)).await;
        assert_eq!(links(), 1, "{:?}", disk.files());
        assert!(disk.used() < before / 2, "{} of {before}", disk.used());
        logs.check(&life.shard).await.unwrap();
    });
}

#[test]
fn a_view_from_above_opens_no_more_journal_files_than_it_may() {
    let open = || {
        simulated(async {
            let disk = SimDisk::new(1);
            let options = StoreSection { open_files: 16, ..referring() };
            let (life, logs) = with_batches(&disk, options, 250).await;
            logs.check(&life.shard).await.unwrap();
            disk.open_files()
        })
    };
    let sound = { open() };
    let _planted = mutants::plant("linked-files-stay-open");
    assert!(open() > sound + 3, "handles that are never closed are caught");
}

#[test]
fn a_body_that_rots_is_damage_to_its_batch_and_is_repaired_from_a_peer() {
    simulated(async {
        let (disk, other) = (SimDisk::new(1), SimDisk::new(2));
        let (life, logs) = with_batches(&disk, referring(), 60).await;
        let peer = StoreSection { refer_bytes: Size(0), ..options() };
        let (peer, _) = with_batches(&other, peer, 60).await;
        let at = logs.0[0].at();
        assert_eq!(
            life.shard.digest(at, 0, 120).await.unwrap(),
            peer.shard.digest(at, 0, 120).await.unwrap(),
            "which files hold the bytes is each replica's own affair"
        );
        let body = disk.files().into_iter().find(|(path, _)| path.contains(".body-")).unwrap();
        disk.rot(&body.0, 0..body.1, 400);
        logs.check(&life.shard).await.unwrap_err();
        let damaged = life.shard.damaged();
        let base = damaged[0].base_offset;
        let mut rebuild =
            life.shard.rebuild(SegmentKey::appended(at, base)).await.unwrap().unwrap();
        while let Some(range) = rebuild.lacking().await.unwrap() {
            let given = peer
                .shard
                .read_segment(SegmentKey::appended(at, base), range.from_byte, 4000)
                .await
                .unwrap();
            rebuild.take(given).await.unwrap();
        }
        rebuild.finish().await.unwrap();
        let segment = life.shard.segments(at).into_iter().find(|info| info.base_offset == base);
        let segment = segment.unwrap();
        life.shard.digest(at, base, segment.next_offset).await.unwrap();
    });
}

#[test]
fn a_crash_while_a_repair_ends_leaves_all_batches_readable() {
    simulated(async {
        for (calls, mode) in
            (0..30).flat_map(|calls| [Crash::LoseAll, Crash::KeepAll].map(|mode| (calls, mode)))
        {
            let disk = SimDisk::new(1);
            let (life, logs) = with_batches(&disk, referring(), 12).await;
            let mut rebuild =
                life.shard.rebuild(SegmentKey::appended(logs.0[0].at(), 0)).await.unwrap().unwrap();
            assert_eq!(rebuild.lacking().await.unwrap(), None, "all of it is here");
            disk.power_off_after(calls);
            // The power fails during `finish`, or after it.
            let _ = rebuild.finish().await;
            disk.crash(mode);
            let next = Life::start(&disk, referring()).await.unwrap();
            if let Err(error) = logs.check(&next.shard).await {
                return Err(format!("{calls} calls, {mode:?}: {error}"));
            }
        }
        Ok(())
    })
    .unwrap();
}

/// Writes to the journal as another replica until all of its files have been recycled.
async fn turn_over(journal: &Journal) {
    let log = journal.shard(ReplicaKey { incarnation: 9, ..KEY });
    let from = log.last().map_or(1, |last| last.index + 1);
    for index in from..from + 400 {
        let payload = Bytes::from(vec![9; 4000]);
        let entry = LogEntry { id: id(index), kind: EntryKind::Command, payload };
        log.append(vec![entry], Box::new(|_| {})).unwrap();
        journal.barrier().await.unwrap();
        log.purge(id(index)).unwrap();
    }
}

/// While a segment is creating a reference, the journal carries the batch to another file and
/// reuses the original file.
async fn referred_while_the_journal_goes_on(batches_before: u8) -> Result<(), String> {
    let disk = SimDisk::new(1);
    let on_request = StoreSection {
        segment_write_bytes: Size(u64::MAX),
        segment_write_after: Duration::from_secs(3600), // Each write opens its file.
        open_files: 0,
        ..referring()
    };
    let life = Life::start(&disk, on_request).await?;
    let mut logs = Logs::default();
    for fill in 0..batches_before {
        life.apply(&mut logs, Op::Append { number: 0, fill, body: 500 });
    }
    life.checkpoint(&logs).await?;
    life.apply(&mut logs, Op::Append { number: 0, fill: 99, body: 500 });
    life.journal.barrier().await.unwrap();
    let (name_latency, path_prefix) = (Duration::from_secs(60), "shards/".to_owned());
    disk.set_faults(Faults { name_latency, path_prefix, ..Faults::default() });
    let others = async {
        sleep(Duration::from_secs(1)).await;
        turn_over(&life.journal).await;
    };
    let index = life.last.load(Ordering::Relaxed);
    let (written, ()) = tokio::join!(life.shard.write_checkpoint(logs.cut(index)), others);
    written.unwrap();
    disk.set_faults(Faults::default());
    // Overwrite every journal file that the segment has not hard-linked.
    turn_over(&life.journal).await;
    logs.check(&life.shard).await
}

#[test]
fn a_reference_to_a_journal_file_that_got_other_content_meanwhile_is_caught() {
    simulated(referred_while_the_journal_goes_on(0)).unwrap();
}

#[test]
fn a_name_that_earlier_batches_need_outlives_a_later_one_that_has_moved() {
    simulated(referred_while_the_journal_goes_on(2)).unwrap();
}

/// Removes the matching files while the node runs, and checks that the store keeps working.
fn goes_on_without(lost: impl Fn(&str) -> bool) {
    simulated(async {
        let disk = SimDisk::new(1);
        // Each read opens its files.
        let options = StoreSection { open_files: 0, ..referring() };
        let (life, mut logs) = with_batches(&disk, options, 4).await;
        for (path, _) in disk.files().iter().filter(|(path, _)| lost(path)) {
            disk.remove(path).await.unwrap();
        }
        logs.check(&life.shard).await.unwrap_err();
        assert!(!life.shard.damaged().is_empty(), "a peer is asked for what is lost");
        for fill in 0..20 {
            timeout(Duration::from_secs(1), life.shard.make_room()).await.expect("room");
            life.apply(&mut logs, Op::Append { number: 1, fill, body: 500 });
        }
        life.checkpoint(&logs).await.unwrap();
    });
}

#[test]
fn a_segment_that_lost_its_references_holds_nothing_up() {
    goes_on_without(|path| path.ends_with(".refs"));
}

#[test]
fn a_segment_that_lost_its_journal_files_holds_nothing_up() {
    goes_on_without(|path| path.contains(".body-"));
}

#[test]
fn a_replica_without_a_checkpoint_needs_nothing_that_it_refers_to() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (life, logs) = with_batches(&disk, referring(), 30).await;
        let manifest = life.shard.checkpoint().unwrap().encoded;
        life.store.shutdown().await;
        life.journal.shutdown().await;
        let (store, _) = open_with(&disk, referring()).await.unwrap();
        let shard = store.open_without_checkpoint(KEY).await.unwrap();
        assert_eq!(shard.missing(&manifest).await.unwrap(), [], "all of it is here");
        shard.install(manifest).await.unwrap();
        logs.check(&shard).await.unwrap();
    });
}

#[test]
fn references_behind_the_end_of_a_peers_checkpoint_are_gone() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (life, mut logs) = with_batches(&disk, referring(), 1).await;
        let earlier = life.shard.checkpoint().unwrap().encoded;
        let mut again = logs.clone();
        let later = [7, 8].map(|fill| Op::Append { number: 0, fill, body: 500 });
        later.into_iter().for_each(|op| life.apply(&mut logs, op));
        life.checkpoint(&logs).await.unwrap();
        let last = AtomicU64::new(life.last.load(Ordering::Relaxed));
        life.store.shutdown().await;
        life.journal.shutdown().await;
        let journal = open_journal(&disk).await.unwrap();
        let (store, _) = open_with(&disk, referring()).await.unwrap();
        let shard = store.open_without_checkpoint(KEY).await.unwrap();
        let log = journal.shard(KEY);
        shard.follow_log(log.clone());
        store.follow_features(Features::all(), Features::all());
        shard.install(earlier).await.unwrap();
        let next = Life { journal, log, store, shard, last };
        later.into_iter().for_each(|op| next.apply(&mut again, op));
        next.checkpoint(&again).await.unwrap();
        again.check(&next.shard).await.unwrap();
    });
}
