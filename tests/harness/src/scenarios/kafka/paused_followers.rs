//! Scenario: no leader hears its followers for about a second, and no other leader can be elected.
//! Pipelined commits pile up at the coordinator, which retries them; the oracle checks their order
//! (G4f).

use std::ops::Range;

use crate::fault_kinds::FaultKind;
use crate::group_history::GroupEvent;
use crate::scenarios::declaration::{Scenario, Steps};
use crate::sim_cluster::KafkaClients;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::workload::Pace;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "kafka-commits",
    description: "Followers pause for a second while pipelined commits pile up at the coordinator.",
    fault_kinds: &[FaultKind::Cut],
    pace: Pace::STEADY,
    kafka_clients: KafkaClients::AllPatient,
    ..Scenario::of(Steps::Fixed(run))
};

const PAUSES: usize = 12;
/// A leader stops proposing after an election timeout, and retries a commit for half a second.
const PAUSE_MS: Range<u64> = 800..1_200;

/// Pauses all replication, again and again.
fn run(sim: &mut SimRun) -> Result<(), Broken> {
    for _ in 0..PAUSES {
        sim.history.record(GroupEvent::NodeFault);
        let cause = sim.hosts.hold_between_nodes();
        sim.pause(PAUSE_MS)?;
        sim.hosts.mend(cause);
        sim.pause(500..1_500)?;
    }
    Ok(())
}
