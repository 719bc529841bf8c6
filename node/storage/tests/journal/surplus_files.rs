//! Files that the journal no longer needs are freed beside its flushes, and only if nothing refers
//! to them (S8).

use std::time::Duration;

use tokio::time::sleep;
use waymark_node_config::{JournalSection, Size};
use waymark_node_storage::disk::{Disk as _, OpenMode};
use waymark_node_storage::journal::JournalOptions;
use waymark_sim_disk::{Crash, SimDisk};

use crate::{entry_of, key, open, play};

const FILE: Size = Size::kib(64);
const ENTRIES: u64 = 150;

/// Fills about thirty files, links the first, and purges all of them at once. Returns the number of
/// files that were shrunk to nothing, and the length of the linked one.
async fn purge_beside_a_link() -> (usize, u64) {
    let disk = SimDisk::new(1);
    let settings = JournalSection { file_bytes: FILE, ..JournalSection::default() };
    let options = JournalOptions::from(settings);
    let journal = open(&disk, &options).await.unwrap();
    let (log, outside) = (journal.shard(key(1)), disk.attach());
    for index in 0..ENTRIES {
        log.append(vec![entry_of(index, 10_000)], Box::new(|_| {})).unwrap();
        journal.barrier().await.unwrap();
    }
    let mut files = Vec::new();
    for name in outside.list("journal").await.unwrap() {
        files.push(outside.open(&format!("journal/{name}"), OpenMode::Read).await.unwrap());
    }
    outside.create_dir("shards").await.unwrap();
    outside.link("journal/00000001.wal", "shards/body").await.unwrap();
    log.purge(entry_of(ENTRIES - 1, 0).id).unwrap();
    log.append(vec![entry_of(ENTRIES, 10)], Box::new(|_| {})).unwrap();
    sleep(Duration::from_secs(10)).await;

    let mut shrunk = 0;
    for file in &files {
        shrunk += usize::from(file.len().await.unwrap() == 0);
    }
    let linked = outside.open("shards/body", OpenMode::Read).await.unwrap().len().await.unwrap();
    disk.crash(Crash::LoseAll);
    let log = open(&disk, &options).await.unwrap().shard(key(1));
    assert_eq!((log.last(), log.doubt()), (Some(entry_of(ENTRIES, 0).id), None));
    (shrunk, linked)
}

#[test]
fn surplus_files_are_shrunk_and_a_file_with_another_name_stays_whole() {
    let (shrunk, linked) = play(purge_beside_a_link());
    assert!(shrunk >= 10 && linked == FILE.0, "{shrunk} files shrunk, {linked} bytes linked");
}
