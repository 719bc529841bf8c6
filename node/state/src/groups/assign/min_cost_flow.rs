//! Minimum-cost maximum flow from [`SOURCE`] to [`SINK`]. The algorithm is exact: it augments along
//! the cheapest remaining paths (successive shortest paths with potentials), and saturates all
//! paths of equal cost at once (Dinic). Knows nothing about groups.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

/// The source node.
pub(super) const SOURCE: usize = 0;
/// The sink node.
pub(super) const SINK: usize = 1;

const UNREACHED: usize = usize::MAX;

/// Converts a count to a capacity or a cost.
pub(super) fn amount(count: usize) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

/// A network and the flow in it.
pub(super) struct Flow {
    /// An arc and its reverse are adjacent: the reverse of `i` is `i ^ 1`.
    arcs: Vec<Arc>,
    leaving: Vec<Vec<usize>>,
    /// Node potentials under which no residual arc has a negative reduced cost.
    potential: Vec<i64>,
}

struct Arc {
    to: usize,
    left: i64,
    cost: i64,
}

impl Flow {
    /// Creates a network with only the source and the sink.
    pub(super) fn new() -> Self {
        Self { arcs: Vec::new(), leaving: vec![Vec::new(); 2], potential: vec![0; 2] }
    }

    /// Adds a node.
    pub(super) fn node(&mut self) -> usize {
        self.leaving.push(Vec::new());
        self.potential.push(0);
        self.leaving.len() - 1
    }

    /// Adds an arc. The cost is never negative.
    pub(super) fn arc(&mut self, from: usize, to: usize, capacity: i64, cost: i64) -> usize {
        let arc = self.arcs.len();
        self.arcs.push(Arc { to, left: capacity, cost });
        self.arcs.push(Arc { to: from, left: 0, cost: -cost });
        self.leaving[from].push(arc);
        self.leaving[to].push(arc + 1);
        arc
    }

    /// Sends initial flow through an arc before `fill`. The caller must conserve flow and use only
    /// zero-cost arcs, so that the initial flow has minimum cost and `fill` can continue from it.
    pub(super) fn preload(&mut self, arc: usize, amount: i64) {
        self.arcs[arc].left -= amount;
        self.arcs[arc ^ 1].left += amount;
    }

    /// Increases an arc's capacity. Only valid in networks without costs, where every flow has
    /// minimum cost.
    pub(super) fn widen(&mut self, arc: usize, by: i64) {
        self.arcs[arc].left += by;
    }

    /// Returns the flow on an arc.
    pub(super) fn carried(&self, arc: usize) -> i64 {
        self.arcs[arc ^ 1].left
    }

    /// Returns the flow on an arc as a count.
    pub(super) fn count(&self, arc: usize) -> usize {
        usize::try_from(self.carried(arc)).unwrap_or_default()
    }

    /// Augments to a maximum flow, cheapest paths first. Returns the flow added.
    pub(super) fn fill(&mut self) -> i64 {
        let mut added = 0;
        while self.reprice() {
            loop {
                let levels = self.levels(Self::is_cheapest);
                if levels[SINK] == UNREACHED {
                    break;
                }
                added += self.fill_levels(&levels);
            }
        }
        added
    }

    /// Flags the nodes that are reachable from the source in the residual network.
    pub(super) fn reached(&self) -> Vec<bool> {
        let levels = self.levels(|_, _, arc| arc.left > 0);
        levels.into_iter().map(|level| level != UNREACHED).collect()
    }

    fn reduced_cost(&self, from: usize, arc: &Arc) -> i64 {
        arc.cost + self.potential[from] - self.potential[arc.to]
    }

    fn is_cheapest(&self, from: usize, arc: &Arc) -> bool {
        arc.left > 0 && self.reduced_cost(from, arc) == 0
    }

    /// Adds the distances from the source (Dijkstra) to the potentials, so that the cheapest paths
    /// to the sink have zero reduced cost. Returns whether the sink is reachable.
    fn reprice(&mut self) -> bool {
        let mut distance = vec![i64::MAX; self.leaving.len()];
        distance[SOURCE] = 0;
        let mut nearest = BinaryHeap::from([Reverse((0, SOURCE))]);
        while let Some(Reverse((far, node))) = nearest.pop() {
            if node == SINK {
                break;
            }
            if far > distance[node] {
                continue;
            }
            for arc in self.leaving[node].iter().map(|arc| &self.arcs[*arc]) {
                let farther = far + self.reduced_cost(node, arc);
                if arc.left > 0 && farther < distance[arc.to] {
                    distance[arc.to] = farther;
                    nearest.push(Reverse((farther, arc.to)));
                }
            }
        }
        let to_sink = distance[SINK];
        if to_sink == i64::MAX {
            return false;
        }
        // Nodes farther than the sink were not visited. Capping at the sink's distance keeps all
        // reduced costs non-negative.
        for (price, distance) in self.potential.iter_mut().zip(distance) {
            *price += distance.min(to_sink);
        }
        true
    }

    /// Returns each node's distance from the source in arcs, using only arcs that satisfy `passes`.
    fn levels(&self, passes: impl Fn(&Self, usize, &Arc) -> bool) -> Vec<usize> {
        let mut levels = vec![UNREACHED; self.leaving.len()];
        levels[SOURCE] = 0;
        let mut queue = VecDeque::from([SOURCE]);
        while let Some(node) = queue.pop_front() {
            for arc in self.leaving[node].iter().map(|arc| &self.arcs[*arc]) {
                if levels[arc.to] == UNREACHED && passes(self, node, arc) {
                    levels[arc.to] = levels[node] + 1;
                    queue.push_back(arc.to);
                }
            }
        }
        levels
    }

    /// Sends a blocking flow along the cheapest paths of the level graph. Iterative, because a path
    /// may span the whole network and would overflow the stack.
    fn fill_levels(&mut self, levels: &[usize]) -> i64 {
        let mut next = vec![0; self.leaving.len()];
        let mut way: Vec<usize> = Vec::new();
        let mut at = SOURCE;
        let mut added = 0;
        loop {
            if at == SINK {
                added += self.send(&way);
                let full = way.iter().position(|arc| self.arcs[*arc].left == 0).unwrap_or_default();
                at = self.arcs[way[full] ^ 1].to;
                way.truncate(full);
            } else if let Some(arc) = self.step(at, levels, &mut next[at]) {
                way.push(arc);
                at = self.arcs[arc].to;
            } else if let Some(arc) = way.pop() {
                at = self.arcs[arc ^ 1].to;
                next[at] += 1;
            } else {
                return added;
            }
        }
    }

    /// Returns the first arc, starting at `next`, that leads one level up.
    fn step(&self, at: usize, levels: &[usize], next: &mut usize) -> Option<usize> {
        while let Some(arc) = self.leaving[at].get(*next) {
            let leads = &self.arcs[*arc];
            if levels[leads.to] == levels[at] + 1 && self.is_cheapest(at, leads) {
                return Some(*arc);
            }
            *next += 1;
        }
        None
    }

    /// Augments a path by its bottleneck capacity.
    fn send(&mut self, way: &[usize]) -> i64 {
        let amount = way.iter().map(|arc| self.arcs[*arc].left).min().unwrap_or_default();
        for arc in way {
            self.preload(*arc, amount);
        }
        amount
    }
}
