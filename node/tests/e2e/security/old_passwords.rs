//! A password that `--keep-old` has kept serves both protocols on every node, until its time ends.

use std::time::Duration;

use futures::StreamExt as _;
use serde_json::Value;
use tokio::time::timeout;
use waymark_client::{Client, ErrorCode, Secret};

use super::calls::{GrpcCall, closes_within, wire};
use super::kafka_permissions::metadata;
use super::nodes::{ALL, Nodes, Port};
use super::revoked_certificates::run;
use super::rights::{acl, named};
use crate::cluster::{PATIENCE, TOPIC, eventually};
use crate::raw_clients::kafka_call_on;

async fn client(nodes: &Nodes, password: &Secret) -> waymark_client::Result<Client> {
    let security = nodes.certificates.anonymous().password("ann", password.clone());
    Client::connect(nodes.client_config(security)).await
}

/// Runs a command as the administrator. It must succeed.
async fn json(nodes: &Nodes, words: &str) -> Value {
    let ran = run(nodes, &nodes.certificates.admin(), &format!("{words} --output json")).await;
    serde_json::from_str(&ran.unwrap()).unwrap()
}

#[tokio::test]
async fn an_old_password_keeps_its_connections_through_a_restart_until_it_is_ended() {
    let ((mut nodes, admin), old) = (Nodes::start().await, Secret::generate());
    admin.add_user("ann", &old).await.unwrap();
    admin.add_acls([acl("ann", "read topic", false)]).await.unwrap();
    let ((mut kafka, _), before) =
        (nodes.plain(1, "ann", old.expose()).await, client(&nodes, &old).await);

    let rotated = json(&nodes, "user password ann --keep-old 1h").await;
    let new = Secret::from(rotated["password"].as_str().unwrap());
    let listed = json(&nodes, "user list").await;
    assert_eq!(
        listed["users"][0]["old_passwords_until_ms"][0],
        rotated["old_until_ms"].as_i64().unwrap()
    );
    nodes.stop(3).await;
    nodes.boot(3);
    eventually("the node listens", async || nodes.tls(3, Port::SaslSsl, None).await).await;
    nodes.ready().await;
    let list = GrpcCall::new("AccessService/ListUsers", &());
    eventually("the node has caught up", async || {
        list.begin(nodes.channel_of(3, &nodes.certificates.admin())).await.map(drop)
    })
    .await;
    for password in [&old, &new] {
        client(&nodes, password).await.unwrap().admin().describe_topic(TOPIC).await.unwrap();
        for node in [1, 2] {
            assert_eq!(nodes.plain(node, "ann", password.expose()).await.1.error_code, 0);
        }
    }
    let security = nodes.certificates.anonymous().password("ann", old.clone());
    let header = nodes.client_config(security).dial.authorization().unwrap();
    let topics =
        GrpcCall::new("TopicService/ListTopics", &()).header("authorization", header.expose());
    eventually("the restarted node takes the old password", async || {
        topics.begin(nodes.channel(3, Port::Client, nodes.certificates.anonymous())).await.map(drop)
    })
    .await;
    kafka_call_on(&mut kafka, &metadata(), 12).await.unwrap();
    nodes.logs("an old password is still in use").await;
    let refusal = before.unwrap().admin().set_password("ann", &old).await.unwrap_err();
    assert!(refusal.is(ErrorCode::PermissionDenied), "{refusal}");

    json(&nodes, "user password ann --end-old").await;
    assert!(closes_within(PATIENCE, &mut kafka).await);
    assert_ne!(nodes.plain(1, "ann", old.expose()).await.1.error_code, 0);
    client(&nodes, &new).await.unwrap().admin().describe_topic(TOPIC).await.unwrap();
}

#[tokio::test]
async fn the_streams_and_connections_of_an_old_password_end_with_its_time() {
    let ((nodes, admin), old) = (Nodes::start().await, Secret::generate());
    admin.add_user("ann", &old).await.unwrap();
    admin.add_acls([acl("ann", "read topic", false)]).await.unwrap();
    let (mut kafka, _) = nodes.plain(1, "ann", old.expose()).await;
    let config = nodes.client_config(nodes.certificates.anonymous().password("ann", old.clone()));
    let tail = wire!(TailRequest, topic: named(TOPIC), partition: Some(0), offset: Some(0));
    let tail = GrpcCall::new("RecordService/Tail", &tail)
        .header("authorization", config.dial.authorization().unwrap().expose());
    let tail = tail.begin(nodes.channel(2, Port::Client, nodes.certificates.anonymous())).await;

    admin.rotate_password("ann", &Secret::generate(), Duration::from_secs(2)).await.unwrap();
    timeout(PATIENCE, tail.unwrap().count()).await.unwrap();
    assert!(closes_within(PATIENCE, &mut kafka).await);
    for node in ALL {
        let code = async || nodes.plain(node, "ann", old.expose()).await.1.error_code;
        eventually("the node refuses it", async || (code().await != 0).then_some(()).ok_or(node))
            .await;
    }
}
