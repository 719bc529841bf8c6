//! `cluster upgrade`: shows each node's version, and performs the only irreversible step of an
//! upgrade. Never replaces a binary: operators do that, node by node.

use clap::Args;
use serde::Serialize;
use waymark_client_core::{Admin, ClusterFeature, NodeProgram, UpgradeDescription};

use super::Context;
use super::exit::{EXIT_CODES, Exit, Failure, Result};
use super::output::{or_dash, rendered, table};

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub struct UpgradeArguments {
    /// Activate all features that every node supports. After this, no node can be rolled back to an
    /// older version
    #[arg(long)]
    finish: bool,
}

#[derive(Debug, Serialize)]
struct UpgradeOutput {
    finished: bool,
    nodes: Vec<UpgradeNode>,
    features: Vec<Feature>,
}

#[derive(Debug, Serialize)]
struct UpgradeNode {
    node_id: i32,
    alive: bool,
    version: String,
    features: Vec<String>,
    needed_features: Vec<String>,
}

#[derive(Debug, Serialize)]
struct Feature {
    name: String,
    summary: String,
    supported: bool,
    active: bool,
}

pub(super) async fn run(
    admin: &Admin,
    arguments: &UpgradeArguments,
    context: &mut Context<'_>,
) -> Result<Exit> {
    let activated = if arguments.finish { admin.finish_upgrade().await? } else { Vec::new() };
    let done = arguments.finish.then_some("the command finished the upgrade");
    let described = admin.describe_upgrade().await;
    let described = described.map_err(|error| Failure::from(error).after(done))?;
    context.out.either(&reported(described, &activated), shown)?;
    Ok(Exit::Done)
}

/// Counts the features in `activated` as active, because the node that describes the upgrade may
/// not have applied their activation yet.
fn reported(upgrade: UpgradeDescription, activated: &[String]) -> UpgradeOutput {
    let node = |program| {
        let NodeProgram { node_id, alive, version, features, needed_features } = program;
        UpgradeNode { node_id, alive, version, features, needed_features }
    };
    let feature = |feature| {
        let ClusterFeature { name, summary, supported, active } = feature;
        Feature { active: active || activated.contains(&name), name, summary, supported }
    };
    let features: Vec<_> = upgrade.features.into_iter().map(feature).collect();
    UpgradeOutput {
        finished: features.iter().all(|feature| feature.active),
        nodes: upgrade.nodes.into_iter().map(node).collect(),
        features,
    }
}

fn shown(reported: &UpgradeOutput) -> String {
    let names = |names: &[String]| or_dash(Some(names.join(", ")).filter(|text| !text.is_empty()));
    let mut nodes = table(["node", "state", "program", "features it knows", "its disk needs"]);
    for node in &reported.nodes {
        nodes.add_row([
            node.node_id.to_string(),
            if node.alive { "alive" } else { "DOWN" }.to_owned(),
            or_dash(Some(&node.version).filter(|version| !version.is_empty())),
            names(&node.features),
            names(&node.needed_features),
        ]);
    }
    let mut features = table(["feature", "state", "what it brings"]);
    for feature in &reported.features {
        let state = match (feature.active, feature.supported) {
            (true, _) => "active",
            (false, true) => "ready",
            (false, false) => "not on all nodes",
        };
        let summary = or_dash(Some(&feature.summary).filter(|summary| !summary.is_empty()));
        features.add_row([feature.name.clone(), state.to_owned(), summary]);
    }
    format!("{}\n\n{}\n\n{}", rendered(&nodes), rendered(&features), next_step(reported))
}

/// Returns the operator's next step.
fn next_step(reported: &UpgradeOutput) -> &'static str {
    let mut inactive = reported.features.iter().filter(|feature| !feature.active);
    let is_needed = |name| reported.nodes.iter().any(|node| node.needed_features.contains(name));
    if reported.finished {
        "The upgrade is finished: all features that the nodes support are active."
    } else if inactive.any(|feature| is_needed(&feature.name)) {
        "An attempt to finish the upgrade was interrupted. A node whose disk needs an inactive \
         feature can no longer be rolled back. Once every node runs the new version, run `waymark \
         cluster upgrade --finish` again."
    } else if reported.features.iter().all(|feature| feature.active || feature.supported) {
        "Every node runs the new version, and can still be rolled back. `waymark cluster upgrade \
         --finish` permanently activates the features that are ready."
    } else {
        "Upgrade the nodes that lack a feature, one at a time. Each node can still be rolled back \
         to its old version."
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upgrade(supported: bool, active: bool, activated: &[String]) -> UpgradeOutput {
        let (name, summary) = ("a".to_owned(), "better".to_owned());
        let feature = ClusterFeature { name, summary, supported, active };
        reported(UpgradeDescription { nodes: Vec::new(), features: vec![feature] }, activated)
    }

    #[test]
    fn the_next_step_is_named_for_each_stage_of_an_upgrade() {
        assert!(shown(&upgrade(false, false, &[])).ends_with("rolled back to its old version."));
        assert!(shown(&upgrade(true, false, &[])).contains("waymark cluster upgrade --finish"));
        assert!(shown(&upgrade(true, true, &[])).contains("finished"));
    }

    #[test]
    fn no_rollback_is_promised_after_an_interrupted_finish() {
        let mut reported = upgrade(true, false, &[]);
        let (version, features) = (String::new(), vec!["a".to_owned()]);
        let needed_features = features.clone();
        reported.nodes =
            vec![UpgradeNode { node_id: 1, alive: true, version, features, needed_features }];
        assert!(next_step(&reported).contains("can no longer be rolled back"));
    }

    #[test]
    fn an_upgrade_is_shown_as_finished_even_if_the_node_that_describes_it_lags() {
        let reported = upgrade(true, false, &["a".to_owned()]);
        assert!(reported.finished && reported.features[0].active);
        assert!(!shown(&reported).contains("rolled back"));
    }
}
