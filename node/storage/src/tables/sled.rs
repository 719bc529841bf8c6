//! Tables in sled. They are never flushed and never trusted after a restart (S5), so sled's
//! durability does not matter.

use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use parking_lot::Mutex;
use waymark_node_base::compute::Compute;
use waymark_node_state::Row;
use waymark_proto::ids::ReplicaKey;

use super::{Rows, TableEngine, TableError};

/// Bytes of sled's own cache.
const CACHE: u64 = 16 << 20;

/// sled rewrites a value together with its neighbours, which is expensive for large ones. A group
/// of this size fills several blocks of a row file, so reading it from there wastes little.
const LARGEST_GROUP: u64 = 64 << 10;

/// The files that sled keeps in its folder, apart from snapshots, whose names begin with
/// `SNAPSHOT`.
const FILES: [&str; 3] = ["conf", "db", "blobs"];
const SNAPSHOT: &[u8] = b"snap.";

/// A renewal waits so often for so long until the old database has closed.
const CLOSE_POLLS: u32 = 50;
const CLOSE_POLL: Duration = Duration::from_millis(20);

#[derive(Debug, Default)]
enum Database {
    /// It is opened on first use.
    #[default]
    Closed,
    Open(Arc<sled::Db>),
    /// See [`close`].
    Closing(JoinHandle<()>),
}

/// Rows of all shards in one sled database.
#[derive(Debug)]
pub struct SledTables {
    folder: PathBuf,
    /// The lock is never held during a call of sled that might not return.
    database: Mutex<Database>,
    generation: AtomicU64,
    largest_group: AtomicU64,
}

#[allow(clippy::needless_pass_by_value, reason = "the shape that map_err takes")]
fn refused(error: sled::Error) -> TableError {
    TableError(error.to_string())
}

fn is_of_sled(name: &OsStr) -> bool {
    FILES.iter().any(|file| name == *file) || name.as_encoded_bytes().starts_with(SNAPSHOT)
}

/// Removes a database without reading it. Keeps the folder, which may be a symlink or a mount
/// point, and any foreign files, in case the data directory was mistyped.
fn remove_database(folder: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(folder) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        match is_of_sled(&entry.file_name()) {
            true if entry.file_type()?.is_dir() => std::fs::remove_dir_all(entry.path())?,
            true => std::fs::remove_file(entry.path())?,
            false => {}
        }
    }
    Ok(())
}

fn prefix(key: ReplicaKey) -> [u8; 8] {
    let mut prefix = [0; 8];
    prefix[..4].copy_from_slice(&key.shard.0.to_be_bytes());
    prefix[4..].copy_from_slice(&key.incarnation.to_be_bytes());
    prefix
}

fn whole(key: ReplicaKey, row: &[u8]) -> Vec<u8> {
    [&prefix(key), row].concat()
}

impl SledTables {
    /// Returns the tables in `folder`. The database is opened or created on first use: opening
    /// writes, and a node that is refused the data directory must leave it unchanged. The first
    /// [`TableEngine::clear`] removes any earlier database.
    #[must_use]
    pub fn in_folder(folder: PathBuf) -> Self {
        Self {
            folder,
            database: Mutex::default(),
            generation: AtomicU64::new(1),
            largest_group: AtomicU64::new(LARGEST_GROUP),
        }
    }

    /// While an earlier database is still closing, the tables are empty and take no rows.
    fn with<T: Default>(
        &self,
        work: impl FnOnce(&sled::Db) -> Result<T, sled::Error>,
    ) -> Result<T, TableError> {
        let Some(db) = self.open().map_err(refused)? else { return Ok(T::default()) };
        work(&db).map_err(refused)
    }

    fn open(&self) -> Result<Option<Arc<sled::Db>>, sled::Error> {
        let mut database = self.database.lock();
        match &*database {
            Database::Open(db) => return Ok(Some(Arc::clone(db))),
            Database::Closing(thread) if !thread.is_finished() => return Ok(None),
            Database::Closing(_) => drop(self.generation.fetch_add(1, Ordering::SeqCst)),
            Database::Closed => {}
        }
        *database = Database::Closed;
        let config = sled::Config::new().path(&self.folder).cache_capacity(CACHE);
        let db = Arc::new(config.flush_every_ms(None).open()?);
        *database = Database::Open(Arc::clone(&db));
        Ok(Some(db))
    }
}

