//! Gives each layer its sections of the configuration, and derives what follows from several.

use std::collections::BTreeMap;

use waymark_node_broker::BrokerOptions;
use waymark_node_budget::{Budget, Connections};
use waymark_node_config::{Config, MalformedAddress, StoreSection};
use waymark_node_consensus::env::Random;
use waymark_node_consensus::{ConfiguredNode, ConsensusOptions, Identity, Note};
use waymark_node_kafka::HostPort;
use waymark_node_storage::journal::JournalOptions;
use waymark_proto::ids::NodeId;

pub(super) fn nodes(config: &Config) -> Vec<ConfiguredNode> {
    let listed = config.listed_nodes().into_iter();
    let configured = listed.map(|node| ConfiguredNode {
        node: NodeId(node.id),
        rack: node.rack,
        client_address: node.client,
        peer_address: node.peer,
    });
    configured.collect()
}

/// Returns the advertised Kafka address of each node that has one.
pub(super) fn kafka_addresses(config: &Config) -> BTreeMap<NodeId, HostPort> {
    let listed = config.listed_nodes().into_iter();
    let advertised = listed.filter_map(|node| {
        let (host, port) = node.kafka.rsplit_once(':')?;
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        Some((NodeId(node.id), HostPort { host, port: port.parse().ok()? }))
    });
    advertised.collect()
}

/// Returns the budget that the clients of both protocols share.
pub(super) fn clients(config: &Config) -> Budget {
    let advice = "find the client that leaks connections, or raise listen.connections and the \
                  process's limit of open files";
    let connections = Connections::new(config.open_files().clients as usize, advice);
    Budget::new(connections, config.broker.pending_bytes.in_memory())
}

/// Returns the budget of the peer listener, which no client can use up.
pub(super) fn peers(config: &Config) -> Budget {
    let advice = "only nodes belong at listen.peer: find the program that connects there";
    Budget::new(Connections::new(config.open_files().peers as usize, advice), 0)
}

pub(super) fn journal(
    config: &Config,
    random: &Random,
    identity: Option<&Identity>,
) -> JournalOptions {
    JournalOptions {
        settings: config.journal.clone(),
        reserve_bytes: config.store.min_free_bytes.0,
        new_journal_id: random.next_u64(),
        expected: Identity::expected_journal(identity),
        is_only_copy: config.listed_nodes().len() == 1,
        highest_incarnation: identity.map_or(0, Identity::highest_incarnation),
    }
}

/// Returns the section `[store]` with its share of the process's open files.
pub(super) fn store(config: &Config) -> StoreSection {
    StoreSection { open_files: config.open_files().segments, ..config.store.clone() }
}

pub(super) fn broker(config: &Config) -> BrokerOptions {
    BrokerOptions {
        settings: config.broker.clone(),
        cluster: config.cluster.clone(),
        compaction: config.compaction.clone(),
        // The window overshoots by up to a factor of two, which must not cause an election.
        commit_target: config.consensus.election_min / 2,
    }
}

pub(super) fn consensus(config: &Config) -> ConsensusOptions {
    ConsensusOptions {
        settings: config.consensus.clone(),
        cluster: config.cluster.clone(),
        room: config.into(),
        network: config.network.clone().into(),
        kafka_listener: config.listen.kafka_at().is_some(),
        notes: config.malformed_advertised().iter().map(address_note).collect(),
    }
}

fn address_note(malformed: &MalformedAddress) -> Note {
    let subject = format!("{} address of node {}", malformed.listener, malformed.node);
    Note { subject, message: format!("nobody can connect to it: {malformed}") }
}
