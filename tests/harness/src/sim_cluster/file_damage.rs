//! Chooses a file or folder of a stopped node to damage as a whole. Spares only what no node can
//! notice (S22): an older copy that takes the tail of the newest journal file, and an older copy of
//! the whole directory. Never checks the result.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use waymark_node_storage::disk::BLOCK;
use waymark_sim_disk::SimDisk;
use waymark_sim_disk::conditions::{FileDamage, FileKind};
use waymark_sim_disk::reference_rows::{ROWS, parse_link};

use super::SimCluster;

const HEAD: &str = "journal.head";
/// Offset of the newest file's slot in the head.
const SLOT_AT: usize = 32;
const JOURNAL: &str = "journal";
/// Older copies that are kept of each disk.
const COPIES: usize = 3;

impl SimCluster {
    /// Keeps a copy of a node's disk as it is now, for [`FileDamage::OlderCopy`].
    pub fn copy_disk(&self, node: u32) {
        let machine = self.machine(node);
        let mut copies = machine.copies.lock();
        if copies.len() == COPIES {
            copies.remove(0);
        }
        copies.push(machine.disk.fork());
    }

    /// Mounts the files of `other` on a stopped node, and leaves the node's own files in `other`.
    pub(crate) fn exchange_disk(&self, node: u32, other: &SimDisk) {
        self.machine(node).disk.exchange(other);
    }

    /// Damages a file or folder of a stopped node. Returns whether one of this kind qualified.
    pub fn damage_file(&self, node: u32, kind: FileKind, damage: FileDamage, seed: u64) -> bool {
        let machine = self.machine(node);
        let (disk, copies) = (&machine.disk, machine.copies.lock());
        let Some(newest) = newest_file(disk) else { return false };
        let mut choices = Vec::new();
        for target in targets(disk, kind, &newest) {
            let serves = |copy: &&SimDisk| {
                damage != FileDamage::OlderCopy || is_older(copy, disk, &target, &newest)
            };
            choices.extend(copies.iter().filter(serves).map(|copy| (target.clone(), copy)));
        }
        let Some((target, older)) = choices.choose(&mut SmallRng::seed_from_u64(seed)) else {
            return false;
        };
        tracing::info!(node, target, %damage, "a file is damaged");
        disk.damage(target, damage, older);
        machine.has_damaged_file.store(true, Ordering::SeqCst);
        true
    }

    /// Returns a hard link that is lost although a segment needs it.
    pub fn missing_link(&self) -> Option<String> {
        self.machines.iter().find_map(|machine| machine.disk.missing_link())
    }

    /// Returns whether a node has the unfinished file of a repair.
    pub fn has_repair_file(&self, node: u32) -> bool {
        self.machine(node).disk.files().iter().any(|(path, _)| path.ends_with(".repair"))
    }
}

/// Returns the path of the journal file that the head names.
fn newest_file(disk: &SimDisk) -> Option<String> {
    let head = disk.peek(HEAD, BLOCK)?;
    let slot = u32::from_le_bytes(*head.get(SLOT_AT..)?.first_chunk()?);
    Some(format!("{JOURNAL}/{slot:08}.wal"))
}

fn kind_of(path: &str, newest: &str) -> FileKind {
    match path {
        "identity" => FileKind::Identity,
        HEAD => FileKind::JournalHead,
        _ if path == newest => FileKind::NewestJournalFile,
        _ if path.ends_with(".wal") => FileKind::OtherJournalFile,
        _ if path.ends_with("/checkpoint") => FileKind::Checkpoint,
        _ if path.ends_with(".log") => FileKind::Segment,
        _ if path.ends_with(ROWS) => FileKind::References,
        _ if parse_link(path).is_some() => FileKind::Link,
        _ => FileKind::Leftover,
    }
}

/// Returns the paths of this kind. A folder is known by a file in it.
fn targets(disk: &SimDisk, kind: FileKind, newest: &str) -> BTreeSet<String> {
    let inside = match kind {
        FileKind::PartitionFolder => Some(FileKind::Segment),
        FileKind::ReplicaFolder => Some(FileKind::Checkpoint),
        FileKind::JournalFolder => Some(FileKind::NewestJournalFile),
        _ => None,
    };
    let paths = disk.files().into_iter().map(|(path, _)| path);
    let found = paths.filter(|path| kind_of(path, newest) == inside.unwrap_or(kind));
    let target = |path: String| match path.rsplit_once('/') {
        Some((folder, _)) if inside.is_some() => folder.to_owned(),
        _ => path,
    };
    found.map(target).collect()
}

/// Returns whether `copy` has an older state of `target` that the node can notice.
fn is_older(copy: &SimDisk, disk: &SimDisk, target: &str, newest: &str) -> bool {
    let inside = format!("{target}/");
    if !copy.files().iter().any(|(path, _)| path == target || path.starts_with(&inside)) {
        return false;
    }
    if target == newest || target == JOURNAL {
        // With the same first flush, only a tail would be lost.
        return copy.peek(newest, BLOCK) != disk.peek(newest, BLOCK);
    }
    let now = disk.peek(target, usize::MAX);
    now.is_none() || copy.peek(target, usize::MAX) != now
}