/// Closes a database on a thread of its own, because after some I/O errors sled waits indefinitely
/// for a write that has failed. No other database is opened until then, so at most one is leaked.
#[allow(clippy::disallowed_methods, reason = "a simulation never uses sled")]
fn close(db: Arc<sled::Db>) -> io::Result<Database> {
    let thread = thread::Builder::new().name("wm-sled-close".to_owned()).spawn(move || {
        while Arc::strong_count(&db) > 1 {
            thread::sleep(CLOSE_POLL);
        }
    })?;
    for _ in 0..CLOSE_POLLS {
        if thread.is_finished() {
            return Ok(Database::Closed);
        }
        thread::sleep(CLOSE_POLL);
    }
    tracing::warn!(
        "the offsets table does not close after an error. Until it does, or until the node is \
         restarted, groups are read from the checkpoints, which is slower"
    );
    Ok(Database::Closing(thread))
}

impl TableEngine for SledTables {
    fn compute(&self) -> Compute {
        Compute::Threads
    }

    fn largest_group(&self) -> u64 {
        // A lock that is taken means an opening or a renewal, for which the runtime must not wait.
        let is_closing =
            |database: &Database| matches!(database, Database::Closing(it) if !it.is_finished());
        if self.database.try_lock().is_some_and(|it| is_closing(&it)) {
            0
        } else {
            self.largest_group.load(Ordering::Relaxed)
        }
    }

    fn hold_large_groups(&self) {
        self.largest_group.store(u64::MAX, Ordering::Relaxed);
    }

    fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    fn renew(&self, generation: u64) -> Result<(), TableError> {
        let mut database = self.database.lock();
        if self.generation() != generation {
            return Ok(());
        }
        self.generation.fetch_add(1, Ordering::SeqCst);
        let failed = |error| TableError(format!("{}: {error}", self.folder.display()));
        *database = match std::mem::take(&mut *database) {
            Database::Open(db) => close(db).map_err(failed)?,
            other => other,
        };
        if matches!(*database, Database::Closing(_)) {
            // The file stays open, so removing it would not free its space.
            drop(
                std::fs::OpenOptions::new().write(true).truncate(true).open(self.folder.join("db")),
            );
        }
        remove_database(&self.folder).map_err(failed)
    }

    /// Removes the files without reading them, since they are not trusted after a restart. sled's
    /// own `clear` reads the database, and sled panics on some kinds of corruption.
    fn clear(&self) -> Result<(), TableError> {
        self.renew(self.generation())
    }

    fn clear_shard(&self, key: ReplicaKey) -> Result<(), TableError> {
        self.with(|db| {
            db.scan_prefix(prefix(key)).keys().try_for_each(|row| db.remove(row?).map(drop))
        })
    }

    fn write(&self, key: ReplicaKey, rows: &[Row]) -> Result<(), TableError> {
        // A batch would pin all its pages in memory, far beyond the size of the cache.
        self.with(|db| {
            for row in rows {
                match &row.value {
                    Some(value) => db.insert(whole(key, &row.key), value.as_slice())?,
                    None => db.remove(whole(key, &row.key))?,
                };
            }
            Ok(())
        })
    }

    fn scan(&self, key: ReplicaKey, wanted: &[u8]) -> Result<Rows, TableError> {
        let skip = prefix(key).len();
        self.with(|db| {
            let rows = db.scan_prefix(whole(key, wanted)).map(|row| {
                let (row, value) = row?;
                Ok((row[skip..].to_vec(), value.to_vec()))
            });
            rows.collect()
        })
    }
}

#[cfg(test)]
mod tests {
    use waymark_proto::ids::ShardId;

    use super::*;

    const KEY: ReplicaKey = ReplicaKey { shard: ShardId(1), incarnation: 0 };

    /// Creates the files that an earlier run of a node leaves behind, and one foreign file.
    fn an_earlier_life(folder: &Path) {
        let rows: Vec<Row> = (0..4_000_u32)
            .map(|row| Row { key: row.to_be_bytes().to_vec(), value: Some(vec![7; 40]) })
            .collect();
        let tables = SledTables::in_folder(folder.to_owned());
        rows.chunks(100).for_each(|some| tables.write(KEY, some).expect("written"));
        std::fs::write(folder.join("a_customers_table"), b"precious").expect("written");
    }

