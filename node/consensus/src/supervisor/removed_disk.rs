//! Removes every record from the disk of a removed node. No erasure asks such a node, so it must
//! not bring old values back when it returns (S24).

use waymark_node_base::mutants;

use crate::network::SpaceLevel;
use crate::node::context::NodeContext;

/// Discards the journal files that have held the entries of deleted replicas. Call it once all
/// replicas but the catalog's are deleted. The error says what the node waits for.
pub(super) async fn purge(context: &NodeContext) -> Result<(), String> {
    if mutants::planted!("removed-node-keeps-records") {
        return Ok(());
    }
    let failed =
        |why: String| format!("it must delete its old records before it can rejoin, but {why}");
    if context.free_space.own_level() != SpaceLevel::Records {
        // The journal would give up the files that it keeps for a full disk (S19).
        return Err(failed("its disk is below store.min_free_bytes: free some space".to_owned()));
    }
    let discarded = context.parts.journal.discard_used_files().await;
    discarded.map_err(|error| failed(format!("{error}: repair or empty its disk")))?;
    context.parts.env.disk.free_removed().await.map_err(|error| failed(error.to_string()))?;
    tracing::info!(node = %context.node, "this removed node has no records left on its disk");
    Ok(())
}
