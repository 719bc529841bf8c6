//! Kafka's libraries log in by SCRAM with a user's old and new password.

use super::cluster::{PASSWORD, SecuredCluster, SecuredPort};
use crate::kafka_clients::installed;
use crate::kafka_clients::libraries::{JAVA, LIBRDKAFKA};
use crate::kafka_clients::member::{ConsumerProcess, Read};

const NEW_PASSWORD: &str = "another-horse-battery";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn both_mechanisms_take_the_old_and_the_new_password() {
    let programs = installed(&[JAVA, LIBRDKAFKA]);
    let cluster = SecuredCluster::start(&[]).await;
    let address = cluster.address(1, SecuredPort::SaslSsl);
    cluster.add_user("orders");
    cluster.add_topic_of("orders", 1);
    cluster.run_with("user password orders --keep-old 1h --password-file -", NEW_PASSWORD);
    for program in &programs {
        for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"] {
            for password in [PASSWORD, NEW_PASSWORD] {
                let program = cluster.login(program, mechanism, "orders", password);
                let produce = program.command(["produce", &address, "orders", "1"]);
                ConsumerProcess::start(program.package, produce, &Read::default()).succeeds().await;
            }
        }
    }
}
