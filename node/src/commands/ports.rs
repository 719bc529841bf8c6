//! Chooses the ports of a cluster on this machine, and keeps them from other clusters.
//!
//! A node binds its ports some time after they are chosen, and again after a crash. Two sockets for
//! each port bridge those gaps, and the system frees both however this process ends.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};

use socket2::Socket;
use waymark_proto::tcp;

use super::CommandFailure;

/// Offset of a node's peer port from its client port.
const PEER_PORTS: u16 = 100;
/// Offset of a node's metrics port from its client port.
const METRICS_PORTS: u16 = 200;
/// Offset of a node's console from its client port.
const CONSOLE_PORTS: u16 = 300;
/// Offset of a secured node's port for passwords from its client port.
const SASL_PORTS: u16 = 400;
/// The usual port of a schema registry, used for the first node.
const REGISTRY_PORT: u16 = 8081;
/// The usual port for applications that speak HTTP, used for the first node.
const HTTP_PORT: u16 = 8181;
/// Kafka's default port, used for the first node.
const KAFKA_PORT: u16 = 9092;
/// The base port that stands for free ports.
pub(super) const FREE: u16 = 0;
/// How many free ports may turn out to be claimed, before the search for one fails.
const ATTEMPTS: usize = 100;

/// The ports of one node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Ports {
    pub(super) client: u16,
    pub(super) peer: u16,
    pub(super) metrics: u16,
    pub(super) kafka: u16,
    pub(super) console: Option<u16>,
    pub(super) registry: Option<u16>,
    pub(super) http: Option<u16>,
    /// The Kafka listener for passwords, which only a secured node has.
    pub(super) sasl: Option<u16>,
}

/// Returns the base port that gives the first node these ports, or else [`FREE`].
pub(super) fn base_port_of(client: u16, peer: u16, metrics: u16) -> u16 {
    let offsets = [peer, metrics].map(|port| port.checked_sub(client));
    if offsets == [Some(PEER_PORTS), Some(METRICS_PORTS)] { client } else { FREE }
}

/// The ports of a cluster. No other cluster gets one of them until this is dropped.
#[derive(Debug, Default)]
pub(super) struct ReservedPorts {
    pub(super) nodes: Vec<Ports>,
    /// Clusters claim a TCP port by binding the UDP port of the same number. TCP itself cannot
    /// decide between them: what keeps another cluster from a port keeps the own node from it too.
    claims: Vec<UdpSocket>,
    /// Bound, but never listening. Linux gives such a port to no connection and to nobody who asks
    /// for any port, and still lets a node listen there.
    placeholders: Vec<Socket>,
}

impl ReservedPorts {
    /// Reserves ports for all listeners of `count` nodes, from `base` on unless that is [`FREE`].
    pub(super) fn from_base(
        base: u16,
        count: u16,
        is_secured: bool,
    ) -> Result<Self, CommandFailure> {
        let mut reserved = Self::default();
        for node in 0..count {
            let mut required = |offset: u16| match base {
                FREE => reserved.any(),
                _ => reserved.required(base, offset + node),
            };
            let (client, peer, metrics) =
                (required(0)?, required(PEER_PORTS)?, required(METRICS_PORTS)?);
            let mut preferred =
                |port: Option<u16>| reserved.preferred(port.filter(|_| base != FREE));
            let ports = Ports {
                client,
                peer,
                metrics,
                kafka: preferred(Some(KAFKA_PORT + node))?,
                console: Some(preferred(client.checked_add(CONSOLE_PORTS))?),
                registry: Some(preferred(Some(REGISTRY_PORT + node))?),
                http: Some(preferred(Some(HTTP_PORT + node))?),
                sasl: is_secured.then(|| preferred(client.checked_add(SASL_PORTS))).transpose()?,
            };
            reserved.nodes.push(ports);
        }
        Ok(reserved)
    }

    /// Reserves free ports for `count` nodes without listeners of HTTP, except for metrics.
    pub(super) fn for_bare_nodes(count: u16) -> Result<Self, CommandFailure> {
        let mut reserved = Self::from_base(FREE, count, false)?;
        for ports in &mut reserved.nodes {
            *ports = Ports { console: None, registry: None, http: None, ..*ports };
        }
        Ok(reserved)
    }

