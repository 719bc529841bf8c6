//! `waymark dev`: runs a local development cluster until Ctrl-C. Owns the terminal output; `local`
//! owns the processes.

mod bucket;
mod members;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use waymark_client::cli::{OutputFormat, read_text_file};
use waymark_node::config::Config;
use waymark_proto::suggested_command::{SuggestedCommand, shell_word};

use super::cert::{JAVA, LIBRDKAFKA, PROFILE};
use super::local::{LocalCluster, LocalNode};
use super::ports::ports_from;
use super::{CommandFailure, process, run_async};

const DEFAULT_PORT: u16 = 7001;
const DEFAULT_NODES: u16 = 3;
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Initial and maximum backoff before a crashed node is restarted.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// A crash after this much uptime is not a startup failure and resets the backoff.
const STEADY: Duration = Duration::from_secs(60);

/// Run a cluster of node processes on this machine until Ctrl-C; a restart keeps the data.
#[derive(Debug, clap::Args)]
pub(crate) struct DevArguments {
    /// Folder of data, configurations and logs; created when missing, and kept.
    #[arg(long, value_name = "FOLDER", default_value = "waymark-data")]
    data: PathBuf,
    /// Client port of node 1; further nodes use the next ports. Peer ports are 100 higher, metrics
    /// ports 200 higher, consoles 300 higher, and with --secure the ports for SASL 400 higher
    /// [default: 7001].
    #[arg(long, value_name = "PORT")]
    base_port: Option<u16>,
    /// Number of nodes. If the data has another number, nodes join or the last ones leave
    /// [default: as before, or 3].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: Option<u16>,
    /// Require TLS and enforce ACLs, with certificates in FOLDER/certs. A cluster stays secured.
    #[arg(long)]
    secure: bool,
    /// A folder to which tiered topics move their segments after 10 s; created when missing. A
    /// cluster keeps its bucket.
    #[arg(long, value_name = "FOLDER")]
    bucket: Option<PathBuf>,
    /// Output format; JSON is one object per line, whose `event` is `ready`, `node_exited` or
    /// `stopped`.
    #[arg(long, value_enum, value_name = "FORMAT", default_value = "text")]
    output: OutputFormat,
}

/// Prints an event as JSON or as text.
fn report(output: OutputFormat, event: &Value, text: &str) {
    match output {
        OutputFormat::Json => print_json!(event),
        OutputFormat::Text => print_line!("{text}"),
    }
}

pub(super) fn run(arguments: DevArguments) -> Result<(), CommandFailure> {
    run_async(0, develop(arguments))
}

async fn develop(arguments: DevArguments) -> Result<(), CommandFailure> {
    let DevArguments { data, base_port, nodes, secure, bucket, output } = arguments;
    let (base_port, earlier_nodes) = with_earlier(&data, base_port)?;
    let bucket = bucket::choose(bucket.as_deref(), earlier_config(&data).as_ref(), &data)?;
    let nodes = nodes.or(earlier_nodes).unwrap_or(DEFAULT_NODES);
    let asked_to_stop = process::asked_to_stop()?;
    tokio::pin!(asked_to_stop);
    let prepare = |count| {
        let mut cluster = LocalCluster::prepare(&data, &ports_from(base_port, count)?)?;
        bucket.as_deref().map(|folder| bucket::configure(&cluster, folder)).transpose()?;
        let certificates = data.join("certs");
        let admin =
            (secure || certificates.exists()).then(|| cluster.secure(&certificates)).transpose()?;
        Ok::<_, CommandFailure>((cluster, admin))
    };
    if let Some(earlier) = earlier_nodes.filter(|earlier| *earlier != nodes) {
        let (mut cluster, admin) = prepare(earlier)?;
        if output == OutputFormat::Text {
            print_line!("Changing the number of nodes from {earlier} to {nodes} …\n");
        }
        let resized = tokio::select! {
            () = &mut asked_to_stop => None,
            resized = members::resize(&mut cluster, admin.as_deref(), nodes) => Some(resized),
        };
        cluster.stop().await;
        if resized.transpose()?.is_none() {
            report_stopped(&data, output);
            return Ok(());
        }
    }
    let (mut cluster, admin) = prepare(nodes)?;
    if output == OutputFormat::Text {
        list_nodes(&cluster, &data);
    }
    let served = tokio::select! {
        () = &mut asked_to_stop => Ok(()),
        served = serve(&mut cluster, output, admin.as_deref(), bucket.as_deref()) => served,
    };
    if output == OutputFormat::Text {
        print_line!("\nStopping the nodes …");
    }
    cluster.stop().await;
    report_stopped(&data, output);
    served
}

