//! Gets an incarnation from the catalog: for a new node, after the loss of a disk, and for a
//! removed node that returns (S10, S25). The identity records it before any replica starts.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_node_base::coverage_marks::mark;
use waymark_node_base::mutants;
use waymark_node_state::catalog::{NodePhase, NodeRecord};
use waymark_node_state::command::TopologyChange;
use waymark_node_state::{Catalog, CatalogCommand, Command, Feature, Features, Reply};
use waymark_proto::ids::{ClusterId, NodeId, ShardId};
use waymark_proto::suggested_command::SuggestedCommand;

use super::addresses;
use crate::network::HelloAnswer;
use crate::node::context::NodeContext;
use crate::node::disk_identity::FirstIdentity;
use crate::node::start_error::StartError;
use crate::raft::proposal::{OutcomeLost, ProposeError};
use crate::repair::lost_disk;

const ASK_AGAIN: Duration = Duration::from_millis(500);
const PROPOSAL_TIME: Duration = Duration::from_secs(5);
/// An empty disk waits so long before it asks. Nodes that restart one right after the other on
/// empty mount points then find each other's replicas missing, and none of them is admitted.
const EMPTY_DISK_PAUSE: Duration = Duration::from_secs(2);
const LOGGED_AGAIN: Duration = Duration::from_secs(30);
const CATALOG_UNAVAILABLE: &str = "this node cannot reach a leader of the catalog that has a \
    quorum. Run `waymark cluster health` against another node to see which nodes are missing";

/// Says why a removed node does not serve, and what to do.
pub(crate) fn removal(node: NodeId) -> String {
    let add = SuggestedCommand::new("cluster add").operand(node);
    format!("node {node} was removed from its cluster: stop it, or let it rejoin with `{add}`")
}

/// Joins the cluster in which `peer` holds data. Returns why that has to be tried again, if so.
pub(super) async fn with_empty_disk(
    context: &NodeContext,
    cluster: ClusterId,
    peer: &HelloAnswer,
) -> Result<Option<String>, StartError> {
    let (node, identity, features) = (context.node, &context.identity, peer.needed);
    let listed = context.directory().list().map(|list| {
        list.nodes.into_iter().find(|it| it.info.node == node && it.phase != NodePhase::Removed)
    });
    if let Some(Some(record)) = &listed {
        refuse_second_node(context, record).await?;
    }
    addresses::refuse_used_client_address(context).await?;
    let has_lost_disk = match &listed {
        Some(record) => record.as_ref().is_some_and(|it| it.phase.is_member()),
        None => peer.members.contains(&node) || context.options.cluster.seeds.is_empty(),
    };
    if listed.is_none() && !has_lost_disk {
        return Ok(Some("its seeds have not loaded their catalog yet".to_owned()));
    }
    if has_lost_disk && mutants::planted!("replaced-keeps-its-id") {
        identity.join(cluster, features).await?;
        return Ok(None);
    }
    let is_lost = &context.diagnostics.lost_disk;
    if !is_lost.swap(has_lost_disk, Ordering::Relaxed) && has_lost_disk {
        tracing::warn!(
            %node, peer = %peer.node, %cluster,
            "this disk is empty, but a peer has data of a cluster that includes this node, so its \
             replicas will be copied from its peers. This is expected if the node is starting for \
             the first time. Otherwise, it has lost its votes and acknowledged entries"
        );
        sleep(EMPTY_DISK_PAUSE).await;
    }
    let incarnation = match until_admitted(context).await {
        Ok(incarnation) => incarnation,
        Err(reason) => return Ok(Some(reason)),
    };
    identity.join_as(cluster, FirstIdentity { incarnation, features }).await?;
    is_lost.store(false, Ordering::Relaxed);
    if identity.incarnation() != incarnation {
        return Err(StartError::OfferedMeanwhile { node, cluster });
    }
    if has_lost_disk {
        mark!("disk-admitted");
        tracing::warn!(%node, incarnation, "this disk replaces the lost disk: its replicas start under new ids");
    } else {
        mark!("node-joined");
        tracing::info!(%node, incarnation, "this node has joined the cluster, and is copying the \
            catalog");
    }
    Ok(None)
}

