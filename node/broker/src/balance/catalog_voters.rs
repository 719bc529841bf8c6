//! Chooses the voters of the catalog's shard: one, three or five, in different racks (S26). All
//! other nodes are learners.

use waymark_node_base::mutants;
use waymark_node_consensus::is_same_rack;
use waymark_node_state::command::{MoveReason, PlannedMove};
use waymark_node_state::majority;
use waymark_proto::ids::{NodeId, ShardId};

use super::view::{ClusterView, NodeFacts};

type PossibleVoter<'a> = (&'a NodeId, &'a NodeFacts);

/// Returns the change of the voters that the cluster needs and can make.
pub(super) fn plan(view: &ClusterView) -> Option<PlannedMove> {
    let voters = &view.catalog_voters;
    let may_vote = |(node, facts): &PossibleVoter<'_>| {
        facts.takes_replicas() || (facts.phase.stays() && voters.contains(node))
    };
    let mut candidates: Vec<PossibleVoter<'_>> = view.nodes.iter().filter(may_vote).collect();
    candidates.sort_by_key(|(node, facts)| (!voters.contains(node), !facts.takes_replicas()));
    let staying = view.nodes.values().filter(|facts| facts.phase.stays()).count();
    // Two voters stop when either node does. That pays only if data needs both nodes anyway.
    let needs_both = view.shards.iter().any(|it| it.wanted > 1) || mutants::planted!("two-voters");
    let count = match candidates.len() {
        0 => return None,
        few @ (1 | 2) if few < staying => return None,
        1 => 1,
        2 => 1 + usize::from(needs_both),
        3 | 4 => 3,
        _ if survives_a_rack(&choose(&candidates, 3))
            && !survives_a_rack(&choose(&candidates, 5)) =>
        {
            3
        }
        _ => 5,
    };
    let chosen: Vec<NodeId> =
        choose(&candidates, count).into_iter().map(|(node, _)| *node).collect();
    let without = |these: &[NodeId], those: &[NodeId]| -> Vec<NodeId> {
        these.iter().copied().filter(|it| !those.contains(it)).collect()
    };
    let (adding, removing) = (without(&chosen, voters), without(voters, &chosen));
    let has_changed = !adding.is_empty() || !removing.is_empty();
    has_changed.then_some(PlannedMove {
        shard: ShardId::CATALOG,
        adding,
        removing,
        reason: MoveReason::Catalog,
    })
}

fn in_rack(chosen: &[PossibleVoter<'_>], of: &NodeFacts) -> usize {
    chosen.iter().filter(|(_, other)| is_same_rack(&other.rack, &of.rack)).count()
}

/// Takes the earliest candidate of the rack with the fewest voters, again and again.
fn choose<'a>(candidates: &[PossibleVoter<'a>], count: usize) -> Vec<PossibleVoter<'a>> {
    let mut chosen = Vec::new();
    for _ in 0..count {
        let free = candidates.iter().filter(|it| !chosen.contains(*it));
        let next = free.min_by_key(|(_, facts)| in_rack(&chosen, facts)).copied();
        chosen.extend(next);
    }
    chosen
}

fn survives_a_rack(chosen: &[PossibleVoter<'_>]) -> bool {
    let count = chosen.len();
    chosen.iter().all(|(_, facts)| majority::is_majority(count - in_rack(chosen, facts), count))
}
