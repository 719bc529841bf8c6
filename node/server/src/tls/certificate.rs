//! Reads the names and dates of a certificate, and knows how one names a node. Never decides
//! whether a certificate is trusted.

use std::net::IpAddr;
use std::time::{Duration, UNIX_EPOCH};

use waymark_node_config::CertificateName;
use waymark_proto::ids::NodeId;
use waymark_proto::tls::{CertificateFlaw, CertificateId};
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate, X509Name, X509Version};
use x509_parser::public_key::PublicKey;

/// The end of every node's name. Nobody resolves it.
const NODE_DOMAIN: &str = ".waymark.internal";
/// A certificate is due for renewal this long before its end, and a CA this long.
const RENEW_WITHIN_DAYS: i64 = 30;
const ROTATE_WITHIN_DAYS: i64 = 180;

/// Returns the DNS name by which a certificate names a node of the cluster with this label.
#[must_use]
pub fn node_name(cluster: &str, node: NodeId) -> String {
    format!("node-{node}.{cluster}{NODE_DOMAIN}")
}

/// What a certificate says.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Certificate {
    /// The id by which it is revoked.
    pub id: CertificateId,
    /// The subject as RFC 2253 and Kafka write it.
    pub subject: String,
    /// The issuer, in the same form.
    pub issuer: String,
    /// The subject's common name.
    pub common_name: Option<String>,
    /// Its DNS names and IP addresses.
    pub hosts: Vec<String>,
    /// Its URIs.
    pub uris: Vec<String>,
    /// Its end, Unix seconds.
    pub not_after: i64,
    /// Whether it may issue others.
    pub is_ca: bool,
    /// The public key.
    pub public_key: Vec<u8>,
    /// Why no node would accept it, as far as its own form shows.
    pub flaw: Option<CertificateFlaw>,
}

/// Writes a name with its last part first, and escapes what could pass for further parts.
fn distinguished(name: &X509Name<'_>) -> String {
    let short = |oid| x509_parser::objects::oid2abbrev(oid, x509_parser::objects::oid_registry());
    let parts = name.iter_attributes().map(|part| {
        let key = short(part.attr_type()).map_or_else(|_| part.attr_type().to_string(), Into::into);
        let value = String::from_utf8_lossy(part.as_slice());
        let escaped = value
            .chars()
            .flat_map(|it| ",+\"\\<>;=".contains(it).then_some('\\').into_iter().chain([it]));
        format!("{key}={}", escaped.collect::<String>())
    });
    parts.collect::<Vec<_>>().into_iter().rev().collect::<Vec<_>>().join(",")
}