    #[test]
    fn a_checkpoint_calls_sled_on_a_thread_because_it_may_block() {
        let folder = tempfile::tempdir().expect("a folder");
        let tables = SledTables::in_folder(folder.path().to_owned());
        assert!(matches!(tables.compute(), Compute::Threads));
    }

    fn rot(path: &Path, location: usize) {
        let mut bytes = std::fs::read(path).expect("read");
        bytes[location] ^= 0x10;
        std::fs::write(path, bytes).expect("written");
    }

    fn names(folder: &Path) -> Vec<String> {
        let entries = std::fs::read_dir(folder).expect("a folder");
        entries
            .map(|entry| entry.expect("one").file_name().into_string().expect("a name"))
            .collect()
    }

    #[test]
    fn what_an_earlier_life_wrote_is_never_read_however_damaged_it_is() {
        let before = tempfile::tempdir().expect("a folder");
        an_earlier_life(before.path());
        for file in ["db", "conf"] {
            let length = std::fs::read(before.path().join(file)).expect("sled's file").len();
            for location in (0..length).step_by(length.div_ceil(20)) {
                let folder = tempfile::tempdir().expect("a folder");
                for name in ["db", "conf"] {
                    std::fs::copy(before.path().join(name), folder.path().join(name)).expect("it");
                }
                rot(&folder.path().join(file), location);
                let tables = SledTables::in_folder(folder.path().to_owned());
                tables.clear().expect("thrown away");
                assert_eq!(names(folder.path()), [""; 0], "gone before anything was opened");
                assert_eq!(tables.scan(KEY, b"").expect("a new one"), []);
            }
        }
    }

    #[test]
    fn nothing_is_removed_but_what_sled_wrote_where_the_folder_is_a_link_too() {
        let (data, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        an_earlier_life(elsewhere.path());
        let link = data.path().join("tables");
        std::os::unix::fs::symlink(elsewhere.path(), &link).expect("a link");
        let tables = SledTables::in_folder(link.clone());
        tables.clear().expect("thrown away");
        assert_eq!(names(elsewhere.path()), ["a_customers_table"]);
        tables.write(KEY, &[Row { key: vec![1], value: Some(vec![2]) }]).expect("works");
        assert!(link.is_symlink() && elsewhere.path().join("db").exists());
    }

    #[test]
    fn a_folder_that_cannot_be_emptied_is_named() {
        let data = tempfile::tempdir().expect("a folder");
        let path = data.path().join("tables");
        std::fs::write(&path, b"a file").expect("written");
        let reported = SledTables::in_folder(path.clone()).clear().expect_err("it is no folder");
        assert!(reported.to_string().contains(&path.display().to_string()), "{reported}");
    }

    #[test]
    fn a_write_that_has_failed_never_blocks_the_tables() {
        let data = tempfile::tempdir().expect("a folder");
        let tables = SledTables::in_folder(data.path().join("tables"));
        let row = |key: u8, bytes| [Row { key: vec![key], value: Some(vec![key; bytes]) }];
        tables.write(KEY, &row(1, 10)).expect("written");
        std::fs::remove_dir_all(data.path().join("tables")).expect("removed");
        // sled gives so large a value a file of its own.
        tables.write(KEY, &row(2, 1 << 20)).expect_err("the folder is gone");
        tables.renew(tables.generation()).expect("renewed");
        assert_eq!(tables.scan(KEY, b"").expect("works"), []);
        tables.write(KEY, &row(3, 10)).expect("works");
    }

    #[test]
    fn tables_that_are_made_anew_are_empty_and_work() {
        let folder = tempfile::tempdir().expect("a folder");
        let tables = SledTables::in_folder(folder.path().join("tables"));
        let key = ReplicaKey { shard: ShardId(1), incarnation: 0 };
        let row = Row { key: b"a".to_vec(), value: Some(b"1".to_vec()) };
        tables.write(key, std::slice::from_ref(&row)).expect("written");
        let before = tables.generation();
        tables.renew(before).expect("made anew");
        tables.renew(before).expect("once is enough");
        assert_eq!(tables.generation(), before + 1);
        assert_eq!(tables.scan(key, b"").expect("works"), []);
        tables.write(key, &[row]).expect("works");
        assert_eq!(tables.scan(key, b"").expect("works").len(), 1);
    }
}
