//! Refuses a new node that advertises the address of a running one, as after a copied
//! configuration. Never refuses for a node that is down: a successor may take its addresses.

use waymark_node_state::catalog::NodePhase;

use crate::network::NodeInfo;
use crate::node::context::NodeContext;
use crate::node::start_error::StartError;

/// The name of the Kafka listener that `listen.kafka` opens.
const DEFAULT_LISTENER: &str = "default";

/// Returns the addresses that a node gives to clients, each behind the name of its setting.
pub fn client_addresses(info: &NodeInfo) -> impl Iterator<Item = (String, &str)> {
    let kafka = info.kafka_addresses.iter().map(|(listener, address)| match listener.as_str() {
        DEFAULT_LISTENER => ("advertise.kafka".to_owned(), address.as_str()),
        _ => (format!("advertise of the Kafka listener {listener:?}"), address.as_str()),
    });
    std::iter::once(("advertise.client".to_owned(), info.client_address.as_str())).chain(kafka)
}

fn advertises(info: &NodeInfo, address: &str) -> bool {
    client_addresses(info).any(|(_, advertised)| advertised == address)
}

/// Fails if a running node gives clients an address that this node is about to register.
pub(super) async fn refuse_used_client_address(context: &NodeContext) -> Result<(), StartError> {
    let own = context.own_info();
    let mut records = context.directory().list().unwrap_or_default().nodes;
    records.retain(|record| record.phase != NodePhase::Removed);
    let (registered, others): (Vec<_>, Vec<_>) =
        records.into_iter().map(|record| record.info).partition(|info| info.node == own.node);
    for (setting, address) in client_addresses(&own) {
        // A node that has only lost its disk may be the one whose address was copied.
        if registered.iter().any(|info| advertises(info, address)) {
            continue;
        }
        for owner in others.iter().filter(|info| advertises(info, address)).map(|info| info.node) {
            let running = context.network.hello(owner).await.ok().and_then(|answer| answer.info);
            if running.is_some_and(|info| advertises(&info, address)) {
                return Err(StartError::AddressInUse { owner, address: address.into(), setting });
            }
        }
    }
    Ok(())
}

/// Fails if another node answers at this node's peer address, and advertises it too. This node
/// would otherwise take that seed for itself, and form a second cluster.
pub(super) async fn refuse_used_peer_address(context: &NodeContext) -> Result<(), StartError> {
    let address = context.own_info().peer_address;
    let Ok(answer) = context.network.hello_at(&address).await else { return Ok(()) };
    if answer.node == context.node || answer.info.is_none_or(|info| info.peer_address != address) {
        return Ok(());
    }
    Err(StartError::AddressInUse { owner: answer.node, address, setting: "advertise.peer".into() })
}
