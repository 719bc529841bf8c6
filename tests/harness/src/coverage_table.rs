//! The table printed after a batch: how often each fault was injected, each state reached, each
//! setting value drawn and each request field sent. A count of zero means untested, even if all
//! runs passed.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use waymark_node_base::coverage_marks;
use waymark_sim_disk::Point;
use waymark_sim_disk::conditions::{FileDamage, FileKind, ReferenceDamage};

use crate::admin_workload;
use crate::drawn_settings;
use crate::group::{DRAWN, MOVES, memory};
use crate::net::call_faults::CALL_FAULTS;
use crate::queued;
use crate::readers::CHANGED;
use crate::request_fields;
use crate::scenarios::topic_churn::SHORT_LIVED;
use crate::sim_cluster::client_settings;
use crate::sim_cluster::kafka::{ASSIGNED_BY_A_MEMBER, SERVED_BY_A_FOLLOWER};
use crate::swarm::{
    FaultClass, JOURNAL_CUT, JOURNAL_DOUBTED, LIES_LOST, LOG_LIMIT_SET, MANY_NODES, NODES_CHANGED,
    ROTS,
};

/// Number of storms after which every storm counter must be above zero.
pub const ENOUGH: usize = 40;

/// Number of runs per scenario after which every scenario counter must be above zero.
pub const ENOUGH_OF_A_SCENARIO: usize = 4;

/// Formats the counts of faults, states, settings and request fields.
#[must_use]
pub fn of(counts: &BTreeMap<String, u64>) -> String {
    let count = |name: &str| counts.get(name).copied().unwrap_or(0);
    let mut table = String::from("fault                   struck\n");
    for class in FaultClass::all() {
        let (id, name) = (class.id(), class.name());
        // Writing to a String cannot fail.
        let _ = writeln!(table, "{id:<5} {name:<17} {:>7}", count(name));
    }
    table.push_str("state                  reached\n");
    for state in states().chain(states_of_stories()) {
        let _ = writeln!(table, "{state:<23} {:>6}", count(state));
    }
    table.push_str("setting                                               runs\n");
    for value in drawn_settings::names() {
        let _ = writeln!(table, "{value:<53} {:>4}", count(&value));
    }
    table.push_str("field of a request                                    sent\n");
    for field in request_fields::names() {
        let _ = writeln!(table, "{field:<51} {:>6}", count(&field));
    }
    table
}

/// Returns all counted states of nodes, the admin workload, group members, calls and disks.
pub fn states() -> impl Iterator<Item = &'static str> {
    let of_nodes = coverage_marks::STATES
        .iter()
        .chain(coverage_marks::STATES_OF_COMPACTION)
        .chain(coverage_marks::STATES_OF_TRANSACTIONS)
        .chain(coverage_marks::STATES_OF_TIERING)
        .chain(queued::STATES)
        .copied()
        .chain(admin_workload::CHORES);
    let of_storms = [LOG_LIMIT_SET, MANY_NODES, NODES_CHANGED, SHORT_LIVED, ASSIGNED_BY_A_MEMBER]
        .into_iter()
        .chain(ROTS);
    of_nodes
        .chain(of_storms)
        .chain(MOVES)
        .chain(DRAWN)
        .chain(client_settings::names())
        .chain([CHANGED])
        .chain(CALL_FAULTS)
        .chain(Point::of_every_node().map(Point::name))
}

/// Returns the states that scenarios must reach but storms need not: journal damage, the
/// consequences of damage and of lying disks, unused groups, faults of references and files, and
/// the rarer changes of nodes.
pub fn states_of_stories() -> impl Iterator<Item = &'static str> {
    // A lying disk may lose its data only while all other replicas are caught up, which hardly ever
    // happens among a storm's other faults.
    let of_disks = [JOURNAL_DOUBTED, JOURNAL_CUT, LIES_LOST];
    let of_damage = coverage_marks::STATES_AFTER_DAMAGE.iter().copied().chain(of_disks);
    let points = Point::OF_REFERENCES.map(Point::name).into_iter();
    let points = points.chain(coverage_marks::STATES_OF_REFERENCES.iter().copied());
    // Few runs end with a leftover file.
    let kinds = FileKind::ALL.into_iter().filter(|kind| *kind != FileKind::Leftover);
    let of_files = kinds.map(FileKind::name).chain(FileDamage::NAMES);
    of_damage
        .chain(memory::OUTCOMES)
        .chain(points)
        .chain(ReferenceDamage::NAMES)
        .chain(of_files)
        .chain(coverage_marks::STATES_OF_ELASTICITY.iter().copied())
        .chain([SERVED_BY_A_FOLLOWER])
}

/// Returns the storm counters that stayed at zero.
#[must_use]
pub fn never(counts: &BTreeMap<String, u64>) -> Vec<String> {
    let happen = FaultClass::all().map(FaultClass::name).chain(states()).map(str::to_owned);
    those_at_zero(counts, happen.chain(drawn_settings::names()))
}

/// Returns the scenario counters that stayed at zero.
#[must_use]
pub fn never_in_stories(counts: &BTreeMap<String, u64>) -> Vec<String> {
    those_at_zero(counts, states_of_stories().map(str::to_owned).chain(request_fields::names()))
}

/// Returns the request fields that were never sent. Only the scenario `rare-fields` counts them.
#[must_use]
pub fn never_sent(counts: &BTreeMap<String, u64>) -> Vec<String> {
    those_at_zero(counts, request_fields::names().into_iter())
}

fn those_at_zero(
    counts: &BTreeMap<String, u64>,
    names: impl Iterator<Item = String>,
) -> Vec<String> {
    names.filter(|name| counts.get(name).copied().unwrap_or(0) == 0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_never_happened_is_named() {
        let mut counts: BTreeMap<String, u64> = BTreeMap::new();
        let never = |counts: &_| never(counts).join("; ");
        assert!(never(&counts).contains("crash;"));
        counts.insert("crash".to_owned(), 2);
        assert!(!never(&counts).contains("crash;"));
        assert!(never(&counts).contains("node journal.cache_bytes=8 MiB"));
        assert!(of(&counts).contains("F6    crash                   2"));
        assert!(never(&counts).contains("rot-of-journal"));
        assert!(never_in_stories(&counts).contains(&"replica-doubtful".to_owned()));
        assert!(!never(&counts).contains("replica-doubtful"));
    }
}
