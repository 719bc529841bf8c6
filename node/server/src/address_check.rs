//! Asks who answers at the address that this node gives to clients, as a client would. Sends no
//! credential, and believes an answer only as far as leaderships and health go.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, RootCertStore, SignatureScheme};
use tokio::time::{sleep, timeout};
use waymark_node_config::{Config, TlsUse};
use waymark_node_consensus::env::Env;
use waymark_node_consensus::{Consensus, Note};
use waymark_proto::ids::ClusterId;
use waymark_proto::printable::printable;
use waymark_proto::tls::{client_config, connect, provider};
use waymark_proto::transport::{BoxedIo, Connecting, Dial, MAX_MESSAGE, Purpose, channel};
use waymark_proto::v1::cluster_service_client::ClusterServiceClient;
use waymark_proto::v1::{GetServerInfoRequest, GetServerInfoResponse};

const ANSWER_TIME: Duration = Duration::from_secs(3);
/// A finding counts after so many attempts in a row: a name may point to its old machine at first.
const ATTEMPTS: u32 = 3;
const ATTEMPT_PAUSE: Duration = Duration::from_secs(1);

/// Who answers at the address.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Answerer {
    ThisNode,
    /// Names the node.
    OtherNode(String),
    /// Has the reason. Clients may still get through, from beyond a NAT or a firewall.
    Nobody(String),
}

/// The check of one node's address.
#[derive(Debug)]
pub(super) struct AddressCheck {
    node: u32,
    address: String,
    interval: Duration,
    dial: Arc<dyn Dial>,
}

impl AddressCheck {
    /// Returns the check, unless it is off or the node listens at exactly that address. The
    /// dialler of `env` must not have the TLS of peers yet.
    pub(super) fn of(config: &Config, env: &Env) -> Option<Self> {
        let (address, interval) = (config.advertised()?.client, config.advertise.check_interval);
        let plain = Arc::clone(&env.dial);
        let dial: Arc<dyn Dial> = match config.tls.in_effect(config.tls.client) {
            TlsUse::Off => plain,
            _ => Arc::new(UnverifiedTls(plain)),
        };
        let is_needed = !interval.is_zero() && address != config.listen.client;
        is_needed.then_some(Self { node: config.node.id, address, interval, dial })
    }

    /// Repeats the check, and reports its findings, for as long as the future is polled.
    pub(super) async fn run(self, consensus: Consensus) {
        let mut known = consensus.cluster_id();
        let cluster = known.wait_for(Option::is_some).await.ok().and_then(|cluster| *cluster);
        let Some(cluster) = cluster else { return };
        let (mut failures, mut reported) = (0, Answerer::ThisNode);
        loop {
            let answerer = self.answerer(cluster).await;
            failures = if answerer == Answerer::ThisNode { 0 } else { ATTEMPTS.min(failures + 1) };
            if (1..ATTEMPTS).contains(&failures) {
                sleep(ATTEMPT_PAUSE).await;
                continue;
            }
            if answerer != reported {
                self.report(&consensus, &answerer);
                reported = answerer;
            }
            sleep(self.interval).await;
        }
    }

    async fn answerer(&self, cluster: ClusterId) -> Answerer {
        let info = match timeout(ANSWER_TIME, self.server_info()).await {
            Ok(Ok(info)) => info,
            Ok(Err(reason)) => return Answerer::Nobody(printable(reason)),
            Err(_) => return Answerer::Nobody(format!("no answer within {ANSWER_TIME:?}")),
        };
        let node = info.node_id;
        match ClusterId::from_slice(&info.cluster_id) {
            Ok(other) if other != cluster => {
                Answerer::OtherNode(format!("node {node} of cluster {other}"))
            }
            Ok(_) if u32::try_from(node) == Ok(self.node) => Answerer::ThisNode,
            Ok(_) => Answerer::OtherNode(format!("node {node}")),
            Err(_) => Answerer::OtherNode(format!("a node {node} without a cluster")),
        }
    }

    /// Opens a new connection each time, because the address may lead elsewhere by now.
    async fn server_info(&self) -> Result<GetServerInfoResponse, String> {
        let channel = channel(Arc::clone(&self.dial), &self.address, Purpose::Client);
        let channel = channel.map_err(|error| error.to_string())?;
        let mut client = ClusterServiceClient::new(channel).max_decoding_message_size(MAX_MESSAGE);
        match client.get_server_info(GetServerInfoRequest::default()).await {
            Ok(answer) => Ok(answer.into_inner()),
            Err(status) if status.message().is_empty() => Err(status.code().to_string()),
            Err(status) => Err(status.message().to_owned()),
        }
    }

    fn report(&self, consensus: &Consensus, answerer: &Answerer) {
        const CURE: &str = "advertise.client, or the node's entry in cluster.nodes, and restart it";
        let Self { node, address, .. } = self;
        let note = |message| Note { subject: format!("client address of node {node}"), message };
        let (mut problem, mut notes) = (None, Vec::new());
        match answerer {
            Answerer::ThisNode => tracing::info!(address, "this node answers at its address again"),
            Answerer::OtherNode(other) => {
                tracing::warn!(address, other, "another node answers at this node's address");
                problem = Some(note(format!(
                    "{other} answers at {address}, so node {node} leads only what no other replica can lead. Correct {CURE}"
                )));
            }
            Answerer::Nobody(reason) => notes.push(note(format!(
                "the node finds no node at {address} ({reason}). If clients find none either, correct {CURE}"
            ))),
        }
        consensus.set_misaddressed(problem);
        consensus.set_notes("client address", notes);
    }
}

/// Dials with TLS, and takes any certificate: a node need not know the CA of its certificate for
/// clients, and the node that answers may be of another cluster.
#[derive(Debug)]
struct UnverifiedTls(Arc<dyn Dial>);

impl Dial for UnverifiedTls {
    fn connect(&self, address: &str) -> Connecting {
        let mut config = client_config(RootCertStore::empty(), None);
        let verifier = AnyCertificate(provider().signature_verification_algorithms);
        config.dangerous().set_certificate_verifier(Arc::new(verifier));
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).to_owned();
        let plain = self.0.connect(address);
        let secured = async move {
            let stream = connect(Arc::new(config), &host, plain.await?).await?;
            io::Result::Ok(BoxedIo::new(stream, None))
        };
        secured.boxed()
    }
}

#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
