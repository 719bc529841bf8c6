//! The plan of a run: all its inputs apart from the code, as a value and as the arguments that
//! reproduce it.

use std::collections::BTreeSet;
use std::fmt;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use crate::binary;
use crate::scenarios::profile::Profile;
use crate::sim_cluster::KafkaClients;
use crate::sim_cluster::topology::Elasticity;
use crate::swarm::FaultClass;

/// Default duration of a storm, in simulated seconds.
pub const STORM_SECONDS: u64 = 60;

/// One in this many storms has a group, whose members cost as much as all other clients.
const ONE_GROUP_IN: u64 = 4;
/// One in this many storms has clients that speak Kafka's protocol.
const KAFKA_CLIENTS_IN: u64 = 9;
/// One in this many storms aims faults at references: those whose seed leaves this remainder.
const REFERENCE_FAULTS_IN: u64 = 5;
const REFERENCE_FAULTS_AT: u64 = 3;
/// Two in this many storms have a compacted topic: those whose seeds leave these remainders.
const COMPACTED_IN: u64 = 7;
const COMPACTED_AT: [u64; 2] = [2, 5];
/// Three in this many storms have transactional workers: those whose seeds leave these remainders.
const TRANSACTIONS_IN: u64 = 13;
const TRANSACTIONS_AT: [u64; 3] = [6, 10, 11];

/// Cluster size of scenarios and of most storms.
const FEW: u32 = 3;
/// Out of `SEEDS` storms, `OF_FIVE` have five nodes and `OF_FOUR` have four.
const SEEDS: u32 = 24;
const OF_FIVE: u32 = 4;
const OF_FOUR: u32 = 1;
/// Salt that makes the cluster size independent of the faults.
const SIZE: u64 = 0x006e_6f64_6573;

/// The inputs of a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Plan {
    /// A scenario, or a storm.
    pub profile: Profile,
    /// Decides every schedule and every fault.
    pub seed: u64,
    /// Duration of a storm, or of the rest in the scenario `balance`, in simulated seconds.
    pub seconds: u64,
    /// Classes of faults that a storm leaves out, though its seed draws them.
    pub without: BTreeSet<FaultClass>,
    /// If not empty, the storm uses these fault classes instead of those that its seed draws.
    pub only: BTreeSet<FaultClass>,
    /// A bug to plant, by its name in the code.
    pub plant: Option<&'static str>,
}

impl Plan {
    /// Creates the default plan for a profile and seed.
    #[must_use]
    pub fn new(profile: Profile, seed: u64) -> Self {
        let (without, only) = (BTreeSet::new(), BTreeSet::new());
        Self { profile, seed, seconds: STORM_SECONDS, without, only, plant: None }
    }

    /// Returns the fault classes to inject.
    #[must_use]
    pub fn classes(&self) -> Vec<FaultClass> {
        self.fault_schedule().into_iter().map(|(class, _)| class).collect()
    }

    /// Returns the fault classes with their mean intervals in milliseconds.
    pub(crate) fn fault_schedule(&self) -> Vec<(FaultClass, u64)> {
        if self.profile != Profile::Swarm {
            return Vec::new();
        }
        let drawn = crate::swarm::fault_schedule(self.seed, &self.only).into_iter();
        drawn.filter(|(class, _)| !self.without.contains(class)).collect()
    }

    /// Returns whether the run is a storm with a consumer group.
    #[must_use]
    pub fn has_group(&self) -> bool {
        self.profile == Profile::Swarm && self.seed.is_multiple_of(ONE_GROUP_IN)
    }

    /// Returns whether the run is a storm with a compacted topic.
    pub(crate) fn has_compacted_topic(&self) -> bool {
        self.profile == Profile::Swarm && COMPACTED_AT.contains(&(self.seed % COMPACTED_IN))
    }

    /// Returns whether the nodes' clocks begin without skew. With skew, a change of the nodes makes
    /// the majority's time jump, and the lifetime of tombstones could not be checked.
    #[must_use]
    pub fn has_true_clocks(&self) -> bool {
        self.profile == Profile::Compaction
            || (self.has_compacted_topic() && self.classes().contains(&FaultClass::NodeChanges))
    }

    /// Returns whether the run is a storm with transactional workers.
    pub(crate) fn has_transactions(&self) -> bool {
        self.profile == Profile::Swarm && TRANSACTIONS_AT.contains(&(self.seed % TRANSACTIONS_IN))
    }

    /// Returns whether the run has a client-assigned group.
    #[must_use]
    pub fn has_assigning_members(&self) -> bool {
        matches!(self.profile, Profile::Swarm | Profile::KafkaAssignors)
            && self.kafka_clients() != KafkaClients::None
    }

