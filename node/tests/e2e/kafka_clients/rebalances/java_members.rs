//! Tests what Java's members learn in their callbacks, where they read, and the trace of refusals.

use std::collections::BTreeMap;

use tempfile::TempDir;
use waymark_client::{Client, NewTopic};

use crate::cluster::{Cluster, TOPIC, described, eventually};
use crate::kafka_clients::libraries::{ClientProgram, JAVA};
use crate::kafka_clients::steps::Steps;

pub(crate) const COOPERATIVE: &str =
    "partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor";

/// Runs `Members.java`, whose first lines describe its steps.
pub(crate) struct JavaMembers {
    pub(crate) steps: Steps,
    _folder: TempDir,
}

impl JavaMembers {
    pub(crate) fn start(java: &ClientProgram, address: &str) -> Self {
        let folder = TempDir::new().unwrap();
        let source = folder.path().join("Members.java");
        std::fs::write(&source, include_str!("../Members.java")).unwrap();
        let mut command = java.command_instead(&source);
        command.arg(address);
        Self { steps: Steps::of(java.package, command), _folder: folder }
    }

    /// Waits for a note of a member that begins with `wanted`, and returns all notes since the last
    /// call.
    pub(crate) async fn notes_until(&mut self, member: &str, wanted: &str) -> Vec<String> {
        let mut notes: Vec<String> = Vec::new();
        eventually(&format!("{member} notes {wanted:?}"), async || {
            let answer = self.steps.ask(&format!("notes {member}")).await;
            notes.extend(answer.split_terminator(';').map(str::to_owned));
            let is_noted = notes.iter().any(|note| note.starts_with(wanted));
            if is_noted { Ok(notes.clone()) } else { Err(notes.clone()) }
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn eager_members_find_their_group_stable_when_they_are_assigned() {
    let Some(java) = ClientProgram::install(JAVA) else { return };
    let (cluster, _) = Cluster::start_for_kafka("").await.with_topic(6).await;
    let mut members = JavaMembers::start(&java, &cluster.kafka_addresses());
    let changes = [
        ("start a sink orders describes", &["a"][..]),
        ("start b sink orders describes,slow", &["a", "b"]),
        ("start c sink orders describes,slow", &["a", "b", "c"]),
        // Nobody has a partition to release now, and yet the slow member is not there at once.
        ("stop c", &["a", "b"]),
    ];
    for (step, present) in changes {
        members.steps.run(step).await;
        let share = 6 / present.len();
        for member in present {
            let notes = members.notes_until(member, &format!("{share} ")).await;
            assert!(notes.iter().all(|note| note.ends_with(" Stable")), "{step}: {notes:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn the_log_and_explain_name_a_member_that_commits_what_it_has_given_up() {
    let Some(java) = ClientProgram::install(JAVA) else { return };
    let (cluster, _) = Cluster::start_for_kafka("").await.with_topic(2).await;
    let mut members = JavaMembers::start(&java, &cluster.kafka_addresses());
    members.steps.run("start hoarder billing orders hoards").await;
    for partition in 0..2 {
        cluster.run_with(&format!("produce orders -p {partition}"), &format!("{partition}\n"));
        members.notes_until("hoarder", &format!("read {partition}")).await;
    }
    members.steps.run("start second billing orders none").await;
    members.notes_until("hoarder", "RebalanceInProgressException").await;
    let names_all = |line: &str| ["hoarder-", "orders/1"].iter().all(|part| line.contains(part));
    let cure = "commit only assigned partitions";
    eventually("explain names the member, the partition and the cure", async || {
        let explained = cluster.run("group explain billing");
        let finding = explained.lines().find(|line| line.contains("[commit_of_non_owner]"));
        let is_told = finding.is_some_and(names_all) && explained.contains(cure);
        if is_told && !explained.contains("is stable") { Ok(()) } else { Err(explained) }
    })
    .await;
    let logs: String = cluster.nodes().map(|node| cluster.log(node)).collect();
    assert!(logs.lines().any(|line| names_all(line) && line.contains(cure)), "{logs}");
}

/// Returns how many partitions a group reads in the rack of their only replica, once it rests.
async fn read_in_their_rack(client: &Client, group: &str) -> Option<usize> {
    let partitions = client.admin().describe_topic(TOPIC).await.ok()?.partitions;
    let group = client.admin().describe_group(group).await.ok()?;
    let mut rack_of = BTreeMap::new();
    for member in group.members.iter().filter(|member| member.assigned.len() == 4) {
        rack_of.extend(member.assigned.iter().map(|held| (held.at.partition, &member.rack)));
    }
    let racks = partitions.iter().map(|partition| Some(format!("rack-{}", partition.leader?)));
    let near = racks.zip(rack_of.values()).filter(|(rack, own)| rack.as_ref() == Some(**own));
    (rack_of.len() == partitions.len() && !group.state.is_reconciling()).then(|| near.count())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn members_get_all_partitions_of_their_rack_that_balance_allows() {
    let Some(java) = ClientProgram::install(JAVA) else { return };
    let cluster = Cluster::start_in_racks("").await;
    let client = cluster.client().await;
    let topic = NewTopic::new(TOPIC).partitions(12).replication_factor(1);
    client.admin().create_topic(topic).await.unwrap();
    let partitions = described(&client, |partition| partition.leader.is_some()).await;
    let on_node = |node| partitions.iter().filter(|one| one.leader == Some(node)).count();
    let best: usize = (1..=3).map(|node| on_node(node).min(4)).sum();
    assert!(best > 8, "the partitions are spread over the racks: {partitions:?}");
    let mut members = JavaMembers::start(&java, &cluster.kafka_addresses());
    let groups = [("range", ""), ("sticky", COOPERATIVE), ("uniform", "group.protocol=consumer")];
    for (group, setting) in groups {
        for rack in 1..=3 {
            let start = format!("start {group}-{rack} {group} orders none client.rack=rack-{rack}");
            members.steps.run(format!("{start} {setting}").trim_end()).await;
        }
    }
    for (group, _) in groups {
        eventually(&format!("{group} reads {best} partitions in their rack"), async || {
            let near = read_in_their_rack(&client, group).await;
            if near == Some(best) { Ok(()) } else { Err(near) }
        })
        .await;
    }
}
