//! Tracks the faults on each simulated link, and their causes. Faults may overlap on a link, and
//! ending one must not heal a link that another still breaks. Never chooses faults.

use std::collections::BTreeMap;
use std::time::Duration;

use turmoil::Sim;

use crate::net::refusals::Refusals;

/// Identifies an active fault.
pub(crate) type Cause = u64;

/// A fault on one direction of a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wrong {
    /// Messages are silently dropped.
    Lost,
    /// Messages are held and delivered together when the fault ends. Always affects both
    /// directions.
    Held,
    /// Messages take up to this long.
    Slow(Duration),
}

/// The active faults and their causes, by link direction.
#[derive(Debug, Default)]
pub(crate) struct Links {
    wrongs: BTreeMap<(String, String), BTreeMap<Cause, Wrong>>,
    /// The maximum latency of a healthy link.
    longest_latency: Duration,
    refusals: Refusals,
}

/// The effective network rules for one link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct LinkRules {
    lost: bool,
    lost_back: bool,
    held: bool,
    slow: Option<Duration>,
}

impl Links {
    pub(crate) fn new(longest_latency: Duration, refusals: Refusals) -> Self {
        Self { wrongs: BTreeMap::new(), longest_latency, refusals }
    }

    /// Starts a fault on the direction `from` one host `to` another.
    pub(crate) fn begin(
        &mut self,
        sim: &Sim<'static>,
        from: &str,
        to: &str,
        cause: Cause,
        wrong: Wrong,
    ) {
        let before = self.rules(from, to);
        let way = (from.to_owned(), to.to_owned());
        self.wrongs.entry(way).or_default().insert(cause, wrong);
        self.apply(sim, from, to, before);
    }

    /// Ends all faults with this cause.
    pub(crate) fn end(&mut self, sim: &Sim<'static>, cause: Cause) {
        let of_it = self.wrongs.iter().filter(|(_, causes)| causes.contains_key(&cause));
        let ways: Vec<(String, String)> = of_it.map(|(way, _)| way.clone()).collect();
        for (from, to) in ways {
            let before = self.rules(&from, &to);
            let way = (from.clone(), to.clone());
            let left = self.wrongs.get_mut(&way).map(|causes| {
                causes.remove(&cause);
                causes.len()
            });
            if left == Some(0) {
                self.wrongs.remove(&way);
            }
            self.apply(sim, &from, &to, before);
        }
    }

    fn wrongs(&self, from: &str, to: &str) -> impl Iterator<Item = Wrong> + '_ {
        let way = (from.to_owned(), to.to_owned());
        self.wrongs.get(&way).into_iter().flat_map(|causes| causes.values().copied())
    }

    fn rules(&self, from: &str, to: &str) -> LinkRules {
        let is = |from: &str, to: &str, wrong| self.wrongs(from, to).any(|fault| fault == wrong);
        let (lost, lost_back) = (is(from, to, Wrong::Lost), is(to, from, Wrong::Lost));
        let both = self.wrongs(from, to).chain(self.wrongs(to, from));
        let slow = both.filter_map(|fault| match fault {
            Wrong::Slow(longest) => Some(longest),
            Wrong::Lost | Wrong::Held => None,
        });
        let held = is(from, to, Wrong::Held) || is(to, from, Wrong::Held);
        LinkRules { lost, lost_back, held: held && !lost && !lost_back, slow: slow.max() }
    }

    fn apply(&self, sim: &Sim<'static>, from: &str, to: &str, before: LinkRules) {
        let now = self.rules(from, to);
        self.refusals.set_silent(from, to, now.lost || now.lost_back || now.held);
        if before.held && !now.held {
            sim.release(from, to);
        }
        for (was, is, from, to) in
            [(before.lost, now.lost, from, to), (before.lost_back, now.lost_back, to, from)]
        {
            match (was, is) {
                (false, true) => sim.partition_oneway(from, to),
                (true, false) => sim.repair_oneway(from, to),
                _ => {}
            }
        }
        if now.held && !before.held {
            sim.hold(from, to);
        }
        if now.slow != before.slow {
            let longest = now.slow.unwrap_or(self.longest_latency);
            sim.set_link_max_message_latency(from, to, longest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn two_hosts() -> Sim<'static> {
        let mut sim = turmoil::Builder::new().build();
        for name in ["a", "b"] {
            sim.host(name, || async { Ok(()) });
        }
        sim
    }

    #[test]
    fn a_link_is_whole_only_when_no_fault_breaks_it_any_more() {
        let sim = two_hosts();
        let mut links = Links::new(Duration::from_millis(5), Refusals::default());
        links.begin(&sim, "a", "b", 1, Wrong::Lost);
        links.begin(&sim, "a", "b", 2, Wrong::Lost);
        links.begin(&sim, "b", "a", 2, Wrong::Held);
        links.end(&sim, 1);
        assert_eq!(links.rules("a", "b"), LinkRules { lost: true, ..LinkRules::default() });
        links.end(&sim, 2);
        assert_eq!(links.rules("a", "b"), LinkRules::default());
        assert!(links.wrongs.is_empty());
    }

    #[test]
    fn what_is_held_waits_on_when_a_cut_is_over() {
        let sim = two_hosts();
        let mut links = Links::new(Duration::from_millis(5), Refusals::default());
        links.begin(&sim, "a", "b", 1, Wrong::Held);
        links.begin(&sim, "b", "a", 2, Wrong::Lost);
        assert!(!links.rules("a", "b").held);
        links.end(&sim, 2);
        assert!(links.rules("a", "b").held);
    }
}
