//! Java's members learn that they may not read their topic, and keep no partition from others.

use super::cluster::{PASSWORD, SecuredCluster, SecuredPort};
use crate::kafka_clients::libraries::{ClientProgram, JAVA};
use crate::kafka_clients::rebalances::java_members::{COOPERATIVE, JavaMembers};

const DENIED: &str = "TopicAuthorizationException";

/// Returns the setting with which a member logs in as this user.
fn login(cluster: &SecuredCluster, user: &str) -> String {
    let module = format!("plain.PlainLoginModule required username={user} password=\"{PASSWORD}\"");
    format!("file={}", cluster.file(&cluster.java_sasl("PLAIN", &module)).display())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn a_member_that_may_only_describe_its_topic_is_told_so_until_it_may_read() {
    let Some(java) = ClientProgram::install(JAVA) else { return };
    let cluster = SecuredCluster::start(&[]).await;
    cluster.add_user("orders");
    cluster.add_topic_of("orders", 2);
    cluster.add_user("guest");
    cluster.run("acl allow guest describe --topic orders");
    for group in ["orders", "eager", "cooperative", "newer", "seeking"] {
        cluster.run(&format!("acl allow guest read --group {group}"));
    }
    let guest = login(&cluster, "guest");
    let mut members = JavaMembers::start(&java, &cluster.address(1, SecuredPort::SaslSsl));
    for start in [
        format!("seeking seeking orders seeks {guest}"),
        format!("eager eager orders none {guest}"),
        format!("cooperative cooperative orders none {guest} {COOPERATIVE}"),
        format!("newer newer orders none {guest} group.protocol=consumer"),
        format!("beside orders orders none {guest}"),
        format!("reader orders orders none {}", login(&cluster, "orders")),
    ] {
        members.steps.run(&format!("start {start}")).await;
    }
    for member in ["eager", "cooperative", "newer", "beside"] {
        let notes = members.notes_until(member, DENIED).await;
        let is_real = |note: &String| note.contains("orders-0") || note.contains("orders-1");
        assert!(!notes.iter().any(is_real), "{member}: {notes:?}");
    }
    members.notes_until("reader", "assigned [orders-0, orders-1]").await;
    // It asks for no committed offset, so only its join can be refused.
    members.notes_until("seeking", "KafkaException").await;
    let explained = cluster.run("group explain orders");
    assert!(explained.contains("[unreadable_topic] beside-"), "{explained}");

    cluster.run_with("produce orders", "granted\n");
    cluster.run("acl allow guest read --topic orders");
    for member in ["eager", "cooperative", "seeking"] {
        members.notes_until(member, "read granted").await;
    }
    // A member would join again anyway before its first heartbeat has confirmed its assignment.
    tokio::time::sleep(std::time::Duration::from_secs(2)).await;
    cluster.run("acl remove guest read --topic orders");
    // Its last fetch may be denied too, but that ends when its partitions are taken away.
    members.notes_until("eager", &format!("assigned [orders-{}]", i32::MAX)).await;
    members.notes_until("eager", DENIED).await;
}
