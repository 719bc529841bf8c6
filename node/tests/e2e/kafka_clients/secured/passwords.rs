//! Kafka's libraries log in with a password or a certificate, and report refusals as their own.

use futures::future::join_all;

use super::cluster::{PASSWORD, SecuredCluster, SecuredPort};
use crate::kafka_clients::installed;
use crate::kafka_clients::libraries::{
    ClientProgram, FRANZ_GO, JAVA, KAFKA_JS, KAFKA_PYTHON, KAFKA_PYTHON_2, LIBRDKAFKA, Library,
};
use crate::kafka_clients::member::{ConsumerProcess, Read};

/// kafka-python 2.0 sends bare tokens after version 0 of `SaslHandshake`.
const LOGINS: [(Library, &str); 7] = [
    (JAVA, "SCRAM-SHA-512"),
    (LIBRDKAFKA, "SCRAM-SHA-256"),
    (KAFKA_PYTHON, "SCRAM-SHA-512"),
    (KAFKA_PYTHON_2, "SCRAM-SHA-256"),
    (KAFKA_PYTHON_2, "PLAIN"),
    (FRANZ_GO, "SCRAM-SHA-512"),
    (KAFKA_JS, "PLAIN"),
];
const RECORDS: usize = 6;

/// Sends records to the topic of this name, and reads them in the group of this name.
async fn writes_and_reads(program: &ClientProgram, address: &str, name: &str) -> ConsumerProcess {
    let produce = program.command(["produce", address, name, &RECORDS.to_string()]);
    ConsumerProcess::start(program.package, produce, &Read::default()).succeeds().await;
    let (consume, read) = (program.command(["consume", address, name, name]), Read::default());
    let member = ConsumerProcess::start(program.package, consume, &read);
    read.reaches(RECORDS).await;
    member
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn five_libraries_write_read_and_commit_with_a_password_and_the_fewest_rights() {
    let programs = installed(&LOGINS.map(|(library, _)| library));
    let cluster = SecuredCluster::start(&[]).await;
    let address = cluster.address(1, SecuredPort::SaslSsl);
    let each = LOGINS.iter().enumerate().map(async |(number, (library, mechanism))| {
        let Some(program) = programs.iter().find(|it| it.package == library.package) else {
            return;
        };
        let name = format!("user-{number}");
        cluster.add_user(&name);
        cluster.add_topic_of(&name, 3);
        let program = cluster.login(program, mechanism, &name, PASSWORD);
        let _notes = writes_and_reads(&program, &address, &name).await.leave().await;
        assert_eq!(cluster.run(&format!("consume {name} --group {name} -e")), "", "no commit");
    });
    join_all(each).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn the_settings_that_dev_prints_work_as_printed() {
    let programs = installed(&[JAVA, LIBRDKAFKA]);
    let cluster = SecuredCluster::start(&[]).await;
    let each = programs.iter().map(async |program| {
        let name = if program.package == JAVA.package { "java" } else { "librdkafka" };
        let (_, rest) = cluster.greeting.split_once(&format!("{name}.properties:\n\n")).unwrap();
        let (settings, _) = rest.split_once("\n\n").unwrap();
        // The address is among the settings.
        writes_and_reads(&cluster.configured(program, settings), "", name).await;
    });
    join_all(each).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn a_wrong_password_and_a_missing_right_are_the_librarys_own_errors() {
    let programs = installed(&[JAVA, LIBRDKAFKA]);
    let cluster = SecuredCluster::start(&[]).await;
    let address = cluster.address(1, SecuredPort::SaslSsl);
    cluster.add_user("orders");
    cluster.add_topic_of("orders", 1);
    cluster.run("topic create salaries");
    cluster.run("topic create audit");
    cluster.run("acl allow orders write --topic audit");
    let (produce, consume) = (
        |topic| ["produce", &address, topic, "1"],
        |topic, group| ["consume", &address, topic, group],
    );
    let attempts = [
        ("wrong", produce("orders"), "SaslAuthenticationException", "code=_AUTHENTICATION"),
        (PASSWORD, produce("salaries"), "TopicAuthorizationException", "code=TOPIC_AUTHORIZATION"),
        (
            PASSWORD,
            consume("orders", "pay"),
            "GroupAuthorizationException",
            "code=GROUP_AUTHORIZATION",
        ),
        (
            PASSWORD,
            consume("audit", "orders"),
            "TopicAuthorizationException",
            "code=TOPIC_AUTHORIZATION",
        ),
    ];
    for program in &programs {
        // Without a refusal, both libraries would try for longer than the test waits.
        for (password, words, java, librdkafka) in attempts {
            let error = if program.package == JAVA.package { java } else { librdkafka };
            let command = cluster.login(program, "PLAIN", "orders", password).command(words);
            ConsumerProcess::start(program.package, command, &Read::default()).logs(error).await;
        }
    }
}