    /// Returns the first node's Kafka port, unless it is Kafka's default.
    pub(super) fn moved_kafka_port(&self) -> Option<u16> {
        self.nodes.first().map(|node| node.kafka).filter(|port| *port != KAFKA_PORT)
    }

    /// Reserves a port on which the user counts.
    fn required(&mut self, base: u16, offset: u16) -> Result<u16, CommandFailure> {
        let port = base.checked_add(offset).ok_or_else(|| {
            CommandFailure(format!("--base-port {base} is too high: ports end at 65535"))
        })?;
        self.hold_if_unused(port).map_err(|error| {
            CommandFailure(format!(
                "port {port}: {error}; choose other ports with --base-port, or free ones with \
                 --base-port 0"
            ))
        })?;
        // A program that really uses the UDP port is no reason to refuse the TCP port.
        self.claims.extend(claim(port).ok());
        Ok(port)
    }

    /// Reserves a port, or any free one if that is taken.
    fn preferred(&mut self, port: Option<u16>) -> Result<u16, CommandFailure> {
        if let Some(port) = port
            && let Ok(claim) = claim(port)
            && self.hold_if_unused(port).is_ok()
        {
            self.claims.push(claim);
            return Ok(port);
        }
        self.any()
    }

    /// Reserves a port that the system says is free.
    fn any(&mut self) -> Result<u16, CommandFailure> {
        let refused = |error| CommandFailure::because("no free port", error);
        let mut last_error = io::ErrorKind::AddrInUse.into();
        for _ in 0..ATTEMPTS {
            let placeholder = tcp::bind(loopback(0)).map_err(refused)?;
            let address = placeholder.local_addr().map_err(refused)?.as_socket();
            let port = address.map_or(0, |address| address.port());
            match claim(port) {
                Ok(claim) => {
                    self.claims.push(claim);
                    self.hold(placeholder);
                    return Ok(port);
                }
                Err(error) => last_error = error,
            }
        }
        Err(refused(last_error))
    }

    fn hold_if_unused(&mut self, port: u16) -> io::Result<()> {
        drop(TcpListener::bind(loopback(port))?);
        self.hold(tcp::bind(loopback(port))?);
        Ok(())
    }

    fn hold(&mut self, placeholder: Socket) {
        // On other systems it would keep the node from its port.
        if cfg!(target_os = "linux") {
            self.placeholders.push(placeholder);
        }
    }
}

fn claim(port: u16) -> io::Result<UdpSocket> {
    UdpSocket::bind(loopback(port))
}

fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preferred_port_goes_to_one_cluster_even_before_its_node_listens() {
        let (mut first, mut second) = (ReservedPorts::default(), ReservedPorts::default());
        let port = first.any().unwrap();
        assert!(![0, port].contains(&second.preferred(Some(port)).unwrap()));
        first.claims.clear();
        assert_eq!(second.preferred(Some(port)).unwrap(), port);
    }

    #[test]
    fn a_port_at_which_a_program_listens_is_replaced_if_preferred_and_refused_if_required() {
        let listener = TcpListener::bind(loopback(0)).unwrap();
        let taken = listener.local_addr().unwrap().port();
        let mut reserved = ReservedPorts::default();
        assert!(![0, taken].contains(&reserved.preferred(Some(taken)).unwrap()));
        let why = reserved.required(taken, 0).unwrap_err().to_string();
        assert!(why.starts_with(&format!("port {taken}: ")) && why.contains("--base-port 0"));
    }

    #[test]
    fn a_node_can_listen_at_a_reserved_port() {
        let reserved = ReservedPorts::from_base(FREE, 1, false).unwrap();
        tcp::bind(loopback(reserved.nodes[0].kafka)).unwrap().listen(1).unwrap();
    }

    #[test]
    fn only_ports_at_the_usual_offsets_have_a_base() {
        assert_eq!(base_port_of(7001, 7101, 7201), 7001);
        assert_eq!(base_port_of(40_001, 40_101, 33_333), FREE);
    }
}
