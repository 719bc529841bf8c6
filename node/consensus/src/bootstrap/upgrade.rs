//! Activates features in a running cluster, in an order that never exposes a program to an unknown
//! entry. First, every node must be up and support them. Then every disk records them as required,
//! so that no older program starts on it. Only then does the catalog activate them. Each step is
//! idempotent. Never changes a program.

use std::collections::BTreeSet;

use futures::FutureExt;
use futures::future::join_all;
use tokio::time::Instant;
use waymark_macros::boxed;
use waymark_node_state::command::TopologyChange;
use waymark_node_state::feature::UnknownFeature;
use waymark_node_state::{CatalogCommand, Command, Feature, Features, Refusal, Reply};
use waymark_proto::ids::{NodeId, ShardId};

use crate::network::{PeerError, RequestRefused, StatusRequest};
use crate::node::context::{Consensus, NodeContext};
use crate::node::disk_identity::DiskIdentity;
use crate::raft::feature_gate::FeatureGate;
use crate::raft::proposal::ProposeError;
use crate::raft::types::BoxError;

/// The program that a node runs, as reported by that node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Program {
    /// Its version.
    pub version: String,
    /// Names of the features it supports, which may include some that this program does not.
    pub features: BTreeSet<String>,
    /// Features that the node's disk requires. An older program no longer starts there.
    pub needed: BTreeSet<String>,
}

