//! What `waymark dev` tells its user, as text or as JSON.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use waymark_client::cli::{OutputFormat, read_text_file};
use waymark_proto::printable::printable_json;
use waymark_proto::suggested_command::{SuggestedCommand, shell_word};

use super::cluster::DevCluster;
use super::{bucket, members};
use crate::commands::CommandFailure;
use crate::commands::cert::{JAVA, LIBRDKAFKA, PROFILE};
use crate::commands::local::{LocalCluster, LocalNode};

#[derive(Debug, Clone, Copy)]
pub(super) struct Reporter {
    output: OutputFormat,
    /// Standard output belongs to the user's command. Events go to standard error, and as text only
    /// those of trouble.
    has_command: bool,
}

impl Reporter {
    pub(super) fn on_stdout(output: OutputFormat) -> Self {
        Self { output, has_command: false }
    }

    pub(super) fn beside_command(output: OutputFormat) -> Self {
        Self { output, has_command: true }
    }

    fn shows_progress(self) -> bool {
        self.output == OutputFormat::Text && !self.has_command
    }

    fn json(self, event: &Value) {
        if self.has_command {
            let json = event.to_string();
            print_note!("{}", String::from_utf8_lossy(&printable_json(json.as_bytes())));
        } else {
            print_json!(event);
        }
    }

    pub(super) fn resizing(self, from: u16, to: u16) {
        if self.shows_progress() {
            print_line!("Changing the number of nodes from {from} to {to} …\n");
        }
    }

    pub(super) fn starting(self, cluster: &DevCluster) {
        if self.shows_progress() {
            list_nodes(&cluster.local, &cluster.data);
        }
    }

    pub(super) async fn ready(self, cluster: &DevCluster, took: Duration) {
        if self.output == OutputFormat::Json {
            self.json(&ready_event(cluster, &notes(cluster).await));
        } else if self.shows_progress() {
            greet(cluster, took, &notes(cluster).await);
        }
    }

    pub(super) fn node_exited(self, id: u32, why: &CommandFailure, restart: Option<Duration>) {
        let outlook = restart.map(|pause| {
            format!("\nThe other nodes keep running. Node {id} restarts in {pause:?}.")
        });
        let outlook = outlook.unwrap_or_default();
        match self.output {
            OutputFormat::Json => {
                self.json(&json!({ "event": "node_exited", "node_id": id, "why": why.0 }));
            }
            OutputFormat::Text if self.has_command => print_note!("warning: {why}{outlook}"),
            OutputFormat::Text => print_line!("\n{why}{outlook}"),
        }
    }

    pub(super) fn stopping(self) {
        if self.shows_progress() {
            print_line!("\nStopping the nodes …");
        }
    }

    /// `kept` is the folder of the data, unless that was temporary.
    pub(super) fn stopped(self, kept: Option<&Path>) {
        let kept = kept.map(|data| data.display().to_string());
        if self.output == OutputFormat::Json {
            self.json(&json!({ "event": "stopped", "data": kept }));
        } else if let Some(data) = kept {
            print_line!(
                "Stopped. The data is kept in {data}; run `waymark dev` again to resume with it."
            );
        } else if self.shows_progress() {
            print_line!("Stopped. The data is deleted.");
        }
    }
}

fn list_nodes(cluster: &LocalCluster, data: &Path) {
    let count = cluster.nodes.len();
    let nodes = if count == 1 { "node" } else { "nodes" };
    print_line!("A cluster of {count} {nodes}, data in {}\n", data.display());
    for node in &cluster.nodes {
        print_line!(
            "  node {}   clients {}   Kafka clients {}   metrics http://{}/metrics   log {}",
            node.id,
            node.client,
            node.kafka,
            node.metrics,
            node.log.display()
        );
    }
}

