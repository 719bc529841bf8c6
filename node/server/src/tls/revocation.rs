//! Refuses revoked certificates in a handshake, and cuts their open connections.

use std::collections::BTreeSet;
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use tokio::sync::watch;
use waymark_proto::tls::CertificateId;
use waymark_proto::transport::Io;

use super::certificate::Certificate;
use super::cut_stream::CutStream;

/// The revoked certificates, as far as this node knows them. Clones share the list.
#[derive(Debug, Clone, Default)]
pub(crate) struct RevokedIds(pub(crate) watch::Sender<BTreeSet<CertificateId>>);

impl RevokedIds {
    pub(super) fn contains(&self, id: CertificateId) -> bool {
        self.0.borrow().contains(&id)
    }

    /// Wraps a stream whose other end has presented this certificate.
    pub(super) fn until_revoked<S: Io>(&self, id: CertificateId, stream: S) -> impl Io + use<S> {
        let (ids, mut changes) = (self.clone(), self.0.subscribe());
        let is_revoked = move || ids.contains(id);
        let has_happened = is_revoked.clone();
        let revoked = async move { while !is_revoked() && changes.changed().await.is_ok() {} };
        CutStream::new(stream, revoked, has_happened)
    }
}

/// Refuses a revoked certificate within the handshake, so that its holder gets TLS's alert for it.
#[derive(Debug)]
pub(super) struct UnrevokedVerifier {
    pub(super) verifier: Arc<dyn ClientCertVerifier>,
    pub(super) revoked: RevokedIds,
}

impl ClientCertVerifier for UnrevokedVerifier {
    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.verifier.verify_client_cert(own, chain, now)?;
        if Certificate::read(own).is_some_and(|certificate| self.revoked.contains(certificate.id)) {
            return Err(CertificateError::Revoked.into());
        }
        Ok(verified)
    }

    fn offer_client_auth(&self) -> bool {
        self.verifier.offer_client_auth()
    }

    fn client_auth_mandatory(&self) -> bool {
        self.verifier.client_auth_mandatory()
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.verifier.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls12_signature(message, own, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifier.verify_tls13_signature(message, own, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifier.supported_verify_schemes()
    }
}
