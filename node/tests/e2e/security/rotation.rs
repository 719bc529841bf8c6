//! T5: nodes take new certificates and CAs without a restart, and keep the old ones over bad files.

use std::fs;
use std::time::Duration;

use waymark_node::mutants;

use super::calls::closes_within;
use super::kafka_permissions::metadata;
use super::nodes::{ALL, Nodes, Port};
use crate::cluster::{PATIENCE, eventually};
use crate::raw_clients::kafka_call_on;

/// Runs `waymark cert`, and waits until every node has taken its new files.
async fn hand_out(nodes: &Nodes, words: &str) {
    let reloads =
        || ALL.map(|node| nodes.log(node).matches("the node uses new certificates").count());
    let before = reloads();
    nodes.certificates.run(words);
    let have_all = async || {
        reloads().iter().zip(before).all(|(now, before)| *now > before).then_some(()).ok_or(())
    };
    eventually("every node takes its files", have_all).await;
}

/// Replaces the CA, and returns whether a connection with a certificate of the old one ends.
async fn rotation_ends_old_connections(nodes: &Nodes, patience: Duration) -> bool {
    let mut old = nodes.tls(1, Port::Ssl, Some(&nodes.certificates.admin())).await.unwrap();
    for words in ["rotate", "renew"] {
        hand_out(nodes, words).await;
        assert_eq!(kafka_call_on(&mut old, &metadata(), 12).await.unwrap().topics[0].error_code, 0);
    }
    hand_out(nodes, "rotate --retire").await;
    closes_within(patience, &mut old).await
}

#[tokio::test]
async fn a_retired_ca_ends_its_connections_and_every_listener_shows_the_new_certificate() {
    let (nodes, _) = Nodes::start().await;
    let admin = nodes.certificates.admin();
    assert!(rotation_ends_old_connections(&nodes, PATIENCE).await);
    for port in [Port::Client, Port::Peer, Port::Ssl, Port::SaslSsl] {
        nodes.tls(2, port, Some(&admin)).await.unwrap();
    }
    let page = nodes.scrape(2, Some(&admin)).await.unwrap();
    assert!(
        page.contains("waymark_tls_certificate_expiry_seconds{certificate=\"node\"}"),
        "{page}"
    );

    let bug = mutants::plant("metrics-keeps-certificate");
    nodes.scrape(2, Some(&admin)).await.unwrap_err();
    drop(bug);
    let _bug = mutants::plant("old-ca-stays");
    assert!(!rotation_ends_old_connections(&nodes, Duration::from_secs(2)).await);
}

#[tokio::test]
async fn a_node_keeps_its_certificate_over_files_that_it_cannot_use_and_says_why() {
    let (nodes, admin) = Nodes::start().await;
    let (certificates, own) = (&nodes.certificates, nodes.certificates.path("node-2"));
    let name = certificates.name_of_node("node-2");
    let expired = certificates
        .issue("expired", &[&name], |it| it.not_after = rcgen::date_time_ymd(2020, 1, 1));
    let for_servers = certificates
        .issue("server", &[&name], |it| it.extended_key_usages.drain(..1).for_each(drop));
    let of_node_3 = certificates.path("node-3");
    for (from, files, cause) in [
        (&of_node_3, &["tls.key"][..], "is not the key of"),
        (&of_node_3, &["tls.key", "tls.crt"], "does not name node 2"),
        (&expired, &["tls.key", "tls.crt"], "expired at 2020-01-01"),
        (&for_servers, &["tls.key", "tls.crt"], "lacks a usage"),
    ] {
        for file in files {
            fs::copy(from.join(file), own.join(file)).unwrap();
        }
        eventually("the cluster's health names the cause", async || {
            let notes = admin.health().await.unwrap().notes;
            notes
                .iter()
                .any(|(of, why)| of == "TLS files of node 2" && why.contains(cause))
                .then_some(())
                .ok_or(notes)
        })
        .await;
        let page = nodes.scrape(2, Some(&certificates.admin())).await.unwrap();
        assert!(page.contains("waymark_tls_files_refused 1"));
    }
}

#[tokio::test]
async fn a_connection_ends_when_its_certificate_expires() {
    let (nodes, _) = Nodes::start().await;
    let now = Duration::from_millis(
        waymark_client::Clock::now_ms(&waymark_client::SystemClock).cast_unsigned(),
    );
    let end = rcgen::date_time_ymd(1970, 1, 1) + now + Duration::from_secs(5);
    let brief = nodes.certificates.issue("admin", &[], |it| it.not_after = end);
    let mut stream = nodes.tls(1, Port::Ssl, Some(&brief)).await.unwrap();
    assert!(closes_within(PATIENCE, &mut stream).await);
}