/// Fails if the node with this id still runs elsewhere. The cluster would take its disk for lost.
async fn refuse_second_node(context: &NodeContext, listed: &NodeRecord) -> Result<(), StartError> {
    let (node, address) = (context.node, listed.info.peer_address.clone());
    if address == context.own_info().peer_address {
        return Ok(());
    }
    match context.network.hello_at(&address).await {
        Ok(other) if other.node == node && other.cluster.is_some() => {
            Err(StartError::IdInUse { node, address })
        }
        _ => Ok(()),
    }
}

/// Asks until the catalog gives an incarnation. It and this node's other shards need a quorum
/// without this node, and may lack one for a long time (`disk_admission`). Gives up only on a
/// cluster that is not known to be elastic.
async fn until_admitted(context: &NodeContext) -> Result<u32, String> {
    let mut log_at = Instant::now();
    loop {
        let reason = match ask(context).await {
            Ok(incarnation) => return Ok(incarnation),
            Err(reason) => reason,
        };
        context.diagnostics.wait_for_cluster(&reason);
        if Instant::now() >= log_at {
            log_at = Instant::now() + LOGGED_AGAIN;
            tracing::warn!(node = %context.node, reason, "the catalog has not admitted this node yet");
        }
        sleep(ASK_AGAIN).await;
        if context.directory().version().is_none() {
            return Err(reason);
        }
    }
}

async fn ask(context: &NodeContext) -> Result<u32, String> {
    let (node, journal, directory) =
        (context.node, context.identity.journal(), context.directory());
    if directory.read(node, |it| it.phase == NodePhase::Removed && !it.may_return) == Some(true) {
        return Err(removal(node));
    }
    let (info, features) = (context.own_info(), context.features.known());
    let command = match directory.version() {
        Some(_) => CatalogCommand::Topology(TopologyChange::Join { info, journal, features }),
        None => CatalogCommand::AdmitDisk { node, journal },
    };
    // Only a cluster in which this feature is active has a list of nodes.
    let encoded = Command::Catalog(command).encode(Features::from_iter([Feature::Elastic]));
    let (encoded, deadline) =
        (encoded.map_err(|it| it.to_string())?, Instant::now() + PROPOSAL_TIME);
    let asked = context.leaders.propose_encoded(ShardId::CATALOG, encoded, deadline).await;
    let reason = |error| match error {
        ProposeError::OutcomeUnknown(OutcomeLost::Forwarded(reason)) => reason,
        // The last of several attempts may have gone to any node, even to this one.
        ProposeError::NotHere(_) | ProposeError::NotLeader { .. } | ProposeError::NoQuorum(_) => {
            CATALOG_UNAVAILABLE.to_owned()
        }
        error => error.to_string(),
    };
    match asked.map_err(reason)?.reply {
        Reply::Incarnation(incarnation) => Ok(incarnation),
        reply => Err(lost_disk::why(reply).to_string()),
    }
}

/// Lets a removed node join again, if an operator has allowed that by now.
pub(crate) async fn try_to_return(context: &NodeContext) -> Result<(), StartError> {
    if context.identity.is_removed()
        && let Ok(incarnation) = ask(context).await
    {
        context.identity.return_as(incarnation).await?;
        mark!("node-returned");
        tracing::info!(node = %context.node, incarnation, "this node has rejoined its cluster");
    }
    Ok(())
}

/// Keeps this node's rack and addresses in the catalog as its configuration gives them.
pub(crate) async fn keep_registered(context: &NodeContext) {
    let info = context.own_info();
    loop {
        let disk = context.identity.incarnation();
        let is_outdated = |catalog: &Catalog| {
            let own = catalog.node_record(info.node).filter(|it| it.phase != NodePhase::Removed)?;
            Some(
                catalog.features().contains(Feature::Elastic)
                    && own.disk == disk
                    && own.info != info,
            )
        };
        if context.replicas.read_catalog(is_outdated) == Some(true) {
            let change = TopologyChange::UpdateNode { info: info.clone(), disk };
            let command = Command::Catalog(CatalogCommand::Topology(change));
            let deadline = Instant::now() + PROPOSAL_TIME;
            let _or_again = context.leaders.propose(ShardId::CATALOG, &command, deadline).await;
        }
        sleep(ASK_AGAIN).await;
    }
}