fn ip_address(bytes: &[u8]) -> Option<IpAddr> {
    let version_4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    version_4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

/// Nobody checks the version or the signature of a root CA, so only its key can be a flaw.
fn flaw_of(certificate: &X509Certificate<'_>) -> Option<CertificateFlaw> {
    /// RSA with MD5 and SHA-1, and ECDSA with SHA-1 and SHA-512.
    const UNSUPPORTED_SIGNATURES: [&str; 4] = [
        "1.2.840.113549.1.1.4",
        "1.2.840.113549.1.1.5",
        "1.2.840.10045.4.1",
        "1.2.840.10045.4.3.4",
    ];
    let is_issued = certificate.subject() != certificate.issuer();
    if is_issued && certificate.version() == X509Version::V1 {
        return Some(CertificateFlaw::Version);
    }
    let has_unsupported_key = match certificate.public_key().parsed() {
        Ok(PublicKey::EC(point)) => ![256, 384].contains(&point.key_size()),
        Ok(PublicKey::RSA(key)) => key.key_size() < 2_040,
        _ => false,
    };
    let signature = certificate.signature_algorithm.algorithm.to_id_string();
    let has_unsupported_signature = is_issued && UNSUPPORTED_SIGNATURES.contains(&&*signature);
    (has_unsupported_key || has_unsupported_signature).then_some(CertificateFlaw::Algorithm)
}

impl Certificate {
    /// Parses a certificate in DER.
    #[must_use]
    pub fn read(der: &[u8]) -> Option<Self> {
        let (_, parsed) = X509Certificate::from_der(der).ok()?;
        let (mut hosts, mut uris) = (Vec::new(), Vec::new());
        for name in
            parsed.subject_alternative_name().ok()?.iter().flat_map(|it| &it.value.general_names)
        {
            match name {
                GeneralName::DNSName(name) => hosts.push((*name).to_owned()),
                GeneralName::IPAddress(bytes) => {
                    hosts.extend(ip_address(bytes).map(|it| it.to_string()))
                }
                GeneralName::URI(uri) => uris.push((*uri).to_owned()),
                _ => {}
            }
        }
        let common_name =
            parsed.subject().iter_common_name().last().and_then(|it| it.as_str().ok());
        Some(Self {
            id: CertificateId::of_signed_part(parsed.tbs_certificate.as_ref()),
            subject: distinguished(parsed.subject()),
            issuer: distinguished(parsed.issuer()),
            common_name: common_name.map(str::to_owned),
            hosts,
            uris,
            not_after: parsed.validity().not_after.timestamp(),
            is_ca: parsed.is_ca(),
            public_key: parsed.public_key().subject_public_key.data.to_vec(),
            flaw: flaw_of(&parsed),
        })
    }

    /// Returns each node that the certificate names exactly, with the label of its cluster.
    pub fn named_nodes(&self) -> impl Iterator<Item = (&str, NodeId)> {
        self.hosts.iter().filter_map(|host| {
            let (node, cluster) =
                host.strip_prefix("node-")?.strip_suffix(NODE_DOMAIN)?.split_once('.')?;
            Some((cluster, NodeId(node.parse().ok()?)))
        })
    }

    /// Returns the nodes of one cluster that the certificate names.
    pub(super) fn nodes_of(&self, cluster: &str) -> Vec<NodeId> {
        self.named_nodes().filter(|(of, _)| *of == cluster).map(|(_, node)| node).collect()
    }

    /// Returns the user that the certificate names.
    pub(super) fn user(&self, part: CertificateName) -> Option<String> {
        match part {
            CertificateName::CommonName => self.common_name.clone(),
            CertificateName::Dns => {
                self.hosts.iter().find(|it| it.parse::<IpAddr>().is_err()).cloned()
            }
            CertificateName::Uri => self.uris.first().cloned(),
            CertificateName::Subject => Some(self.subject.clone()),
        }
    }

    /// Returns whether it is time to replace the certificate.
    #[must_use]
    pub fn is_due(&self, now_ms: i64) -> bool {
        let days = if self.is_ca { ROTATE_WITHIN_DAYS } else { RENEW_WITHIN_DAYS };
        self.not_after < now_ms / 1_000 + days * 86_400
    }

    /// Returns its end, as RFC 3339 writes it.
    #[must_use]
    pub fn end(&self) -> String {
        let since_1970 = Duration::from_secs(u64::try_from(self.not_after).unwrap_or(0));
        humantime::format_rfc3339_seconds(UNIX_EPOCH + since_1970).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_exact_name_is_a_node() {
        let hosts = ["node-2.a", "*.a", "node-*.a", "node-3.b", "node-4.x.a", "node-5.a.evil"];
        let hosts = hosts.map(|host| format!("{host}{NODE_DOMAIN}")).into();
        assert_eq!(Certificate { hosts, ..Certificate::default() }.nodes_of("a"), [NodeId(2)]);
    }

    #[test]
    fn no_bytes_make_the_reader_panic() {
        waymark_fuzzing::check!()
            .for_each(|bytes: &[u8]| drop(Certificate::read(&[b"\x30\x82", bytes].concat())));
    }
}
