//! `waymark dev`: runs a local development cluster until Ctrl-C, or for one command. Owns the order
//! of the steps; `local` owns the nodes' processes.
//!
//! | file | owns |
//! |---|---|
//! | `cluster` | configuring and starting the cluster |
//! | `kept_data` | the folder that outlasts a run, and what it decides |
//! | `temporary` | the folder that does not, even after SIGKILL |
//! | `bucket` | the folder for tiered topics |
//! | `members` | changing the number of nodes |
//! | `readiness` | waiting until an application's first calls work |
//! | `restarts` | nodes that crash |
//! | `command` | running the user's command, and its exit code |
//! | `variables` | that command's environment |
//! | `forwarding` | its signals |
//! | `report` | terminal output |

mod bucket;
mod cluster;
mod command;
mod forwarding;
mod kept_data;
mod members;
mod readiness;
mod report;
mod restarts;
mod temporary;
mod variables;

use std::ffi::OsString;
use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::process::ExitCode;
use std::time::Duration;

use tokio::time::Instant;
use uuid::Uuid;
use waymark_client::cli::OutputFormat;

use self::cluster::DevCluster;
use self::command::UserCommand;
use self::report::Reporter;
use self::temporary::TemporaryFolder;
pub(super) use self::variables::is_for_applications;
use super::contents::{ClusterContents, read_contents};
use super::ports::{FREE, ReservedPorts};
use super::{CommandFailure, process, run_async};

const DEFAULT_PORT: u16 = 7001;
const DEFAULT_NODES: u16 = 3;
const TEMPORARY_NODES: u16 = 1;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Run a local development cluster until Ctrl-C; its data is kept across restarts.
///
/// With --temporary, no data is kept, and you can pass a COMMAND to run when the cluster is ready.
/// The command finds the cluster through the environment variables `WAYMARK_BOOTSTRAP`,
/// `WAYMARK_KAFKA_BOOTSTRAP`, `WAYMARK_HTTP_URL`, `WAYMARK_REGISTRY_URL` and `WAYMARK_CONSOLE_URL`.
/// The exit code is that of the command, or 125 if the cluster fails.
#[derive(Debug, clap::Args)]
pub(crate) struct DevArguments {
    /// Directory for data, configuration files and logs; created if missing, and kept on exit.
    #[arg(long, value_name = "DIR", default_value = "waymark-data")]
    data: PathBuf,
    /// Use a temporary directory that is deleted on exit. The defaults are then one node and free
    /// ports.
    #[arg(long, conflicts_with = "data")]
    temporary: bool,
    /// Client port of node 1; the other nodes use the following ports. Peer ports are 100 higher,
    /// metrics ports 200 higher, console ports 300 higher, and with --secure, SASL ports 400
    /// higher. The Kafka, schema registry and HTTP listeners use 9092, 8081 and 8181 onwards if
    /// those are free. With 0, all listeners use free ports [default: 7001].
    #[arg(long, value_name = "PORT")]
    base_port: Option<u16>,
    /// Number of nodes, at most 32. If the existing cluster has a different size, nodes are added
    /// or the last nodes are removed [default: the existing size, or 3].
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..=32))]
    nodes: Option<u16>,
    /// Require TLS and enforce ACLs, with certificates in certs/ under the data directory. The
    /// cluster stays secured on later runs.
    #[arg(long)]
    secure: bool,
    /// Directory to use as the bucket, to which tiered topics offload their segments after 10 s;
    /// created if missing. The cluster keeps using it on later runs.
    #[arg(long, value_name = "DIR")]
    bucket: Option<PathBuf>,
    /// Apply this file, in the format of `waymark export`, before reporting the cluster as ready.
    #[arg(long, value_name = "FILE")]
    apply: Option<PathBuf>,
    /// Output format; JSON is one object per line, whose `event` is `ready`, `node_exited` or
    /// `stopped`.
    #[arg(long, value_enum, value_name = "FORMAT", default_value = "text")]
    output: OutputFormat,
    /// A command to run against the temporary cluster, with its arguments.
    #[arg(last = true, requires = "temporary")]
    command: Vec<OsString>,
    /// Run as the process that cleans up after the temporary cluster with this id.
    #[arg(long, hide = true, exclusive = true)]
    clean_up_after: Option<Uuid>,
    /// Run as the process that shows whether a signal went to the whole process group.
    #[arg(long, hide = true, exclusive = true)]
    witness_signals: bool,
}

impl DevArguments {
    /// Reads the file before any node starts, so that a mistake in it costs no time.
    fn contents(&self) -> Result<Option<ClusterContents>, CommandFailure> {
        let contents = self.apply.as_deref().map(read_contents).transpose();
        contents.map_err(|failure| CommandFailure(failure.to_string()))
    }
}

pub(super) fn run(arguments: &DevArguments) -> Result<ExitCode, CommandFailure> {
    if let Some(id) = arguments.clean_up_after {
        temporary::clean_up_after(id)?;
    } else if arguments.witness_signals {
        forwarding::witness();
    } else if let Some(command) = UserCommand::of(&arguments.command) {
        let ran = run_async(1, Box::pin(run_for_command(arguments, &command)));
        return Ok(ran.unwrap_or_else(|failure| command::cluster_failed(&failure)));
    } else if arguments.temporary {
        run_async(1, Box::pin(run_temporary(arguments)))?;
    } else {
        run_async(0, Box::pin(run_kept(arguments)))?;
    }
    Ok(ExitCode::SUCCESS)
}

