//! T4: a revocation applies on open connections, to the members of groups, and after a restart.

use std::time::Duration;

use futures::StreamExt as _;
use tokio::time::{sleep, timeout};
use waymark_client::{
    Client, ConsumerConfig, ErrorCode, MembersToRemove, NewTopic, OffsetReset, ProducerConfig,
    ProducerRecord, Secret,
};
use waymark_node::mutants;

use super::calls::{GrpcCall, closes_within, wire};
use super::kafka_permissions::metadata;
use super::nodes::{ALL, Nodes, Port};
use super::rights::{GROUP, Users, acl, named};
use crate::cluster::{PATIENCE, TOPIC, eventually};
use crate::raw_clients::kafka_call_on;

/// The time for which a test watches that something does not happen.
const A_WHILE: Duration = Duration::from_secs(2);

#[tokio::test]
async fn a_new_password_ends_the_streams_and_connections_of_the_old_one() {
    let (nodes, admin) = Nodes::start().await;
    admin.add_acls([acl("ann", "read topic", false)]).await.unwrap();
    let ended_within = async |patience| {
        let password = Secret::generate();
        admin.add_user("ann", &password).await.unwrap();
        let (mut kafka, _) = nodes.plain(1, "ann", password.expose()).await;
        let config = nodes.client_config(nodes.certificates.anonymous().password("ann", password));
        let tail = wire!(TailRequest, topic: named(TOPIC), partition: Some(0), offset: Some(0));
        let tail = GrpcCall::new("RecordService/Tail", &tail)
            .header("authorization", config.dial.authorization().unwrap().expose());
        let tail = tail
            .begin(nodes.channel(2, Port::Client, nodes.certificates.anonymous()))
            .await
            .unwrap();
        admin.remove_user("ann").await.unwrap();
        (timeout(patience, tail.count()).await.is_ok(), closes_within(patience, &mut kafka).await)
    };
    assert_eq!(ended_within(PATIENCE).await, (true, true));
    let _bug = mutants::plant("stream-keeps-rights");
    assert_eq!(ended_within(A_WHILE).await, (false, false));
}

#[tokio::test]
async fn a_call_that_was_opened_before_a_revocation_does_nothing_after_it() {
    let ((nodes, admin), password) = (Nodes::start().await, Secret::generate());
    admin.add_user("eve", &password).await.unwrap();
    admin.add_acls([acl("eve", "delete topic", false)]).await.unwrap();
    let config = nodes.client_config(nodes.certificates.anonymous().password("eve", password));
    let delete = GrpcCall::new(
        "TopicService/DeleteTopics",
        &wire!(DeleteTopicsRequest, topics: Vec::from_iter(named(TOPIC))),
    );
    let delete = delete.header("authorization", config.dial.authorization().unwrap().expose());
    let remover = admin.clone();
    let revoked = tokio::spawn(async move {
        sleep(A_WHILE).await;
        remover.remove_user("eve").await.unwrap();
    });
    let channel = nodes.channel(1, Port::Client, nodes.certificates.anonymous());
    delete.begin_when(channel, async { revoked.await.unwrap() }).await.unwrap_err();
    admin.describe_topic(TOPIC).await.unwrap();
}

