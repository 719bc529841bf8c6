//! Checks that a disk belongs to this node and its journal, before anything runs on it (S10).

use std::io;

use waymark_node_state::Features;
use waymark_node_storage::disk::Disk;
use waymark_proto::ids::NodeId;

use crate::network::NodeInfo;
use crate::node::disk_identity::DiskIdentity;
use crate::node::identity::Identity;
use crate::node::start_error::{StartError, StartRefusal};

/// Directory of the replicas' data outside the journal.
const REPLICAS: &str = "shards";

/// Reads and checks the disk's identity, if it has one. Writes nothing.
///
/// # Errors
/// When the disk belongs to another node or a newer version, or its identity is damaged or missing.
pub async fn recognise(
    disk: &dyn Disk,
    node: NodeId,
    nodes: &[NodeInfo],
) -> Result<Option<Identity>, StartError> {
    let refuse = |reason: StartRefusal| StartError::Refused { node, reason };
    if !nodes.iter().any(|peer| peer.node == node) {
        return Err(refuse(StartRefusal::NotListed));
    }
    let failed = |error: io::Error| refuse(error.into());
    match Identity::load(disk).await.map_err(failed)? {
        // If the journal is gone too, these files are the only sign that the disk was in use.
        None if !disk.list(REPLICAS).await.map_err(failed)?.is_empty() => {
            Err(refuse(StartRefusal::NoIdentity))
        }
        Some(Identity { node: owner, .. }) if owner != node => {
            Err(refuse(StartRefusal::OtherNode { node, owner }))
        }
        known => Ok(known),
    }
}

/// Checks the disk's identity against the configuration and the opened journal, and publishes its
/// cluster id, if any. `known` are the features that this program supports.
pub(crate) async fn recognise_disk(
    disk: &dyn Disk,
    nodes: &[NodeInfo],
    known: Features,
    own: &DiskIdentity,
) -> Result<(), StartError> {
    let refuse = |reason: StartRefusal| StartError::Refused { node: own.node, reason };
    let Some(identity) = recognise(disk, own.node, nodes).await? else {
        return if own.is_blank() { Ok(()) } else { Err(refuse(StartRefusal::NoIdentity)) };
    };
    let unknown = identity.features.without(known);
    if !unknown.is_empty() {
        return Err(refuse(StartRefusal::UnknownFeatures(unknown)));
    }
    let journal = own.journal();
    match identity.journal {
        Some(marked) if marked != journal => {
            return Err(refuse(StartRefusal::OtherJournal));
        }
        Some(_) => own.publish(identity),
        None => {
            let named = Identity { journal: Some(journal), ..identity };
            named.save(disk).await.map_err(|error| refuse(StartRefusal::Persist(error)))?;
            own.publish(named);
        }
    }
    own.follow_journal().await?;
    Ok(())
}
