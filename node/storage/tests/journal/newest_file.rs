//! The loss of the journal's newest file is noticed (S22), and an operator can accept it.

use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use waymark_node_base::mutants;
use waymark_node_config::{JournalSection, Size};
use waymark_node_storage::journal::{Journal, JournalError, JournalOptions, ReplicaDoubt};
use waymark_node_storage::raft_record::{EntryKind, LogEntry, LogId, Vote};
use waymark_proto::ids::ReplicaKey;
use waymark_sim_disk::conditions::FileDamage;
use waymark_sim_disk::{Crash, SimDisk};

use crate::{key, open, play, refused, replica};

const NEWEST: &str = "journal/00000002.wal";
const HEAD: &str = "journal.head";

fn options() -> JournalOptions {
    JournalOptions::from(JournalSection { file_bytes: Size::kib(64), ..JournalSection::default() })
}

fn entry(term: u64, index: u64) -> LogEntry {
    let id = LogId { term, leader: replica(1), index };
    LogEntry { id, kind: EntryKind::Command, payload: Bytes::from_static(b"records") }
}

fn vote(term: u64) -> Vote {
    Vote { term, voted_for: replica(1), committed: true }
}

/// Writes entry 0 to one file and entry 1 to the next. Returns the disk as a power cut at the
/// acknowledgement of entry 1 leaves it, and a copy from before that file was used.
async fn two_files() -> (SimDisk, SimDisk) {
    let disk = SimDisk::new(1);
    let journal = open(&disk, &options()).await.unwrap();
    journal.keep_head();
    journal.shard(key(1)).save_vote(vote(1)).await.unwrap();
    journal.shard(key(1)).append(vec![entry(1, 0)], Box::new(|_| {})).unwrap();
    journal.shutdown().await;
    let older = disk.fork();
    let journal = open(&disk, &options()).await.unwrap();
    let at_the_ack = Arc::new(Mutex::new(None));
    let (live, copy) = (disk.clone(), Arc::clone(&at_the_ack));
    let acknowledged = Box::new(move |_| *copy.lock() = Some(live.fork()));
    journal.shard(key(1)).append(vec![entry(1, 1)], acknowledged).unwrap();
    journal.shutdown().await;
    let disk = at_the_ack.lock().take().unwrap();
    disk.crash(Crash::LoseAll);
    assert!(disk.peek(NEWEST, 1).is_some_and(|first| first != [0]), "{:?}", disk.files());
    (disk, older)
}

async fn damaged(target: &str, damage: FileDamage) -> SimDisk {
    let (disk, older) = two_files().await;
    disk.damage(target, damage, &older);
    disk
}

/// Returns the doubt about the replica at the second start after the damage.
fn doubt_after(target: &str, damage: FileDamage) -> Option<ReplicaDoubt> {
    play(async {
        let disk = damaged(target, damage).await;
        let first = open(&disk, &options()).await.unwrap();
        first.barrier().await.unwrap();
        first.shutdown().await;
        open(&disk, &options()).await.unwrap().shard(key(1)).doubt()
    })
}

#[test]
fn any_damage_to_the_newest_file_puts_votes_and_log_ends_in_doubt() {
    for damage in FileDamage::ALL {
        assert_eq!(doubt_after(NEWEST, damage), Some(ReplicaDoubt::VoteAndEnd), "{damage}");
    }
    assert_eq!(doubt_after("journal", FileDamage::OlderCopy), Some(ReplicaDoubt::VoteAndEnd));
}

#[test]
fn a_head_that_is_ignored_is_caught() {
    let _planted = mutants::plant("journal-head-ignored");
    assert_eq!(doubt_after(NEWEST, FileDamage::Removed), None);
}

#[test]
fn damage_to_the_head_alone_costs_nothing() {
    for damage in FileDamage::ALL {
        assert_eq!(doubt_after(HEAD, damage), None, "{damage}");
    }
}

#[test]
fn a_journal_keeps_no_head_until_it_is_told_to() {
    play(async {
        let disk = SimDisk::new(1);
        let journal = open(&disk, &options()).await.unwrap();
        journal.shard(key(1)).save_vote(vote(1)).await.unwrap();
        assert_eq!(disk.peek(HEAD, 1), None);
        journal.keep_head();
        journal.barrier().await.unwrap();
        assert!(disk.has_durable(HEAD, 1));
    });
}

#[test]
fn a_replica_that_lived_only_in_the_lost_file_is_in_doubt_too() {
    let doubt = play(async {
        let disk = damaged(NEWEST, FileDamage::Removed).await;
        let options = JournalOptions { highest_incarnation: 5, ..options() };
        let journal = open(&disk, &options).await.unwrap();
        [5, 6].map(|incarnation| journal.shard(ReplicaKey { incarnation, ..key(1) }).doubt())
    });
    assert_eq!(doubt, [Some(ReplicaDoubt::Everything), None]);
}

#[test]
fn the_only_copy_is_refused_unchanged_and_opens_once_its_file_is_back() {
    play(async {
        let (disk, older) = two_files().await;
        let (whole, options) = (disk.fork(), JournalOptions { is_only_copy: true, ..options() });
        disk.damage(NEWEST, FileDamage::Removed, &older);
        let error = refused(&disk, options.clone()).await.unwrap();
        assert!(matches!(&error, JournalError::OnlyCopyDamaged { path, .. } if path == NEWEST));
        assert!(error.is_permanent() && error.to_string().contains("--accept-loss"), "{error}");
        disk.damage(NEWEST, FileDamage::OlderCopy, &whole);
        let log = open(&disk, &options).await.unwrap().shard(key(1));
        assert_eq!((log.doubt(), log.last()), (None, Some(entry(1, 1).id)));
    });
}

#[test]
fn an_accepted_loss_stays_accepted_and_keeps_what_was_left() {
    play(async {
        let disk = damaged(NEWEST, FileDamage::Zeroed).await;
        let mut journal: Journal = open(&disk, &options()).await.unwrap();
        journal.shard(key(1)).accept_loss(None, vote(9)).await.unwrap();
        journal.shard(key(1)).append(vec![entry(9, 1)], Box::new(|_| {})).unwrap();
        for _ in 0..2 {
            journal.shutdown().await;
            journal = open(&disk, &options()).await.unwrap();
            let log = journal.shard(key(1));
            assert_eq!((log.doubt(), log.vote()), (None, Some(vote(9))));
            assert_eq!(log.read(0, 9, 1 << 20).await.unwrap(), [entry(1, 0), entry(9, 1)]);
        }
    });
}