    /// Returns which clients speak Kafka's protocol.
    #[must_use]
    pub fn kafka_clients(&self) -> KafkaClients {
        match self.profile {
            Profile::Swarm if self.seed.is_multiple_of(KAFKA_CLIENTS_IN) => KafkaClients::Half,
            Profile::KafkaClients
            | Profile::KafkaMembers
            | Profile::Balance
            | Profile::KafkaAssignors => KafkaClients::Half,
            Profile::KafkaCommits
            | Profile::KafkaCutOff
            | Profile::KafkaTopicAnew
            | Profile::KafkaIdleProducer => KafkaClients::AllPatient,
            _ => KafkaClients::None,
        }
    }

    /// Returns whether some of a storm's crash points and rot hit references to journal files.
    pub(crate) fn has_reference_faults(&self) -> bool {
        self.profile == Profile::Swarm && self.seed % REFERENCE_FAULTS_IN == REFERENCE_FAULTS_AT
    }

    /// Returns the size at the start. More than three nodes add cases: minorities of several nodes,
    /// and new shapes of network partitions.
    #[must_use]
    pub fn nodes(&self) -> u32 {
        match self.profile {
            Profile::Swarm => {}
            Profile::Grow => return 1,
            Profile::InterruptedMoves | Profile::RackLost => return 4,
            Profile::Shrink => return 5,
            _ => return FEW,
        }
        match SmallRng::seed_from_u64(self.seed ^ SIZE).random_range(0..SEEDS) {
            drawn if drawn < OF_FIVE => 5,
            drawn if drawn < OF_FIVE + OF_FOUR => 4,
            _ => FEW,
        }
    }

    /// Returns the number of nodes and of spare hosts together.
    #[must_use]
    pub fn hosts(&self) -> u32 {
        self.nodes() + self.elasticity().spares
    }

    /// Returns how the cluster begins.
    #[must_use]
    pub fn elasticity(&self) -> Elasticity {
        let scripted = Elasticity { scripted: true, ..Elasticity::default() };
        match self.profile {
            Profile::Grow => Elasticity { spares: 2, seeds: true, ..scripted },
            Profile::Shrink => Elasticity { replaces: true, ..scripted },
            Profile::InterruptedMoves => scripted,
            Profile::Balance => Elasticity { spares: 2, ..scripted },
            Profile::RackLost => Elasticity { spares: 1, seeds: true, ..scripted },
            Profile::ThirtyNodes => Elasticity { spares: 27, seeds: true, ..scripted },
            _ if self.classes().contains(&FaultClass::NodeChanges) => Elasticity {
                spares: if self.nodes() == FEW { 2 } else { 1 },
                ..Elasticity::default()
            },
            _ => Elasticity::default(),
        }
    }

    /// Returns the arguments that make `sim` run this plan.
    #[must_use]
    pub fn arguments(&self) -> Vec<String> {
        let mut arguments =
            vec!["--profile".to_owned(), self.profile.name().to_owned(), "--seed".to_owned()];
        arguments.push(self.seed.to_string());
        if matches!(self.profile, Profile::Swarm | Profile::Balance)
            && self.seconds != STORM_SECONDS
        {
            arguments.extend(["--seconds".to_owned(), self.seconds.to_string()]);
        }
        for (option, classes) in [("--only", &self.only), ("--without", &self.without)] {
            if !classes.is_empty() {
                let names: Vec<&str> = classes.iter().map(|class| class.name()).collect();
                arguments.extend([option.to_owned(), names.join(",")]);
            }
        }
        if let Some(plant) = self.plant {
            arguments.extend(["--plant".to_owned(), plant.to_owned()]);
        }
        arguments
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let arguments = self.arguments().join(" ");
        write!(f, "{} {arguments}", binary::sim_command())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn some_storms_have_more_nodes_and_what_is_left_out_of_one_leaves_them() {
        let of = |seed| Plan::new(Profile::Swarm, seed);
        let with = |nodes| (1..1_001).filter(|seed| of(*seed).nodes() == nodes).count();
        let (three, four, five) = (with(3), with(4), with(5));
        assert_eq!(three + four + five, 1_000);
        assert!((120..220).contains(&five) && four > 10, "{five} of five, {four} of four");
        for plan in (1..101).map(of) {
            let without = plan.classes().into_iter().take(1).collect();
            assert_eq!(plan.nodes(), Plan { without, seconds: 1, ..plan.clone() }.nodes());
        }
    }
}