#[tokio::test]
async fn a_running_producer_and_consumer_are_told_of_a_revoked_right_or_password() {
    let ((nodes, admin), password) = (Nodes::start().await, Secret::generate());
    let rights = ["read topic", "write topic", "read group"].map(|it| acl("ann", it, false));
    admin.add_user("ann", &password).await.unwrap();
    for expected in [ErrorCode::PermissionDenied, ErrorCode::Unauthenticated] {
        admin.add_acls(rights.clone()).await.unwrap();
        let security = nodes.certificates.anonymous().password("ann", password.clone());
        let client = Client::connect(nodes.client_config(security)).await.unwrap();
        let producer = client.producer(ProducerConfig::default()).await.unwrap();
        let send = async || producer.send(ProducerRecord::new(TOPIC).value("one")).await?.await;
        let config =
            ConsumerConfig::default().group_id(GROUP).auto_offset_reset(OffsetReset::Earliest);
        let consumer = client.consumer(config).unwrap();
        consumer.subscribe([TOPIC]).await.unwrap();
        send().await.unwrap();
        while consumer.poll(A_WHILE).await.unwrap().is_empty() {}

        match expected {
            ErrorCode::PermissionDenied => admin.remove_acls(rights.clone()).await.unwrap(),
            _ => admin.remove_user("ann").await.unwrap(),
        };
        let refusal = timeout(PATIENCE, send()).await.unwrap().unwrap_err();
        assert!(refusal.is(expected), "{refusal}");
        let refusal =
            eventually("the consumer fails", async || consumer.poll(A_WHILE).await.err().ok_or(()))
                .await;
        assert!(refusal.is(expected), "{refusal}");
        drop(consumer.close(Duration::ZERO).await);
        let all = MembersToRemove { all: true, ..MembersToRemove::default() };
        admin.remove_group_members(GROUP, all).await.unwrap();
    }
}

#[tokio::test]
async fn a_pattern_matches_only_the_topics_that_the_member_may_read() {
    let (nodes, admin) = Nodes::start().await;
    admin.create_topic(NewTopic::new("offers").partitions(1)).await.unwrap();
    let rights = [
        acl("ann", "read topic", false),
        acl("ann", "describe topic", true),
        acl("ann", "read group", true),
    ];
    admin.add_acls(rights.clone()).await.unwrap();
    let client = nodes.client_of(&nodes.certificates.user("ann")).await;
    let assigned = async |group: &str, wanted: &[&str]| {
        eventually("the member has these topics", async || {
            let members = admin.describe_group(group).await.map_err(|it| it.to_string())?.members;
            let mut topics: Vec<String> = members
                .iter()
                .flat_map(|it| &it.assigned)
                .map(|it| it.at.topic.to_string())
                .collect();
            topics.sort();
            (topics == wanted).then_some(()).ok_or(format!("{topics:?}"))
        })
        .await;
    };
    let member = async |group: &str| {
        let consumer = client.consumer(ConsumerConfig::default().group_id(group)).unwrap();
        consumer.subscribe_pattern("o.*").await.unwrap();
        loop {
            drop(consumer.poll(Duration::from_millis(100)).await);
            tokio::task::yield_now().await;
        }
    };
    let follows_acls = async {
        assigned("first", &[TOPIC]).await;
        admin.remove_acls([rights[0].clone()]).await.unwrap();
        assigned("first", &[]).await;
    };
    tokio::select! { () = member("first") => {}, () = follows_acls => {} }
}

#[tokio::test]
async fn a_node_that_was_down_names_itself_unconfirmed_and_revives_no_right() {
    let (mut nodes, admin) = Nodes::start().await;
    let user = Users::new(&nodes, &admin).await.with_only("describe topic").await;
    nodes.stop(3).await;
    let changed =
        admin.remove_acls([acl("only describe topic", "describe topic", false)]).await.unwrap();
    assert_eq!(changed.unconfirmed_nodes, [3]);
    nodes.stop(1).await;
    nodes.stop(2).await;
    let describe = async |nodes: &Nodes| {
        let mut stream =
            eventually("the node listens", async || nodes.tls(3, Port::Ssl, Some(&user)).await)
                .await;
        let answer = kafka_call_on(&mut stream, &metadata(), 12).await.ok();
        answer.map(|answer| (answer.topics[0].error_code, answer.topics[0].partitions.len()))
    };
    let bug = mutants::plant("restart-revives-acl");
    nodes.boot(3);
    eventually("the right is back", async || {
        describe(&nodes).await.filter(|it| it.1 == 1).ok_or(())
    })
    .await;
    nodes.stop(3).await;
    drop(bug);

    nodes.boot(3);
    // A denial would be final for Kafka's clients, and the node does not know yet.
    assert!(describe(&nodes).await.is_none_or(|(code, partitions)| code != 29 && partitions == 0));
    ALL[..2].iter().for_each(|node| nodes.boot(*node));
    eventually("the node denies", async || {
        describe(&nodes).await.filter(|it| *it == (29, 0)).ok_or(())
    })
    .await;
}