fn ready_event(cluster: &DevCluster, notes: &[String]) -> Value {
    let nodes = cluster.local.nodes.iter().map(|node| {
        json!({
            "node_id": node.id, "client": node.client, "kafka": node.kafka, "metrics": node.metrics,
            "console": node.console_url(), "registry": node.registry_url(), "kafka_sasl": node.sasl,
            "http": node.http_url(), "log": node.log.display().to_string(),
        })
    });
    json!({
        "event": "ready",
        "bootstrap": cluster.local.addresses().join(","),
        "nodes": Vec::from_iter(nodes),
        "notes": notes,
        "profile": cluster.admin.as_ref().map(|admin| admin.join(PROFILE).display().to_string()),
        "bucket": cluster.bucket.as_ref().map(|folder| folder.display().to_string()),
    })
}

fn greet(cluster: &DevCluster, took: Duration, notes: &[String]) {
    let (nodes, admin) = (&cluster.local.nodes, cluster.admin.as_deref());
    print_line!("\nReady after {:.1} s. Open the console:\n", took.as_secs_f64());
    print_line!("  {}", nodes.first().and_then(LocalNode::console_url).unwrap_or_default());
    if admin.is_some() {
        print_line!(
            "  Log in with a user's password, or run `waymark console` to get a link for admin."
        );
    }
    let registries = Vec::from_iter(nodes.iter().filter_map(LocalNode::registry_url));
    print_line!("\nThe schema registry is at {}", registries.join(","));
    let http = nodes.first().and_then(LocalNode::http_url).unwrap_or_default();
    print_line!("The HTTP API for applications is at {http}/v1");
    if let Some(folder) = &cluster.bucket {
        print_line!("\n{}", bucket::description(folder));
    }
    suggest_commands(&cluster.local.addresses().join(","), admin, cluster.bucket.is_some());
    if let Some(admin) = admin {
        print_line!("{}", for_kafka(&cluster.local, admin));
    }
    for note in notes {
        print_line!("\n{note}");
    }
    print_line!("\nCtrl-C stops all nodes.");
}

fn suggest_commands(bootstrap: &str, admin: Option<&Path>, has_bucket: bool) {
    print_line!("\nOr, in another terminal:\n");
    if let Some(admin) = admin {
        let profile = shell_word(&admin.join(PROFILE).to_string_lossy());
        print_line!("  export WAYMARK_PROFILE={profile}");
    }
    let (create, describe) = if has_bucket {
        ("topic create greetings -c remote.storage.enable=true", "topic describe greetings")
    } else {
        ("topic create greetings --partitions 3", "cluster describe")
    };
    for words in [create, "produce greetings", "consume greetings --from beginning", describe] {
        let command = SuggestedCommand::new(words);
        match admin {
            Some(_) => print_line!("  {command}"),
            None => print_line!("  {}", command.option("bootstrap", bootstrap)),
        }
    }
}

/// Says how Kafka's clients connect to a secured cluster.
fn for_kafka(cluster: &LocalCluster, admin: &Path) -> String {
    let (kafka, sasl) =
        cluster.nodes.first().map(|node| (&*node.kafka, node.sasl.as_deref())).unwrap_or_default();
    let settings = |name: &str| {
        let text = read_text_file(&admin.join(name)).unwrap_or_default();
        // The file's comment is about the file, and would be pasted along with the settings.
        let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        format!(
            "in {}:\n\n  bootstrap.servers={kafka}\n  {}",
            admin.join(name).display(),
            lines.join("\n  ")
        )
    };
    format!(
        "\nJava clients and tools connect as admin with these settings. All but the first are also {}\n\n\
         librdkafka and kcat use these settings. All but the first are also {}\n\n`waymark user add NAME` \
         creates a password for SASL_SSL with SCRAM or PLAIN at {}.",
        settings(JAVA),
        settings(LIBRDKAFKA),
        sasl.unwrap_or_default()
    )
}

/// Returns the cluster's informational health notes, such as an unfinished upgrade. Returns none if
/// the cluster does not respond.
async fn notes(cluster: &DevCluster) -> Vec<String> {
    let (bootstrap, admin) = (cluster.local.addresses(), cluster.admin.as_deref());
    let health = async { members::connect(bootstrap, admin).await?.health().await };
    let notes = health.await.map(|health| health.notes).unwrap_or_default();
    notes.into_iter().map(|(subject, what)| format!("Note on the {subject}: {what}.")).collect()
}
