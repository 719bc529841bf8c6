//! Verifies a seed as whichever node of this cluster its certificate names. All checks are those of
//! rustls: only the expected name comes from the certificate.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, Error, SignatureScheme};

use super::certificate::{Certificate, node_name};
use super::key_set::KeySet;

#[derive(Debug)]
pub(super) struct SeedVerifier(pub(super) Arc<KeySet>);

impl ServerCertVerifier for SeedVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        asked: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let cluster = &self.0.cluster;
        let node = Certificate::read(own).and_then(|it| it.nodes_of(cluster).pop());
        let named = node.and_then(|node| ServerName::try_from(node_name(cluster, node)).ok());
        self.0.of_dialled.verify_server_cert(own, chain, named.as_ref().unwrap_or(asked), ocsp, now)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.of_dialled.verify_tls12_signature(message, own, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.of_dialled.verify_tls13_signature(message, own, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.of_dialled.supported_verify_schemes()
    }
}