async fn run_kept(arguments: &DevArguments) -> Result<(), CommandFailure> {
    let (data, reporter) = (&arguments.data, Reporter::on_stdout(arguments.output));
    let contents = arguments.contents()?;
    // A cluster that is running here also holds the ports, but choosing others would not help.
    let early_lock = data.exists().then(|| kept_data::lock(data)).transpose()?;
    let earlier = kept_data::earlier_config(data);
    let (base_port, earlier_nodes) =
        kept_data::base_port_and_nodes(data, earlier.as_ref(), arguments.base_port)?;
    let bucket = bucket::choose(arguments.bucket.as_deref(), earlier.as_ref(), data)?;
    let nodes = arguments.nodes.or(earlier_nodes).unwrap_or(DEFAULT_NODES);
    let mut asked_to_stop = pin!(process::asked_to_stop()?);
    let is_secured = arguments.secure || data.join(cluster::CERTIFICATES).exists();
    let most_nodes = nodes.max(earlier_nodes.unwrap_or(0));
    let ports = ReservedPorts::from_base(base_port, most_nodes, is_secured)?;
    let _lock = early_lock.map_or_else(|| kept_data::lock(data), Ok)?;
    if let Some(port) = ports.moved_kafka_port().filter(|_| base_port == DEFAULT_PORT) {
        print_note!(
            "warning: another program uses Kafka's default port, so point your Kafka clients at \
             bootstrap.servers=localhost:{port}"
        );
    }
    let prepare = |count: u16| {
        DevCluster::prepare(data, &ports.nodes[..count.into()], is_secured, bucket.clone())
    };
    if let Some(earlier) = earlier_nodes.filter(|earlier| *earlier != nodes) {
        let mut cluster = prepare(earlier)?;
        reporter.resizing(earlier, nodes);
        let resized = tokio::select! {
            () = &mut asked_to_stop => None,
            resized = members::resize(&mut cluster.local, cluster.admin.as_deref(), nodes) => Some(resized),
        };
        cluster.local.stop().await;
        if resized.transpose()?.is_none() {
            reporter.stopped(Some(data));
            return Ok(());
        }
    }
    let mut cluster = prepare(nodes)?;
    cluster.contents = contents;
    let served = serve_until(asked_to_stop, &mut cluster, reporter).await;
    reporter.stopped(Some(data));
    served
}

async fn run_temporary(arguments: &DevArguments) -> Result<(), CommandFailure> {
    let reporter = Reporter::on_stdout(arguments.output);
    let asked_to_stop = pin!(process::asked_to_stop()?);
    let served = with_temporary_cluster(arguments, async |cluster, _| {
        serve_until(asked_to_stop, cluster, reporter).await
    });
    let served = served.await?;
    reporter.stopped(None);
    served
}

async fn run_for_command(
    arguments: &DevArguments,
    command: &UserCommand<'_>,
) -> Result<ExitCode, CommandFailure> {
    let reporter = Reporter::beside_command(arguments.output);
    // From here on, no signal ends this process before it has cleaned up.
    let signals = process::listen_for_signals()?;
    let ran = with_temporary_cluster(arguments, async |cluster, folder| {
        command.run(cluster, folder, signals, reporter).await
    });
    let ran = ran.await?;
    reporter.stopped(None);
    ran
}

/// Prepares a temporary cluster for `work`, and removes it afterwards whatever has happened.
async fn with_temporary_cluster<T>(
    arguments: &DevArguments,
    work: impl AsyncFnOnce(&mut DevCluster, &TemporaryFolder) -> T,
) -> Result<T, CommandFailure> {
    let (base_port, is_secured) = (arguments.base_port.unwrap_or(FREE), arguments.secure);
    let nodes = arguments.nodes.unwrap_or(TEMPORARY_NODES);
    let contents = arguments.contents()?;
    let ports = ReservedPorts::from_base(base_port, nodes, is_secured)?;
    let folder = TemporaryFolder::create().await?;
    let worked = async {
        let bucket = bucket::choose(arguments.bucket.as_deref(), None, folder.path())?;
        let mut cluster = DevCluster::prepare(folder.path(), &ports.nodes, is_secured, bucket)?;
        cluster.make_temporary(&folder)?;
        cluster.contents = contents;
        let outcome = work(&mut cluster, &folder).await;
        cluster.local.stop().await;
        Ok(outcome)
    };
    let outcome = worked.await;
    folder.remove().await;
    outcome
}

/// Runs the cluster until it is asked to stop, or all its nodes are down.
async fn serve_until(
    asked_to_stop: Pin<&mut impl Future<Output = ()>>,
    cluster: &mut DevCluster,
    reporter: Reporter,
) -> Result<(), CommandFailure> {
    reporter.starting(cluster);
    let serving = async {
        let started = Instant::now();
        cluster.start().await?;
        reporter.ready(cluster, started.elapsed()).await;
        Err(restarts::until_all_are_down(&mut cluster.local, reporter).await)
    };
    let served = tokio::select! {
        () = asked_to_stop => Ok(()),
        served = serving => served,
    };
    reporter.stopping();
    cluster.local.stop().await;
    served
}
