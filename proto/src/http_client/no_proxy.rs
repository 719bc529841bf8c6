//! Tells which hosts are reached without a proxy. Never resolves a name.

use std::net::IpAddr;

/// A host in lower case, without brackets and without a final dot.
pub(super) struct BareHost(String);

impl BareHost {
    pub(super) fn of(host: &str) -> Self {
        Self(host.trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase())
    }

    fn ip(&self) -> Option<IpAddr> {
        let without_zone = self.0.split('%').next()?;
        without_zone.parse().ok().map(|ip: IpAddr| ip.to_canonical())
    }

    pub(super) fn is_loopback(&self) -> bool {
        self.is_listed_in("localhost, 127.0.0.0/8, ::1, 0.0.0.0, ::")
    }

    /// Includes the other names of metadata services, where a proxy would get its own keys.
    pub(super) fn is_link_local(&self) -> bool {
        self.is_listed_in("169.254.0.0/16, fe80::/10, fd00:ec2::/32, metadata.google.internal")
    }

    /// Reads the list as curl reads `no_proxy`: an entry that it cannot read matches nothing.
    pub(super) fn is_listed_in(&self, list: &str) -> bool {
        let ip = self.ip();
        list.split(',').flat_map(str::split_whitespace).any(|entry| match ip {
            _ if entry == "*" => true,
            Some(ip) => is_in_network(ip, entry),
            None => self.is_in_domain(entry),
        })
    }

    fn is_in_domain(&self, entry: &str) -> bool {
        let domain = Self::of(entry.trim_start_matches("*.").trim_start_matches('.'));
        self.0.strip_suffix(&domain.0).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
    }
}

fn is_in_network(ip: IpAddr, entry: &str) -> bool {
    let all_bits = if ip.is_ipv4() { "32" } else { "128" };
    let (network, prefix) = entry.split_once('/').unwrap_or((entry, all_bits));
    let equal_bits = match (ip, BareHost::of(network).ip()) {
        (IpAddr::V4(ip), Some(IpAddr::V4(base))) => (ip.to_bits() ^ base.to_bits()).leading_zeros(),
        (IpAddr::V6(ip), Some(IpAddr::V6(base))) => (ip.to_bits() ^ base.to_bits()).leading_zeros(),
        _ => return false,
    };
    prefix.parse().is_ok_and(|prefix: u32| equal_bits >= prefix)
}
