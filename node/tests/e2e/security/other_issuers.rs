//! Certificates and tokens as other programs issue them, at a node's process.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;

use kafka_protocol::messages::ApiVersionsRequest;
use serde_json::json;
use waymark_client::{Client, ClientConfig, ErrorCode};
use waymark_proto::tls::{client_config, connect, read_certificates, read_key_pair, read_roots};
use waymark_proto::transport::{BoxedIo, Dial as _, TcpDial};

use super::certificates::Certificates;
use super::signing_key::{ISSUER, SigningKey};
use crate::cluster::{Cluster, PATIENCE, Program, eventually};
use crate::raw_clients::kafka_call_on;

/// Certificates that OpenSSL has made, without their keys: a node refuses them before it needs one.
const OF_OPENSSL: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/certificates");

fn secured_node(certificates: &Certificates) -> Cluster {
    let settings = "[auth]\nmode = 'enforce'\nsuper_users = ['User:admin']\n";
    let mut cluster = Cluster::of_size(1, Program::Current, settings).for_kafka();
    cluster.set(1, "WAYMARK_TLS_DIR", certificates.path("node-1").display().to_string());
    cluster.set(1, "WAYMARK_LISTEN_KAFKA_PROTOCOL", "SASL_SSL");
    cluster
}

async fn logs(cluster: &Cluster, words: &str) {
    let has_logged = async || cluster.log(1).contains(words).then_some(()).ok_or(words);
    eventually("the node logs the words", has_logged).await;
}

/// Connects with the certificate in a file, whatever its form.
async fn present(
    ours: &Certificates,
    file: &str,
    address: &str,
    is_grpc: bool,
) -> io::Result<BoxedIo> {
    let admin = ours.admin();
    let mut identity = read_key_pair(&admin.join("tls.crt"), &admin.join("tls.key")).unwrap();
    identity.cert = read_certificates(Path::new(file)).unwrap();
    let roots = read_roots(&ours.path("ca.crt")).unwrap();
    let mut config = client_config(roots, Some(Arc::new(identity)));
    config.alpn_protocols.retain(|_| is_grpc);
    let stream = TcpDial.connect(address).await?;
    Ok(BoxedIo::new(connect(Arc::new(config), "localhost", stream).await?, None))
}

#[tokio::test]
async fn an_unusable_certificate_gets_cause_and_cure_and_a_listener_with_sasl_asks_for_none() {
    let ours = Certificates::new();
    let mut cluster = secured_node(&ours);
    cluster.set(1, "WAYMARK_TLS_CLIENT_CA_FILE", format!("{OF_OPENSSL}/p521-ca.crt"));
    let cluster = cluster.begin().await;
    for (name, at_node, at_client) in [
        ("version-1", "has X.509 version 1, and needs version 3", "or has X.509 version 1"),
        ("self-signed", "is marked as a CA, as `openssl req -x509`", "is marked as a CA"),
        ("of-p521-ca", "uses an unsupported algorithm, such as P-521", "unsupported algorithm"),
    ] {
        let file = format!("{OF_OPENSSL}/{name}.crt");
        let error = present(&ours, &file, &cluster.address(1), true).await.unwrap_err();
        assert!(error.to_string().contains(at_client), "{name}: {error}");
        logs(&cluster, at_node).await;
        let mut kafka = present(&ours, &file, &cluster.kafka_address(1), false).await.unwrap();
        kafka_call_on(&mut kafka, &ApiVersionsRequest::default(), 0).await.unwrap();
    }
    assert!(!cluster.log(1).contains("Other"), "{}", cluster.log(1));

    for (name, cause) in [("version-1", "version 1"), ("p521-ca", "P-521")] {
        let problem = cluster.fail(&format!("cert show {OF_OPENSSL}/{name}.crt"));
        assert!(problem.contains(cause), "{problem}");
    }
    let of_ca = ours.issue("ca", &[], |parameters| {
        parameters.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    });
    assert!(cluster.fail(&format!("cert show {}", of_ca.display())).contains("marked as a CA"));
}

#[tokio::test]
async fn a_token_with_a_new_key_waits_through_a_failed_read_of_the_keys_from_their_file() {
    let ours = Certificates::new();
    let (old, new) = (SigningKey::generate(), SigningKey::generate());
    let keys = ours.path("the keys.json");
    fs::write(&keys, old.key_set()).unwrap();
    let mut cluster = secured_node(&ours);
    cluster.set(1, "WAYMARK_AUTH_OIDC_ISSUER", ISSUER);
    cluster.set(1, "WAYMARK_AUTH_OIDC_AUDIENCE", "waymark");
    cluster.set(1, "WAYMARK_AUTH_OIDC_AUDIENCE_CLAIM", "azp");
    let url = format!("file://{}", keys.display()).replace(' ', "%20");
    cluster.set(1, "WAYMARK_AUTH_OIDC_JWKS_URL", url);
    let cluster = cluster.begin().await;
    let of_admin = |audience_claim: &str| json!({ "sub": "admin", audience_claim: "waymark" });
    let log_in = async |name: &str, token: String| {
        fs::write(ours.path(name), token).unwrap();
        let security = ours.anonymous().token_file(ours.path(name));
        let mut config = ClientConfig::new(cluster.addresses()).security(security);
        config.api_timeout = PATIENCE;
        Client::connect(config).await?.admin().list_users().await
    };
    log_in("old", old.token(of_admin("azp"))).await.unwrap();
    let refusal = log_in("without", old.token(of_admin("aud"))).await.unwrap_err().to_string();
    assert!(
        refusal.contains("no claim azp") && refusal.contains("oidc_audience_claim"),
        "{refusal}"
    );

    fs::remove_file(&keys).unwrap();
    let config = ClientConfig::new(cluster.addresses()).security(ours.holding(&ours.admin()));
    let admin = Client::connect(config).await.unwrap().admin();
    let has_note =
        async || format!("{:?}", admin.health().await.unwrap().notes).contains("oidc_jwks_url");
    let publish = async {
        logs(&cluster, "cannot fetch the keys").await;
        assert!(has_note().await);
        fs::write(&keys, r#"{"issuer":"a discovery document"}"#).unwrap();
        logs(&cluster, "not a JSON Web Key Set").await;
        assert!(has_note().await);
        log_in("old", old.token(of_admin("azp"))).await.unwrap();
        fs::write(&keys, new.key_set()).unwrap();
    };
    tokio::join!(log_in("new", new.token(of_admin("azp"))), publish).0.unwrap();
    assert!(!has_note().await);
    let refusal = log_in("old", old.token(of_admin("azp"))).await.unwrap_err();
    assert!(refusal.is(ErrorCode::Unauthenticated), "{refusal}");
}
