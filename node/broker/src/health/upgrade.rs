//! Reports an unfinished upgrade, and finishes it on request. Consensus performs the steps.

use tokio::time::Instant;
use waymark_node_consensus::UpgradeError;
use waymark_node_state::{Catalog, Features};
use waymark_proto::failure::{FailureCode, Result};

use crate::admin::Problem;
use crate::core::BrokerCore;
use crate::refusal::{failure, unproposed};

pub(super) fn unfinished_upgrade(core: &BrokerCore) -> Option<Problem> {
    // A catalog that is still empty says nothing of the features.
    core.catalog(Catalog::has_pools).ok().filter(|is_founded| *is_founded)?;
    let features = core.consensus.features();
    unfinished(features.known().without(features.active()))
}

pub(crate) async fn finish_upgrade(core: &BrokerCore, deadline: Instant) -> Result<Features> {
    core.consensus.finish_upgrade(deadline).await.map_err(|error| match &error {
        UpgradeError::Proposal(error) => unproposed(error),
        UpgradeError::Silent { .. }
        | UpgradeError::TooOld { .. }
        | UpgradeError::NotNoted { .. }
        | UpgradeError::Refused(_)
        | UpgradeError::Unknown(_) => failure(FailureCode::Unsupported, error.to_string()),
    })
}

fn unfinished(inactive: Features) -> Option<Problem> {
    let message = format!(
        "the upgrade is not finished, so these features are not active yet: {inactive}. Once every \
         node runs the new release, run `waymark cluster upgrade --finish`. Until you first \
         run that command, you can roll any node back to its previous release"
    );
    (!inactive.is_empty()).then_some(Problem { subject: "upgrade".to_owned(), message })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upgrade_that_is_not_finished_is_noted_with_the_command_that_finishes_it() {
        assert_eq!(unfinished(Features::NONE), None);
        let note = unfinished(Features::all()).expect("a note");
        assert!(note.message.contains("waymark cluster upgrade --finish"), "{}", note.message);
    }
}