/// Why an upgrade is not finished.
#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    /// A node did not respond, so its program is unknown.
    #[error("node {node} is unreachable, and every node must be up: {reason}")]
    Silent {
        /// The node.
        node: NodeId,
        /// The cause.
        reason: PeerError,
    },
    /// A node's program lacks features, and would have to skip entries.
    #[error("node {node} runs {version}, which does not support {lacks}: upgrade that node first")]
    TooOld {
        /// The node.
        node: NodeId,
        /// The version of its program.
        version: String,
        /// The missing features, comma-separated.
        lacks: String,
    },
    /// A node has not persisted the features, so an older program could still start there.
    #[error(
        "node {node} has not recorded the new features on its disk: {reason}. Other nodes may have, \
         and then cannot be rolled back, so repeat the command once that node is up"
    )]
    NotNoted {
        /// The node.
        node: NodeId,
        /// The cause.
        reason: BoxError,
    },
    /// The other nodes support a feature that this program does not know.
    #[error(transparent)]
    Unknown(#[from] UnknownFeature),
    /// The proposal to activate the features failed, or its outcome is unknown.
    #[error("the catalog has not activated the new features: {0}")]
    Proposal(#[from] ProposeError),
    /// A node has joined since the programs were checked.
    #[error(transparent)]
    Refused(Refusal),
}

/// Each node's program, or the error from querying it.
pub type Programs = Vec<(NodeId, Result<Program, PeerError>)>;

impl Consensus {
    /// Returns this node's supported and active features.
    #[must_use]
    pub fn features(&self) -> &FeatureGate {
        &self.context.features
    }

    /// Queries every node of the cluster for the program it runs.
    #[boxed]
    pub async fn programs(&self, deadline: Instant) -> Programs {
        let ask = |node: NodeId| async move {
            let reported = self.node_report(node, &StatusRequest::default(), deadline).await;
            let program = reported.map(|report| Program {
                version: report.version,
                features: report.features.into_iter().collect(),
                needed: report.needed_features.into_iter().collect(),
            });
            (node, program)
        };
        join_all(self.directory().nodes().into_iter().map(|node| ask(node).boxed())).await
    }

    /// Activates the features that all nodes support, after which no node can be downgraded.
    /// Returns the active features.
    ///
    /// # Errors
    /// When a node is down or too old, or a step fails. The next call resumes from that step.
    #[boxed]
    pub async fn finish_upgrade(&self, deadline: Instant) -> Result<Features, UpgradeError> {
        let context = &self.context;
        let programs = self.programs(deadline).await;
        let features = known_to_all(&programs)?;
        let checked: Vec<NodeId> = programs.iter().map(|(node, _)| *node).collect();
        let active = context.features.active();
        if features.without(active).is_empty() {
            return Ok(active);
        }
        let each = checked.iter().map(|node| require_features(context, *node, features).boxed());
        join_all(each).await.into_iter().collect::<Result<(), _>>()?;
        let command = Command::Catalog(match active.contains(Feature::Elastic) {
            true => CatalogCommand::Topology(TopologyChange::FinishUpgrade { features, checked }),
            false => CatalogCommand::ActivateFeatures { features },
        });
        if let Reply::Refused(refusal) =
            context.leaders.propose(ShardId::CATALOG, &command, deadline).await?.reply
        {
            return Err(UpgradeError::Refused(refusal));
        }
        tracing::info!(%features, "the upgrade of the cluster is finished");
        Ok(active.union(features))
    }
}

/// Returns the nodes' features. Fails if a node lacks a feature that another supports.
fn known_to_all(programs: &Programs) -> Result<Features, UpgradeError> {
    let mut reported = Vec::new();
    for (node, program) in programs {
        let silent =
            |error: &PeerError| UpgradeError::Silent { node: *node, reason: error.clone() };
        reported.push((*node, program.as_ref().map_err(silent)?));
    }
    let all: BTreeSet<&String> =
        reported.iter().flat_map(|(_, program)| &program.features).collect();
    for (node, program) in reported {
        let lacks: Vec<&str> = all
            .iter()
            .filter(|name| !program.features.contains(**name))
            .map(|name| name.as_str())
            .collect();
        if !lacks.is_empty() {
            let (version, lacks) = (program.version.clone(), lacks.join(", "));
            return Err(UpgradeError::TooOld { node, version, lacks });
        }
    }
    Ok(Features::from_names(all)?)
}

/// Makes a node record on its disk that it requires `features`.
async fn require_features(
    context: &NodeContext,
    node: NodeId,
    features: Features,
) -> Result<(), UpgradeError> {
    let noted = match node == context.node {
        true => need(&context.identity, &context.features, features).await.map_err(BoxError::from),
        false => context.network.need_features(node, features).await.map_err(|error| match error {
            PeerError::Refused { reason, .. } => BoxError::from(reason),
            error => BoxError::from(error),
        }),
    };
    noted.map_err(|reason| UpgradeError::NotNoted { node, reason })
}

/// The local side of [`require_features`].
pub(crate) async fn need(
    identity: &DiskIdentity,
    gate: &FeatureGate,
    features: Features,
) -> Result<(), RequestRefused> {
    let unknown = features.without(gate.known());
    if !unknown.is_empty() {
        return Err(RequestRefused::UnknownFeatures(unknown));
    }
    Ok(identity.need(features).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program(features: &[&str]) -> Result<Program, PeerError> {
        let features = features.iter().map(|&name| name.to_owned()).collect();
        Ok(Program { version: "1.0".to_owned(), features, needed: BTreeSet::new() })
    }

    const KNOWN: &str = "reset-keeps-hand-off";

    #[test]
    fn an_upgrade_is_finished_only_with_what_every_node_knows() {
        let all = vec![(NodeId(1), program(&[KNOWN])), (NodeId(2), program(&[KNOWN]))];
        assert_eq!(known_to_all(&all).unwrap().names(), [KNOWN]);
        let old = vec![(NodeId(1), program(&[KNOWN])), (NodeId(2), program(&[]))];
        let refused = known_to_all(&old).unwrap_err().to_string();
        assert!(refused.contains("node 2 runs 1.0") && refused.contains(KNOWN), "{refused}");
        let (node, reason) = (NodeId(3), "it is away".to_owned());
        let silent = Err(PeerError::Unreachable { node, reason });
        let down = vec![(NodeId(1), program(&[KNOWN])), (node, silent)];
        assert!(matches!(known_to_all(&down), Err(UpgradeError::Silent { node: NodeId(3), .. })));
    }

    #[test]
    fn a_feature_of_a_later_program_is_not_activated_by_this_one() {
        let later = vec![(NodeId(1), program(&[KNOWN, "of-next-year"]))];
        assert!(matches!(known_to_all(&later), Err(UpgradeError::Unknown(_))));
        let mixed =
            vec![(NodeId(1), program(&[KNOWN])), (NodeId(2), program(&["of-next-year", KNOWN]))];
        assert!(matches!(known_to_all(&mixed), Err(UpgradeError::TooOld { node: NodeId(1), .. })));
    }
}
