//! Evens out leaders through third nodes. The node that leads most shards may share none with the
//! node that leads fewest, but each can pass a leadership on to a neighbour.

use std::collections::{BTreeMap, VecDeque};

use waymark_proto::ids::NodeId;

use super::view::ShardFacts;

/// Changes leaders until no chain leads from a node to one with two leaderships fewer. `led` has
/// the nodes that may lead, with their counts. Returns the positions of the changed shards.
pub(super) fn pass_on(
    shards: &mut [ShardFacts],
    mut led: BTreeMap<NodeId, u64>,
    may_move: impl Fn(&ShardFacts) -> bool,
) -> Vec<usize> {
    let mut changed = Vec::new();
    loop {
        let fewest = led.values().min().copied().unwrap_or(0);
        let mut sources = Vec::from_iter(led.iter().filter(|(_, count)| **count > fewest + 1));
        sources.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
        let found = sources.into_iter().find_map(|(from, _)| chain(shards, &led, *from, &may_move));
        let Some(links) = found else { return changed };
        for (position, to) in links {
            let from = std::mem::replace(&mut shards[position].leader, to);
            led.entry(to).and_modify(|count| *count += 1);
            led.entry(from).and_modify(|count| *count -= 1);
            changed.push(position);
        }
    }
}

/// Returns the shards and their new leaders along a shortest chain from a node.
fn chain(
    shards: &[ShardFacts],
    led: &BTreeMap<NodeId, u64>,
    first: NodeId,
    may_move: impl Fn(&ShardFacts) -> bool,
) -> Option<Vec<(usize, NodeId)>> {
    let mut reached_by: BTreeMap<NodeId, usize> = BTreeMap::new();
    let mut queue = VecDeque::from([first]);
    while let Some(mut node) = queue.pop_front() {
        if led[&node] + 1 < led[&first] {
            let mut links = Vec::new();
            while let Some(&position) = reached_by.get(&node) {
                links.push((position, node));
                node = shards[position].leader;
            }
            return Some(links);
        }
        let own = shards.iter().enumerate().filter(|(_, own)| own.leader == node && may_move(own));
        for (position, shard) in own {
            for &next in shard.nodes.iter().filter(|next| **next != first && led.contains_key(next))
            {
                reached_by.entry(next).or_insert_with(|| {
                    queue.push_back(next);
                    position
                });
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leadership_passes_through_a_third_node_that_keeps_its_count() {
        let shard = |nodes: [u32; 2]| ShardFacts {
            nodes: nodes.map(NodeId).into(),
            leader: NodeId(nodes[0]),
            ..ShardFacts::default()
        };
        let mut shards = [[1, 2], [1, 2], [2, 3]].map(shard);
        let led = [(1, 2), (2, 1), (3, 0)].map(|(node, count)| (NodeId(node), count));
        assert_eq!(pass_on(&mut shards, led.into(), |_| true), [2, 0]);
        assert_eq!(shards.map(|shard| shard.leader.0), [2, 1, 3]);
    }
}
