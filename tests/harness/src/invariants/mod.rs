//! The table of guarantees: id, sentence and check, with one file per guarantee. Each check is a
//! pure function from a history to its violations, and has a test with a constructed bad history.
//! Nothing here knows how a cluster works.

use std::collections::BTreeMap;

use crate::history::Event;

mod catalog;
mod committed_offset;
mod compaction;
mod conditional_append;
mod connection_order;
mod contiguous;
mod damage;
mod deleted_records;
mod denied_read;
mod end_offset;
mod groups;
mod identical;
mod linearizable;
mod log_start;
mod lost_ack;
mod no_duplicate;
mod no_phantom;
mod offset_register;
mod one_value;
mod producer_order;
mod read_token;
mod reading;
mod rebalances;
mod repeated;
mod transactions;

/// A guarantee to clients.
#[derive(Debug)]
pub struct Invariant {
    /// The id of the guarantee or safety rule, with a letter if it has several checks.
    pub id: &'static str,
    /// The guarantee in one sentence.
    pub sentence: &'static str,
    /// Returns the violations; empty if the guarantee held.
    pub check: fn(&[Event]) -> Vec<String>,
}

/// All guarantees that can be checked against a history.
pub const TABLE: [Invariant; 38] = [
    promise("G1", "an acknowledged record is readable at its offset", lost_ack::check),
    promise(
        "G1b",
        "where a partition ends is told as of the moment of the question",
        end_offset::check,
    ),
    promise(
        "G1d",
        "who shows the token of an acknowledged record is shown the record",
        read_token::check,
    ),
    promise(
        "G2",
        "an offset holds one value for every reader at every time, and nothing read is undone",
        one_value::check,
    ),
    promise(
        "G2b",
        "what is stored was sent, and what was refused is not stored",
        no_phantom::check,
    ),
    promise(
        "G2c",
        "what retention has removed is refused, and nothing is given instead",
        deleted_records::check,
    ),
    promise(
        "G2d",
        "a log begins where its limit lets it at the latest, and keeps its newest records",
        log_start::check,
    ),
    promise("G2e", "no node denies a reader the place where it was", denied_read::check),
    promise(
        "G2f",
        "what was sent for one offset alone is stored there or nowhere",
        conditional_append::check,
    ),
    promise("G3", "offsets of a partition have no gaps", contiguous::check),
    promise(
        "G3b",
        "a record is stored once, however often and however late it was sent again",
        no_duplicate::check,
    ),
    promise("G3c", "one producer's records keep their order", producer_order::check),
    promise(
        "G3d",
        "a reader is given a partition's records one after the other, from where it sought",
        reading::check,
    ),
    promise(
        "G4",
        "a committed offset never moves back unless somebody asked for it",
        committed_offset::check,
    ),
    promise("G4b", "the ledger tells of every move of a committed offset", groups::ledger::check),
    promise("G4c", "after a reset the group goes on at its target", groups::reset_target::check),
    promise(
        "G4d",
        "who asks for a committed offset is told the latest commit",
        offset_register::check,
    ),
    promise(
        "G4e",
        "where the ledger says that an offset stood exactly, it stood",
        groups::exact_past::check,
    ),
    promise(
        "G4f",
        "the commits and offset reads of one Kafka connection take effect in order",
        connection_order::check,
    ),
    promise(
        "G5",
        "a partition has one owner at a time, and only its commits count",
        groups::one_owner::check,
    ),
    promise(
        "G5b",
        "a planned hand-off repeats nothing and misses nothing",
        groups::exact_handoff::check,
    ),
    promise("G5c", "every record is finished by some member", groups::nothing_missed::check),
    promise(
        "G5d",
        "who is gone is expelled, nobody else is, and a change of coordinator costs no member",
        groups::expulsion::check,
    ),
    promise(
        "G5e",
        "two members never work on one partition, whatever made it change hands",
        groups::at_work::check,
    ),
    promise(
        "G5f",
        "what was done is told again when it is asked for again, and not denied",
        repeated::check,
    ),
    promise(
        "G5g",
        "partitions change hands because something has happened, and come to rest",
        groups::needless_rebalance::check,
    ),
    promise(
        "G5h",
        "a generation of a client-assigned group has one leader and one assignment, and only its owners commit",
        rebalances::check,
    ),
    promise("G6", "nobody is given damaged bytes for a record", damage::check),
    promise(
        "G7",
        "after the faults all replicas of a partition hold the same bytes",
        identical::check,
    ),
    promise(
        "G9",
        "compaction removes only replaced records and expired tombstones, and every fetch advances",
        compaction::check_removals,
    ),
    promise(
        "G9b",
        "a reader that gets to the end within delete.retention.ms misses no deletion",
        compaction::check_deletions,
    ),
    promise("G9c", "a group that holds a compacted topic misses nothing", compaction::check_hold),
    promise(
        "G10",
        "no reader of committed records sees an open or aborted one",
        transactions::check_reads,
    ),
    promise(
        "G10b",
        "a transaction's records and offsets appear all or none",
        transactions::check_wholeness,
    ),
    promise(
        "G10c",
        "an acknowledged commit is visible at once, and stays",
        transactions::check_commits,
    ),
    promise("G10d", "each input has one committed output", transactions::check_repeats),
    promise("G10e", "every transaction ends, and readers go on", transactions::check_endings),
    promise("S14", "a look at the catalog that asks for it is as of now", catalog::check),
];

const fn promise(
    id: &'static str,
    sentence: &'static str,
    check: fn(&[Event]) -> Vec<String>,
) -> Invariant {
    Invariant { id, sentence, check }
}

/// Returns the log start offsets if a retention limit was set. Otherwise returns none: an unlimited
/// log must keep its first record.
fn log_starts(events: &[Event]) -> BTreeMap<u32, u64> {
    if !events.iter().any(|event| matches!(event, Event::LogsLimited { .. })) {
        return BTreeMap::new();
    }
    let start = |event: &Event| match event {
        Event::LogStart { partition, offset, .. } => Some((*partition, *offset)),
        _ => None,
    };
    events.iter().filter_map(start).collect()
}

/// Returns the final content of every partition, from offset to value. A later `Settled` event
/// replaces an earlier one.
fn settled(events: &[Event]) -> BTreeMap<u32, BTreeMap<u64, u64>> {
    let mut partitions = BTreeMap::new();
    for event in events {
        if let Event::Settled { partition, records } = event {
            partitions.insert(*partition, records.iter().copied().collect());
        }
    }
    partitions
}
