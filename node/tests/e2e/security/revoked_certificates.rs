//! T4: a revoked certificate opens nothing, on any listener or open connection.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::StreamExt as _;
use rustls::client::Resumption;
use tokio::process::Command;
use tokio::time::timeout;
use waymark_client::{CertificateToRevoke, Client, ErrorCode};
use waymark_node::node::Certificate;
use waymark_proto::tls::{client_config, connect, read_certificates, read_key_pair, read_roots};
use waymark_proto::transport::{Dial as _, TcpDial};

use super::calls::{GrpcCall, closes_within, wire};
use super::kafka_permissions::metadata;
use super::nodes::{ALL, Nodes, Port};
use super::rights::named;
use crate::cluster::{PATIENCE, Program, TOPIC, eventually};
use crate::raw_clients::kafka_call_on;

/// Runs a command with the certificate in a folder, and returns its output or its error.
pub(super) async fn run(nodes: &Nodes, holder: &Path, words: &str) -> Result<String, String> {
    run_with_notes(nodes, holder, words).await.map(|(output, _)| output)
}

/// Like [`run`], but also returns what a successful command has written to stderr.
async fn run_with_notes(
    nodes: &Nodes,
    holder: &Path,
    words: &str,
) -> Result<(String, String), String> {
    let mut command = Command::new(Program::Current.path());
    let addresses = ALL.map(|node| nodes.address(node, Port::Client)).join(",");
    command.args(words.split(' ')).args(["--bootstrap", &addresses, "-Xsecurity.protocol=SSL"]);
    for (key, file) in [("ca", "ca.crt"), ("certificate", "tls.crt"), ("key", "tls.key")] {
        command.arg(format!("-Xssl.{key}.location={}", holder.join(file).display()));
    }
    let ran = command.current_dir(nodes.certificates.path("")).output().await.unwrap();
    let [output, error] = [ran.stdout, ran.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    if ran.status.success() { Ok((output, error)) } else { Err(error) }
}

fn id_of(holder: &Path) -> String {
    let chain = read_certificates(&holder.join("tls.crt")).unwrap();
    Certificate::read(&chain[0]).unwrap().id.to_string()
}

/// Issues a further certificate of the super user.
fn second_admin(nodes: &Nodes) -> PathBuf {
    nodes.certificates.issue("admin", &[], |_| {})
}

/// Returns the refusal of a call, or nothing.
async fn refusal(nodes: &Nodes, node: usize, port: Port, holder: &Path) -> String {
    let call = GrpcCall::new("TopicService/ListTopics", &());
    let called = call.begin(nodes.channel(node, port, nodes.certificates.holding(holder))).await;
    called.err().map(|status| format!("{status:?}")).unwrap_or_default()
}

/// Splits the first value of DER off, and returns its contents and the rest.
fn split_value(der: &[u8]) -> (&[u8], &[u8]) {
    let (start, length) = match der[1] {
        0x81 => (3, usize::from(der[2])),
        0x82 => (4, usize::from(u16::from_be_bytes([der[2], der[3]]))),
        short => (2, usize::from(short)),
    };
    der[start..].split_at(length)
}

/// Copies a holder's folder, with the other valid form of its certificate's signature: ECDSA
/// accepts `n - s` wherever it accepts `s`.
fn with_other_signature(holder: &Path) -> PathBuf {
    /// The order of the CA's curve, P-384.
    const ORDER: [u128; 3] = [
        u128::MAX,
        0xffff_ffff_ffff_ffff_c763_4d81_f437_2ddf,
        0x581a_0db2_48b0_a77a_ecec_196a_ccc5_2973,
    ];
    let der = read_certificates(&holder.join("tls.crt")).unwrap().swap_remove(0);
    let (body, _) = split_value(&der);
    let bits = split_value(split_value(body).1).1;
    let (pair, _) = split_value(&split_value(bits).0[1..]);
    let (_, second) = split_value(pair);
    let padded = [&[0; 48], split_value(second).0].concat();
    let (mut other, mut borrows) = (Vec::new(), false);
    for (order, part) in ORDER.into_iter().rev().zip(padded.rchunks(16)) {
        let part = u128::from_be_bytes(part.try_into().unwrap());
        let (difference, is_below) = order.overflowing_sub(part + u128::from(borrows));
        (other, borrows) = ([&difference.to_be_bytes()[..], &other].concat(), is_below);
    }
    other.insert(0, 0);
    while other[0] == 0 && other[1] < 0x80 {
        other.remove(0);
    }
    let short =
        |tag, contents: &[u8]| [&[tag, contents.len().try_into().unwrap()], contents].concat();
    let pair = short(0x30, &[&pair[..pair.len() - second.len()], &short(2, &other)].concat());
    let body = [&body[..body.len() - bits.len()], &short(3, &[&[0], &pair[..]].concat())].concat();
    let der =
        [&[0x30, 0x82], &u16::try_from(body.len()).unwrap().to_be_bytes(), &body[..]].concat();
    let copy = holder.with_extension("altered");
    fs::create_dir(&copy).unwrap();
    fs::copy(holder.join("tls.key"), copy.join("tls.key")).unwrap();
    let text = STANDARD.encode(der);
    let pem = format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n");
    fs::write(copy.join("tls.crt"), pem).unwrap();
    copy
}

#[tokio::test]
async fn a_revoked_administrator_loses_every_listener_and_connection_until_that_is_taken_back() {
    let (nodes, _) = Nodes::start().await;
    let (admin, lost) = (nodes.certificates.admin(), second_admin(&nodes));
    let altered = with_other_signature(&lost);
    assert_eq!(refusal(&nodes, 1, Port::Client, &altered).await, "");
    let key = read_key_pair(&lost.join("tls.crt"), &lost.join("tls.key")).unwrap();
    let mut resuming =
        client_config(read_roots(&lost.join("ca.crt")).unwrap(), Some(Arc::new(key)));
    (resuming.resumption, resuming.alpn_protocols) = (Resumption::default(), Vec::new());
    let resuming = Arc::new(resuming);
    let kafka_connection = async || {
        let plain = TcpDial.connect(&nodes.address(1, Port::Ssl)).await?;
        let secured = connect(Arc::clone(&resuming), "localhost", plain).await?;
        let mut stream = waymark_proto::transport::BoxedIo::new(secured, None);
        kafka_call_on(&mut stream, &metadata(), 12).await.map(|_| stream)
    };
    let mut kafka = kafka_connection().await.unwrap();
    let mut registry = nodes.tls(3, Port::Registry, Some(&lost)).await.unwrap();
    let tail = wire!(TailRequest, topic: named(TOPIC), partition: Some(0), offset: Some(0));
    let tail = GrpcCall::new("RecordService/Tail", &tail).begin(nodes.channel_of(2, &lost)).await;
    nodes.logs(&format!("for the first time id={}", id_of(&lost))).await;

    run(&nodes, &admin, &format!("cert revoke {}", id_of(&lost))).await.unwrap();
    assert!(
        closes_within(PATIENCE, &mut kafka).await && closes_within(PATIENCE, &mut registry).await
    );
    timeout(PATIENCE, tail.unwrap().count()).await.unwrap();
    kafka_connection().await.unwrap_err();
    assert!(nodes.scrape(2, Some(&lost)).await.is_err());
    for (node, holder) in ALL.into_iter().zip([&lost, &altered, &lost]) {
        let refusal = refusal(&nodes, node, Port::Client, holder).await;
        assert!(refusal.contains("is revoked"), "{refusal}");
    }
    let security = nodes.certificates.holding(&lost);
    let error = Client::connect(nodes.client_config(security)).await.unwrap_err();
    assert!(error.is(ErrorCode::Unauthenticated) && error.to_string().contains("cert unrevoke"));
    assert!(run(&nodes, &admin, "cert revoked").await.unwrap().contains(&id_of(&lost)));

    run(&nodes, &admin, "cert unrevoke others/admin").await.unwrap();
    let mut kafka =
        eventually("the certificate is valid again", async || kafka_connection().await).await;
    run(&nodes, &admin, "cert revoke others/admin/tls.crt").await.unwrap();
    assert!(closes_within(PATIENCE, &mut kafka).await);
}

#[tokio::test]
async fn slips_are_refused_and_force_revokes_the_callers_own_certificate() {
    let (nodes, _) = Nodes::start().await;
    let admin = nodes.certificates.admin();
    for (words, cause) in [
        ("revoke user-admin", "your own certificate"),
        ("revoke node-1", "the running node 1,"),
        ("revoke node-2", "the running node 2,"),
        ("revoke node-3", "the running node 3,"),
        ("revoke ca.crt", "this is a CA"),
        ("revoke 12:34", "32 hexadecimal digits"),
        ("unrevoke node-1", "is not revoked"),
    ] {
        let error = run(&nodes, &admin, &format!("cert {words}")).await.unwrap_err();
        assert!(error.contains(cause), "{words}: {error}");
    }
    let id = id_of(&admin);
    run(&nodes, &admin, "cert revoke user-admin --force").await.unwrap();
    assert!(run(&nodes, &admin, "cert revoked").await.unwrap_err().contains("is revoked"));
    nodes.certificates.run("user admin");
    assert!(run(&nodes, &admin, "cert revoked").await.unwrap().contains(&id));
    let issued = fs::read_to_string(nodes.certificates.path("issued.log")).unwrap();
    assert!(issued.contains(&id) && issued.contains(&id_of(&admin)), "{issued}");
}

#[tokio::test]
async fn a_node_whose_certificate_is_revoked_returns_with_a_new_one() {
    let (nodes, _) = Nodes::start().await;
    let (admin, node) = (nodes.certificates.admin(), nodes.certificates.path("node-3"));
    let config = waymark_client::ClientConfig::new([nodes.address(1, Port::Client)]);
    let client =
        Client::connect(config.security(nodes.certificates.holding(&admin))).await.unwrap();
    let mut peer = nodes.tls(1, Port::Peer, Some(&node)).await.unwrap();
    let mut certificate = CertificateToRevoke::new(id_of(&node));
    certificate.force = true;
    client.admin().revoke_certificate(certificate).await.unwrap();
    while timeout(PATIENCE, tokio::io::AsyncReadExt::read_u8(&mut peer)).await.unwrap().is_ok() {}
    assert!(refusal(&nodes, 1, Port::Peer, &node).await.contains("is revoked"));
    nodes.logs("the node's certificate is revoked").await;

    nodes.certificates.run("node 3");
    let any =
        async || client.admin().revoke_certificate(CertificateToRevoke::new("0".repeat(32))).await;
    eventually("all nodes confirm a change", async || {
        let unconfirmed = any().await.map_err(|error| error.to_string())?.unconfirmed_nodes;
        unconfirmed.is_empty().then_some(()).ok_or(format!("{unconfirmed:?}"))
    })
    .await;
}

#[tokio::test]
async fn a_node_that_has_missed_a_revocation_does_not_serve_the_super_user() {
    let (mut nodes, admin) = Nodes::start().await;
    let lost = second_admin(&nodes);
    nodes.stop(3).await;
    let changed = admin.revoke_certificate(CertificateToRevoke::new(id_of(&lost))).await.unwrap();
    assert_eq!(changed.unconfirmed_nodes, [3]);
    nodes.stop(1).await;
    nodes.stop(2).await;
    nodes.boot(3);
    let is_served = async |nodes: &Nodes| {
        let mut stream = nodes.tls(3, Port::Ssl, Some(&lost)).await?;
        kafka_call_on(&mut stream, &metadata(), 12).await.map(drop)
    };
    eventually("the node waits for the newest catalog", async || {
        let refusal = refusal(&nodes, 3, Port::Client, &lost).await;
        assert_ne!(refusal, "");
        refusal.contains("has not loaded the latest").then_some(()).ok_or(refusal)
    })
    .await;
    is_served(&nodes).await.unwrap_err();
    let health = GrpcCall::new("ClusterService/GetServerInfo", &());
    health.begin(nodes.channel_of(3, &nodes.certificates.admin())).await.unwrap();

    ALL[..2].iter().for_each(|node| nodes.boot(*node));
    for node in ALL {
        eventually("the node refuses the certificate", async || {
            let refusal = refusal(&nodes, node, Port::Client, &lost).await;
            assert_ne!(refusal, "");
            refusal.contains("is revoked").then_some(()).ok_or(refusal)
        })
        .await;
    }
    admin.describe_topic(TOPIC).await.unwrap();
}

#[tokio::test]
async fn revoking_a_renewed_directory_names_the_certificate_that_it_replaced() {
    let (nodes, _) = Nodes::start().await;
    nodes.certificates.run("user intern");
    let handed_out = id_of(&nodes.certificates.path("user-intern"));
    nodes.certificates.run("user intern");
    let admin = nodes.certificates.admin();
    let (_, notes) = run_with_notes(&nodes, &admin, "cert revoke user-intern").await.unwrap();
    assert_eq!(notes.matches("waymark cert revoke ").count(), 1, "{notes}");
    assert!(notes.contains(&handed_out), "{notes}");
}
