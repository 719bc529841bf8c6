//! Chooses the ports of a cluster on this machine.

use std::net::TcpListener;

use super::CommandFailure;

/// Offset of a node's peer port from its client port.
const PEER_PORTS: u16 = 100;
/// Offset of a node's metrics port from its client port.
const METRICS_PORTS: u16 = 200;
/// Offset of a node's console from its client port.
const CONSOLE_PORTS: u16 = 300;
/// The usual port of a schema registry, used for the first node.
const REGISTRY_PORT: u16 = 8081;
/// Kafka's default port, used for the first node.
const KAFKA_PORT: u16 = 9092;

/// The ports of one node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ports {
    pub(super) client: u16,
    pub(super) peer: u16,
    pub(super) metrics: u16,
    pub(super) kafka: u16,
    pub(super) console: Option<u16>,
    pub(super) registry: Option<u16>,
}

/// Ports for `count` nodes from `base` on, all free now.
pub(super) fn ports_from(base: u16, count: u16) -> Result<Vec<Ports>, CommandFailure> {
    let too_high = || CommandFailure(format!("--base-port {base} is too high: ports end at 65535"));
    let (mut ports, mut held) = (Vec::new(), Vec::new());
    for node in 0..count {
        let client = base.checked_add(node).ok_or_else(too_high)?;
        let peer = client.checked_add(PEER_PORTS).ok_or_else(too_high)?;
        let metrics = client.checked_add(METRICS_PORTS).ok_or_else(too_high)?;
        for port in [client, peer, metrics] {
            TcpListener::bind(("127.0.0.1", port)).map_err(|error| {
                CommandFailure(format!("port {port}: {error}; choose other ports with --base-port"))
            })?;
        }
        let kafka = port_or_any(KAFKA_PORT + node, &mut held)?;
        let console = Some(port_or_any(client.checked_add(CONSOLE_PORTS).unwrap_or(0), &mut held)?);
        let registry = Some(port_or_any(REGISTRY_PORT + node, &mut held)?);
        ports.push(Ports { client, peer, metrics, kafka, console, registry });
    }
    Ok(ports)
}

/// Returns a port, or any free one if that is taken. Keeps the listener in `held`, so that the next
/// node cannot get the same port.
fn port_or_any(port: u16, held: &mut Vec<TcpListener>) -> Result<u16, CommandFailure> {
    let refused = |error| CommandFailure::because("no free port", error);
    let listener = TcpListener::bind(("127.0.0.1", port))
        .or_else(|_| TcpListener::bind(("127.0.0.1", 0)))
        .map_err(refused)?;
    let port = listener.local_addr().map_err(refused)?.port();
    held.push(listener);
    Ok(port)
}

/// Ports for `count` nodes that the system says are free.
pub(super) fn free_ports(count: u16) -> Result<Vec<Ports>, CommandFailure> {
    let refused = |error| CommandFailure::because("no free port", error);
    // Keep all listeners open until the last port is chosen, so that no port is chosen twice.
    let mut held = Vec::new();
    let mut ports = Vec::new();
    for _ in 0..count {
        let mut next = || {
            let listener = TcpListener::bind(("127.0.0.1", 0)).map_err(refused)?;
            let port = listener.local_addr().map_err(refused)?.port();
            held.push(listener);
            Ok::<u16, CommandFailure>(port)
        };
        ports.push(Ports {
            client: next()?,
            peer: next()?,
            metrics: next()?,
            kafka: next()?,
            console: None,
            registry: None,
        });
    }
    Ok(ports)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_takes_its_kafka_port_counted_from_9092_or_a_free_one_if_that_is_taken() {
        let bind = |port: u16| TcpListener::bind(("127.0.0.1", port));
        // A development cluster on this machine may take the ports of the first nodes at any time.
        let free = (50..150).find_map(|node| Some((node, bind(9092 + node).ok()?)));
        let (node, taken) = free.unwrap();
        let fallback = port_or_any(KAFKA_PORT + node, &mut Vec::new()).unwrap();
        assert!(![0, 9092 + node].contains(&fallback), "{fallback}");
        drop(taken);
        assert_eq!(port_or_any(KAFKA_PORT + node, &mut Vec::new()).unwrap(), 9092 + node);
    }
}
