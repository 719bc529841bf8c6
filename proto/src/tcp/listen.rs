//! Binds listeners. `[::]` means both families, and IPv4 alone on a machine without IPv6.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use socket2::{Domain, Socket, Type};

/// Returns a bound, non-blocking socket that does not listen yet.
///
/// # Errors
/// Fails if the address is taken, or is not one of this machine.
pub fn bind(address: SocketAddr) -> io::Result<Socket> {
    or_ipv4(address, bind_exactly)
}

fn or_ipv4<T>(address: SocketAddr, bind: impl Fn(SocketAddr) -> io::Result<T>) -> io::Result<T> {
    bind(address).or_else(|error| {
        // Kernels and sandboxes have several errors for a lack of IPv6.
        if address.ip() != Ipv6Addr::UNSPECIFIED || error.kind() == io::ErrorKind::AddrInUse {
            return Err(error);
        }
        bind((Ipv4Addr::UNSPECIFIED, address.port()).into())
    })
}

fn bind_exactly(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if address.ip() == Ipv6Addr::UNSPECIFIED {
        socket.set_only_v6(false)?;
    }
    // A restarted node must not wait for the previous process's connections to time out.
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

/// Returns a caller's address as ACLs and logs write it: a socket of both families reports
/// `10.0.0.1` as `::ffff:10.0.0.1`.
#[must_use]
pub fn unmapped(remote: SocketAddr) -> SocketAddr {
    match remote.ip().to_canonical() {
        IpAddr::V4(ip) => (ip, remote.port()).into(),
        IpAddr::V6(_) => remote,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wildcard_that_is_not_taken_falls_back_to_ipv4() {
        let bound = |address: &str, error: io::ErrorKind| {
            let bind = |at: SocketAddr| if at.is_ipv4() { Ok(at) } else { Err(error.into()) };
            or_ipv4(address.parse().unwrap(), bind).ok().map(|at| at.to_string())
        };
        assert_eq!(bound("[::]:9", io::ErrorKind::Unsupported).unwrap(), "0.0.0.0:9");
        assert_eq!(bound("[::]:9", io::ErrorKind::AddrInUse), None);
        assert_eq!(bound("[::1]:9", io::ErrorKind::Unsupported), None);
    }
}
