//! Evens out weights between nodes. Each move leaves both of its nodes less full than its source
//! was, so the search ends, and a second search finds nothing (S29). Never knows what it weighs.

use std::collections::{BTreeMap, BTreeSet};

use waymark_proto::ids::NodeId;

/// What a node carries.
#[derive(Debug, Default)]
pub(super) struct NodeLoad {
    capacity: u64,
    weight: u64,
    /// The weight and the number of each item that may move.
    movable: BTreeSet<(u64, usize)>,
}

impl NodeLoad {
    pub(super) fn new(capacity: u64) -> Self {
        Self { capacity: capacity.max(1), ..Self::default() }
    }

    pub(super) fn add(&mut self, item: usize, weight: u64, may_move: bool) {
        self.weight += weight;
        self.movable.extend((may_move && weight > 0).then_some((weight, item)));
    }

    fn fill_with(&self, more: u64) -> f64 {
        (self.weight + more) as f64 / self.capacity as f64
    }
}

/// When a move is worth its cost.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tolerance {
    /// The target must stay below the source's present fill by this part of the mean fill.
    pub(super) margin: f64,
    /// No target gets fuller than this, and a source that is fuller needs no margin.
    pub(super) most_fill: f64,
}

/// Moves items from the fullest nodes to the emptiest. `try_move` gets an item, its node and a
/// target, and returns whether it has made that move.
pub(super) fn even_out(
    mut loads: BTreeMap<NodeId, NodeLoad>,
    tolerance: Tolerance,
    mut try_move: impl FnMut(usize, NodeId, NodeId) -> bool,
) {
    let sum = |of: fn(&NodeLoad) -> u64| loads.values().map(|it| of(it) as f64).sum::<f64>();
    let margin = tolerance.margin * sum(|it| it.weight) / sum(|it| it.capacity);
    let mut order: Vec<(NodeId, &mut NodeLoad)> =
        loads.iter_mut().map(|(id, it)| (*id, it)).collect();
    // What has failed is tried again only after all else, or racks would make each move a search.
    let (mut failed_sources, mut failed_pairs, mut has_moved) =
        (BTreeSet::new(), BTreeSet::new(), false);
    loop {
        order.sort_by(|one, other| one.1.fill_with(0).total_cmp(&other.1.fill_with(0)));
        let Some(fullest) = order.iter().rposition(|(node, _)| !failed_sources.contains(node))
        else {
            if !std::mem::take(&mut has_moved) {
                return;
            }
            (failed_sources, failed_pairs) = Default::default();
            continue;
        };
        let (targets, sources) = order.split_at_mut(fullest);
        let (from, source) = &mut sources[0];
        let fill = source.fill_with(0);
        let limit = if fill > tolerance.most_fill { tolerance.most_fill } else { fill - margin };
        let moves = targets.iter_mut().any(|(to, target)| {
            failed_pairs.insert((*from, *to))
                && shift(source, target, limit, |item| try_move(item, *from, *to))
                && failed_pairs.remove(&(*from, *to))
        });
        has_moved |= moves;
        failed_sources.extend((!moves).then_some(*from));
    }
}

/// Moves one item that leaves the target's fill below `limit`. Prefers the largest one after which
/// the source is still the fuller node, and else the smallest.
fn shift(
    source: &mut NodeLoad,
    target: &mut NodeLoad,
    limit: f64,
    mut try_move: impl FnMut(usize) -> bool,
) -> bool {
    let wide = u128::from;
    let lead = (wide(source.weight) * wide(target.capacity))
        .saturating_sub(wide(target.weight) * wide(source.capacity));
    let ideal = lead / (wide(source.capacity) + wide(target.capacity));
    let ideal = (u64::try_from(ideal).unwrap_or(u64::MAX), usize::MAX);
    let mut items = source.movable.range(..ideal).rev().chain(source.movable.range(ideal..));
    let found = items.find(|(weight, item)| target.fill_with(*weight) < limit && try_move(*item));
    let Some(&(weight, item)) = found else { return false };
    source.movable.remove(&(weight, item));
    source.weight -= weight;
    target.add(item, weight, true);
    true
}
