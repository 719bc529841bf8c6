//! `kafka-acls` and `kafka-configs` manage ACLs, passwords and quotas.

use super::cluster::{PASSWORD, SecuredCluster, SecuredPort};
use crate::kafka_clients::installed;
use crate::kafka_clients::libraries::{ClientProgram, LIBRDKAFKA, SCRIPTS};
use crate::kafka_clients::member::{ConsumerProcess, Read};
use crate::kafka_clients::steps::Steps;
use crate::kafka_clients::tools::{printed, share_classes};

/// Kafka's scripts, with the administrator's certificate.
struct Scripts {
    cluster: SecuredCluster,
    scripts: ClientProgram,
    /// Logs in as bob, with `SCRAM-SHA-512`.
    bob: ClientProgram,
    shared_classes: String,
    /// The options that reach the cluster.
    options: [String; 4],
}

impl Scripts {
    async fn start() -> Option<Self> {
        let [scripts, librdkafka] = installed(&[SCRIPTS, LIBRDKAFKA]).try_into().ok()?;
        let cluster = SecuredCluster::start(&[]).await;
        let address = cluster.greeting.lines().find_map(|it| it.strip_prefix("bootstrap.servers="));
        let settings = cluster.admin_file("java.properties");
        let options = ["--bootstrap-server", address.unwrap(), "--command-config", &settings];
        let shared_classes = share_classes(&scripts, &options, &cluster.file(""));
        let (options, bob) = (
            options.map(str::to_owned),
            cluster.login(&librdkafka, "SCRAM-SHA-512", "bob", PASSWORD),
        );
        Some(Self { cluster, scripts, bob, shared_classes, options })
    }

    fn run(&self, class: &str, words: &str) -> String {
        let class = format!("org.apache.kafka.tools.{class}");
        let mut command = self.scripts.command([&self.shared_classes, &class]);
        printed(command.args(&self.options).args(words.split(' ')), "")
    }

    fn configs(&self, words: &str) -> String {
        self.run("ConfigCommand", words)
    }

    async fn passwords_and_acls_work(&self) {
        let address = self.cluster.address(1, SecuredPort::SaslSsl);
        let acls = |words: &str| self.run("AclCommand", words);
        let credential = format!("SCRAM-SHA-512=[iterations=8192,password={PASSWORD}]");
        self.configs(&format!("--alter --user bob --add-config {credential}"));
        let bob = self.configs("--describe --user bob");
        assert!(bob.contains("'bob' are SCRAM-SHA-512=iterations=8192"), "{bob}");
        let producer =
            "--allow-principal User:bob --producer --topic ord --resource-pattern-type prefixed";
        acls(&format!("--add {producer}"));
        acls("--add --allow-principal User:bob --consumer --topic orders --group billing");
        let listed = acls("--list --topic orders --resource-pattern-type match");
        assert!(listed.contains("name=ord, patternType=PREFIXED"), "{listed}");
        assert_eq!(listed.matches("principal=User:bob, host=*").count(), 5, "{listed}");

        let mut bob = Steps::start(&self.bob, &address);
        assert_eq!(bob.ask("send orders first").await, "0");
        bob.run("consumer billing").await;
        bob.run("subscribe orders").await;
        assert!(bob.ask("read 1").await.contains("first"));
        acls(&format!("--remove --force {producer}"));
        assert_eq!(bob.ask("send orders second").await, "TOPIC_AUTHORIZATION_FAILED");

        self.configs("--alter --user bob --delete-config SCRAM-SHA-512");
        let produce = self.bob.command(["produce", &address, "orders", "1"]);
        ConsumerProcess::start("bob", produce, &Read::default()).logs("code=_AUTHENTICATION").await;
    }

    fn roles_and_duties_are_listed(&self) {
        let acls = |words: &str| self.run("AclCommand", words);
        acls("--add --allow-principal Role:readers --operation read --topic orders");
        self.cluster.run("acl allow Role:pay --as owner --prefix pay-");
        self.cluster.run("acl allow olga --as operator");
        let listed = acls("--list");
        for line in [
            "principal=Role:readers, host=*, operation=READ",
            "resourceType=CLUSTER, name=acls:pay-, patternType=PREFIXED",
            "resourceType=CLUSTER, name=operations, patternType=LITERAL",
        ] {
            assert!(listed.contains(line), "{line}: {listed}");
        }
    }

    fn quotas_are_stored(&self) {
        let rates = "consumer_byte_rate=2000000.0, producer_byte_rate=1000000.0";
        for entity in ["--user bob", "--user-defaults", "--client app", "--client-defaults"] {
            self.configs(&format!("--alter {entity} --add-config {}", rates.replace(' ', "")));
        }
        assert_eq!(self.configs("--describe --entity-type ips"), "");
        self.configs("--alter --user bob --delete-config consumer_byte_rate");
        let all =
            ["users", "clients"].map(|it| self.configs(&format!("--describe --entity-type {it}")));
        let all = all.concat();
        for line in [
            "user-principal 'bob' are producer_byte_rate=1000000.0".to_owned(),
            format!("the default user-principal are {rates}"),
            format!("client-id 'app' are {rates}"),
            format!("the default client-id are {rates}"),
        ] {
            assert!(all.contains(&line), "{line}: {all}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn kafkas_scripts_manage_passwords_acls_and_quotas() {
    let Some(scripts) = Scripts::start().await else { return };
    scripts.passwords_and_acls_work().await;
    scripts.quotas_are_stored();
    scripts.roles_and_duties_are_listed();
}
