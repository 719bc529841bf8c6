//! The effect of an entry must never change: after a restart, each replica replays its log from its
//! own checkpoint, possibly with a different release than the one that wrote it. `data/` records
//! the effects of entries, one file per release. A state that applied one of them differently would
//! diverge from other replicas.
//!
//! Each line of a file is an entry: its index and term, its leader's node and incarnation, a
//! checksum of what it changed, and the command. An empty line ends a log.

use std::fmt::Write;
use std::path::Path;

use bytes::Bytes;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;
use waymark_proto::ids::{NodeId, ReplicaId, ShardId};

use super::arbitrary;
use crate::feature::Features;
use crate::reply::Effect;
use crate::shard::{EntryAt, ShardState};

/// The entries and effects recorded with the releases 0.1.0 to 0.6.0.
const RELEASES: [&str; 6] = [
    include_str!("data/entries-1.txt"),
    include_str!("data/entries-2.txt"),
    include_str!("data/entries-3.txt"),
    include_str!("data/entries-4.txt"),
    include_str!("data/entries-5.txt"),
    include_str!("data/entries-6.txt"),
];

struct Recorded {
    at: EntryAt,
    changed: u32,
    command: Bytes,
}

/// Applies an entry and returns a checksum of its durable results: table rows and segment effects.
/// Replies are excluded, because they only go to the waiting caller.
fn change(state: &mut ShardState, at: EntryAt, command: Bytes) -> u32 {
    let applied = state.apply_encoded(at, command, Features::all()).expect("a known command");
    let mut sum = 0;
    let mut add = |bytes: &[u8]| {
        sum = crc32c::crc32c_append(sum, &(bytes.len() as u64).to_le_bytes());
        sum = crc32c::crc32c_append(sum, bytes);
    };
    for effect in applied.effects {
        match effect {
            Effect::Append(batch) | Effect::Copied(batch) | Effect::Rewritten { batch, .. } => {
                add(&batch.base_offset.to_le_bytes());
                add(&batch.next_offset.to_le_bytes());
                add(&[u8::from(batch.starts_segment)]);
                add(&batch.stamp);
                add(&batch.body);
            }
            Effect::Swap { generation, .. } => add(&generation.to_le_bytes()),
            Effect::LogStart { offset, .. } => add(&offset.to_le_bytes()),
            Effect::Opened(at) | Effect::Closed(at) | Effect::Dropped { at, .. } => {
                add(at.to_string().as_bytes());
            }
            Effect::GroupChanged(_)
            | Effect::CatalogChanged
            | Effect::LeaderChanged
            | Effect::Hidden(_)
            | Effect::Resumed(_) => {}
        }
    }
    let mut rows = state.drain_rows();
    rows.sort_by(|one, other| one.key.cmp(&other.key));
    for row in rows {
        add(&row.key);
        add(row.value.as_deref().unwrap_or(b"removed"));
    }
    sum
}

fn read(line: &str) -> Recorded {
    let fields: Vec<&str> = line.split(' ').collect();
    let [index, term, node, incarnation, changed, command] = fields[..] else {
        panic!("six fields make an entry: {line}");
    };
    let bytes = |digits: &[u8]| u8::from_str_radix(std::str::from_utf8(digits).unwrap(), 16);
    Recorded {
        at: EntryAt {
            index: index.parse().unwrap(),
            term: term.parse().unwrap(),
            leader: ReplicaId {
                node: NodeId(node.parse().unwrap()),
                incarnation: incarnation.parse().unwrap(),
            },
        },
        changed: u32::from_str_radix(changed, 16).unwrap(),
        command: command.as_bytes().chunks(2).map(|hex| bytes(hex).unwrap()).collect(),
    }
}

#[test]
fn the_entries_of_earlier_releases_do_what_they_did_there() {
    let mut entries = 0;
    for log in RELEASES.iter().flat_map(|logs| logs.split("\n\n")) {
        let mut state = ShardState::new(ShardId::CATALOG);
        for entry in log.lines().map(read) {
            let changed = change(&mut state, entry.at, entry.command.clone());
            assert_eq!(changed, entry.changed, "{:?}: {:x}", entry.at, entry.command);
            entries += 1;
        }
    }
    assert!(entries > 3_000, "{entries} entries are recorded");
}

/// A line of a recorded log.
fn line(at: EntryAt, changed: u32, command: &[u8]) -> String {
    let ReplicaId { node, incarnation } = at.leader;
    let mut line = format!("{} {} {} {incarnation} {changed:08x} ", at.index, at.term, node.0);
    for byte in command {
        write!(line, "{byte:02x}").unwrap();
    }
    line
}

#[test]
#[ignore = "records what this program does, once for each release"]
fn record_what_the_entries_of_this_program_do() {
    let mut runner = TestRunner::deterministic();
    let logs = arbitrary::log(arbitrary::command());
    let mut record = || {
        let mut state = ShardState::new(ShardId::CATALOG);
        let log = logs.new_tree(&mut runner).unwrap().current();
        let entry = |(at, command): (EntryAt, crate::Command)| {
            let command = command.encode(Features::all()).unwrap();
            line(at, change(&mut state, at, command.clone()), &command)
        };
        log.into_iter().map(entry).collect::<Vec<_>>().join("\n")
    };
    let logs: Vec<String> = (0..32).map(|_| record()).collect();
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/tests/data/entries.new.txt");
    std::fs::write(&path, logs.join("\n\n")).unwrap();
    println!("{}", path.display());
}