fn report_stopped(data: &Path, output: OutputFormat) {
    let data = data.display().to_string();
    let text = format!("Stopped. The data stays in {data}; `waymark dev` goes on with it.");
    report(output, &json!({ "event": "stopped", "data": data }), &text);
}

fn list_nodes(cluster: &LocalCluster, data: &Path) {
    print_line!("A cluster of {} nodes, data in {}\n", cluster.nodes.len(), data.display());
    for node in &cluster.nodes {
        print_line!(
            "  node {}   clients {}   Kafka's clients {}   metrics http://{}/metrics   log {}",
            node.id,
            node.client,
            node.kafka,
            node.metrics,
            node.log.display()
        );
    }
}

async fn report_ready(
    cluster: &LocalCluster,
    took: Duration,
    output: OutputFormat,
    admin: Option<&Path>,
    bucket: Option<&Path>,
) {
    let (bootstrap, notes) =
        (cluster.addresses().join(","), notes(cluster.addresses(), admin).await);
    if output == OutputFormat::Json {
        let nodes = cluster.nodes.iter().map(|node| {
            json!({
                "node_id": node.id, "client": node.client, "kafka": node.kafka, "metrics": node.metrics,
                "console": url_of(node), "registry": registry_of(node), "kafka_sasl": node.sasl,
                "log": node.log.display().to_string(),
            })
        });
        let (nodes, profile) =
            (Vec::from_iter(nodes), admin.map(|it| it.join(PROFILE).display().to_string()));
        let bucket = bucket.map(|folder| folder.display().to_string());
        let ready = json!({ "event": "ready", "bootstrap": bootstrap, "nodes": nodes, "notes": notes, "profile": profile, "bucket": bucket });
        print_json!(ready);
        return;
    }
    print_line!("\nReady after {:.1} s. Open the console:\n", took.as_secs_f64());
    print_line!("  {}", cluster.nodes.first().and_then(url_of).unwrap_or_default());
    if admin.is_some() {
        print_line!(
            "  Log in with a user's password, or run `waymark console` for a link as admin."
        );
    }
    let registries = Vec::from_iter(cluster.nodes.iter().filter_map(registry_of));
    print_line!("\nThe schema registry is at {}", registries.join(","));
    if let Some(folder) = bucket {
        print_line!("\n{}", bucket::description(folder));
    }
    suggest_commands(&bootstrap, admin, bucket.is_some());
    if let Some(admin) = admin {
        print_line!("{}", for_kafka(cluster, admin));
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

/// Only a secured node has a port for SASL.
fn registry_of(node: &LocalNode) -> Option<String> {
    let scheme = if node.sasl.is_some() { "https" } else { "http" };
    node.registry.as_ref().map(|address| format!("{scheme}://{address}"))
}

fn url_of(node: &LocalNode) -> Option<String> {
    node.console.as_ref().map(|address| format!("http://{address}/"))
}

/// Says how Kafka's clients connect to a secured cluster.
fn for_kafka(cluster: &LocalCluster, admin: &Path) -> String {
    let (kafka, sasl) =
        cluster.nodes.first().map(|it| (&*it.kafka, it.sasl.as_deref())).unwrap_or_default();
    let settings = |name: &str| {
        let text = read_text_file(&admin.join(name)).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        format!(
            "in {}:\n\n  bootstrap.servers={kafka}\n  {}",
            admin.join(name).display(),
            lines.join("\n  ")
        )
    };
    format!(
        "\nJava's clients and tools act as admin with these settings, also {}\n\n\
         librdkafka and kcat do with these, also {}\n\n\
         `waymark user add NAME` makes a password for SASL_SSL with SCRAM or PLAIN at {}.",
        settings(JAVA),
        settings(LIBRDKAFKA),
        sasl.unwrap_or_default()
    )
}

/// Starts the nodes and restarts those that crash. Fails once all nodes are down.
async fn serve(
    cluster: &mut LocalCluster,
    output: OutputFormat,
    admin: Option<&Path>,
    bucket: Option<&Path>,
) -> Result<(), CommandFailure> {
    let started = Instant::now();
    members::start(cluster, admin).await?;
    report_ready(cluster, started.elapsed(), output, admin, bucket).await;
    let mut restarts: BTreeMap<u32, Restart> = BTreeMap::new();
    loop {
        sleep(POLL_INTERVAL).await;
        for (id, status) in cluster.fallen() {
            let why = cluster.exit_error(id, status);
            if !cluster.is_running() {
                return Err(why);
            }
            let restart = restarts.entry(id).or_default().after_fall();
            let text =
                format!("\n{why}\nThe other nodes go on. Node {id} starts again in {restart:?}.");
            report(output, &json!({ "event": "node_exited", "node_id": id, "why": why.0 }), &text);
        }
        for (id, restart) in &mut restarts {
            if restart.is_due() {
                cluster.start(*id)?;
            }
        }
    }
}

/// Restart schedule of a crashed node, with exponential backoff on consecutive crashes.
#[derive(Debug, Default)]
struct Restart {
    pause: Duration,
    due: Option<Instant>,
    started: Option<Instant>,
}

impl Restart {
    /// Schedules the restart and returns the delay.
    fn after_fall(&mut self) -> Duration {
        let in_a_row = self.started.is_some_and(|started| started.elapsed() < STEADY);
        let pause = if in_a_row { self.pause * 2 } else { FIRST_PAUSE };
        self.pause = pause.min(LONGEST_PAUSE);
        self.due = Some(Instant::now() + self.pause);
        self.pause
    }

    fn is_due(&mut self) -> bool {
        let due = self.due.take_if(|due| Instant::now() >= *due).is_some();
        if due {
            self.started = Some(Instant::now());
        }
        due
    }
}

/// Returns the cluster's informational health notes, such as an unfinished upgrade. Returns none if
/// the cluster does not respond.
async fn notes(bootstrap: Vec<String>, admin: Option<&Path>) -> Vec<String> {
    let health = async { members::connect(bootstrap, admin).await?.health().await };
    let notes = health.await.map(|health| health.notes).unwrap_or_default();
    notes.into_iter().map(|(subject, what)| format!("Note on the {subject}: {what}.")).collect()
}

/// Returns the base port, which existing data decides, and the number of nodes that the data has.
fn with_earlier(data: &Path, base_port: Option<u16>) -> Result<(u16, Option<u16>), CommandFailure> {
    let Some((earlier_port, earlier_nodes)) = earlier(data) else {
        return Ok((base_port.unwrap_or(DEFAULT_PORT), None));
    };
    if base_port.is_none_or(|port| port == earlier_port) {
        return Ok((earlier_port, Some(earlier_nodes)));
    }
    Err(CommandFailure(format!(
        "the data in {} belongs to a cluster of {earlier_nodes} nodes from port {earlier_port} on: leave --base-port out, \
         or choose another folder with --data",
        data.display()
    )))
}

fn earlier_config(data: &Path) -> Option<Config> {
    Config::parse(&read_text_file(&data.join("node-1.toml")).ok()?, []).ok()
}

/// Returns the base port and node count of the cluster whose data is in this folder.
fn earlier(data: &Path) -> Option<(u16, u16)> {
    let config = earlier_config(data)?;
    let (_, port) = config.listen.client.rsplit_once(':')?;
    Some((port.parse().ok()?, u16::try_from(config.nodes.len()).ok()?))
}
