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
mod shares;
mod tiers;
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
pub const TABLE: [Invariant; 47] = [
    promise("G1", "an acknowledged record is readable at its offset", lost_ack::check),
    promise(
        "G1b",
        "a request for a partition's end offset returns a current one",
        end_offset::check,
    ),
    promise("G1d", "a read with a record's token returns that record", read_token::check),
    promise(
        "G2",
        "an offset holds one value for every reader at every time, and nothing read is undone",
        one_value::check,
    ),
    promise(
        "G2b",
        "every stored record was sent, and no refused record is stored",
        no_phantom::check,
    ),
    promise(
        "G2c",
        "a read of an offset that retention has removed fails, and returns no other record",
        deleted_records::check,
    ),
    promise(
        "G2d",
        "retention brings a log within its limit, and keeps its newest records",
        log_start::check,
    ),
    promise(
        "G2e",
        "no node refuses a read at a position that the reader has reached",
        denied_read::check,
    ),
    promise(
        "G2f",
        "a batch with an expected offset is stored at that offset or not at all",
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
        "a reader gets a partition's records in order and without gaps, from the offset that it sought",
        reading::check,
    ),
    promise(
        "G4",
        "a committed offset never moves back unless somebody asked for it",
        committed_offset::check,
    ),
    promise("G4b", "the ledger records every change of a committed offset", groups::ledger::check),
    promise("G4c", "after a reset the group goes on at its target", groups::reset_target::check),
    promise(
        "G4d",
        "a read of a committed offset returns the latest commit",
        offset_register::check,
    ),
    promise(
        "G4e",
        "a past offset that the ledger calls exact was the committed offset at that time",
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
        "a group expels the members that are gone and no others, also when its coordinator changes",
        groups::expulsion::check,
    ),
    promise(
        "G5e",
        "two members never work on one partition, whatever made it change hands",
        groups::at_work::check,
    ),
    promise(
        "G5f",
        "the retry of a request that has taken effect gets the original result",
        repeated::check,
    ),
    promise(
        "G5g",
        "every change of a partition's owner has a cause, and the assignment comes to rest",
        groups::needless_rebalance::check,
    ),
    promise(
        "G5h",
        "a generation of a client-assigned group has one leader and one assignment, and only its owners commit",
        rebalances::check,
    ),
    promise("G6", "no read returns damaged bytes", damage::check),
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
    promise(
        "G12",
        "a share group delivers each retained record until it is accepted or given up",
        shares::endings::check_completion,
    ),
    promise(
        "G12b",
        "no record returns after a confirmed acceptance or rejection",
        shares::endings::check_returns,
    ),
    promise(
        "G12c",
        "a lock has one holder, only failures count, waits are kept, and a last attempt is alone",
        shares::locks::check,
    ),
    promise(
        "G12d",
        "the records of a key finish in order, and aborted records stay hidden",
        shares::order::check,
    ),
    promise(
        "G12e",
        "a record that is given up has exactly one dead letter",
        shares::endings::check_letters,
    ),
    promise(
        "G12f",
        "after a reset or deletion a share group gets all from its new start, and nothing before",
        shares::endings::check_resets,
    ),
    promise(
        "G12g",
        "a partition's unfinished records stay within the group's limit",
        shares::locks::check_bound,
    ),
    promise(
        "G12h",
        "a share group's totals agree with its acknowledgements and its dead letters",
        shares::totals::check,
    ),
    promise(
        "S14",
        "a read of the catalog that asks for the newest state returns it",
        catalog::check,
    ),
    promise(
        "S36b",
        "reads and lookups by time give the same answers, in whichever tier the records lie",
        tiers::check,
    ),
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
