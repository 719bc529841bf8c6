//! `waymark node`: runs one node until shutdown is requested. Owns process setup and exit.

use std::io;
use std::net::ToSocketAddrs as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::{BoxFuture, OptionFuture};
use waymark_client::cli::{OutputFormat, read_text_file};
use waymark_node::config::Config;
use waymark_node::config::kafka::converted_properties;
use waymark_node::env::{Compute, Env, Random, SystemClock};
use waymark_node::node::{self, Listeners, MetricsListener, NodeError};
use waymark_node::storage::real_disk::RealDisk;
use waymark_node::storage::tables::SledTables;
use waymark_proto::tcp::is_temporary;
use waymark_proto::transport::TcpDial;

use super::{
    CommandFailure, address, console, data_owner, defaults, dev, process, run_async, telemetry,
    usage, volume,
};

/// `EX_CONFIG` of sysexits.h: a supervisor need not start the node again before someone has changed
/// its configuration or its data directory.
const REFUSED: u8 = 78;
const LOOPBACK: &str = "127.0.0.1";
const OF_KAFKA: &str = "this is the configuration of a Kafka broker, but a node needs a TOML file. \
                        `waymark node --config` prints the equivalent file to standard output: \
                        save it, review it, and use it instead";

/// The cause of an unrequested node exit.
#[derive(Debug)]
pub(super) enum NodeFailure {
    /// A restart may help.
    Passing(CommandFailure),
    /// A restart would fail the same way.
    Permanent(CommandFailure),
}

impl From<CommandFailure> for NodeFailure {
    fn from(failure: CommandFailure) -> Self {
        Self::Passing(failure)
    }
}

impl From<NodeFailure> for CommandFailure {
    fn from(failure: NodeFailure) -> Self {
        let (NodeFailure::Passing(failure) | NodeFailure::Permanent(failure)) = failure;
        failure
    }
}

impl From<NodeError> for NodeFailure {
    fn from(error: NodeError) -> Self {
        let failure = CommandFailure(error.to_string());
        if error.is_permanent() { Self::Permanent(failure) } else { Self::Passing(failure) }
    }
}

impl NodeFailure {
    /// Moves the message to the log, because consumers of JSON logs read nothing else. No level
    /// hides it.
    fn logged(mut self) -> Self {
        let (Self::Passing(failure) | Self::Permanent(failure)) = &mut self;
        telemetry::unfiltered_json(|| {
            tracing::error!(error = %failure, "the node is exiting with an error");
        });
        failure.0.clear();
        self
    }

    /// Prints the message to standard error unless it was logged, and returns the exit code.
    pub(super) fn report(&self) -> ExitCode {
        let (Self::Passing(failure) | Self::Permanent(failure)) = self;
        if !failure.0.is_empty() {
            print_note!("error: {failure}");
        }
        match self {
            Self::Passing(_) => ExitCode::FAILURE,
            Self::Permanent(_) => ExitCode::from(REFUSED),
        }
    }
}

/// Run a node until it receives SIGTERM, SIGHUP or Ctrl-C.
///
/// Settings come from the configuration file, and environment variables of the form
/// `WAYMARK_SECTION_KEY` override them. The exit code is 0 after a requested shutdown, 78 if the
/// configuration or the data directory must be fixed (a restart will not help), and 1 for any other
/// failure.
#[derive(Debug, clap::Args)]
pub(crate) struct NodeArguments {
    /// Configuration file (TOML); if omitted, the defaults and the environment apply.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Print every setting with its description, valid range and default, and exit.
    #[arg(long)]
    print_defaults: bool,
    /// Output format; `json` sets `log.format`, and prints the defaults as one object.
    #[arg(long, value_enum, value_name = "FORMAT", default_value = "text")]
    output: OutputFormat,
    /// Stop when standard input closes, so that this node never outlives its parent process.
    #[arg(long, hide = true)]
    until_stdin_closes: bool,
    /// Then exit at once, because the data is thrown away.
    #[arg(long, hide = true, requires = "until_stdin_closes")]
    disposable: bool,
}

pub(super) fn run(arguments: &NodeArguments) -> Result<(), NodeFailure> {
    if arguments.print_defaults {
        defaults::print(arguments.output);
        return Ok(());
    }
    let read = read_with_slips(arguments.config.as_deref(), None, |file| {
        print_line!("{}", file.trim_end())
    });
    let (mut config, slips) = read.map_err(NodeFailure::Permanent)?;
    if arguments.output == OutputFormat::Json {
        "json".clone_into(&mut config.log.format);
    }
    telemetry::start(&config.log).map_err(NodeFailure::Permanent)?;
    slips.iter().for_each(|slip| tracing::warn!("{slip}"));
    let is_json = config.log.format == "json";
    let with_format = |failure: NodeFailure| if is_json { failure.logged() } else { failure };
    volume::check(&config).map_err(NodeFailure::Permanent).map_err(with_format)?;
    advertise_reachable_addresses(&mut config);
    config.fit_open_files(process::raise_open_files());
    let borrowed_data = data_owner::borrow(Path::new(&config.node.data));
    let ended: Result<(), NodeFailure> = run_async(config.node.threads, async {
        let asked = process::asked_to_stop()?;
        let orphaned = arguments.until_stdin_closes.then(process::stdin_closed).transpose()?;
        let orphaned = OptionFuture::from(orphaned).shared();
        if arguments.disposable {
            // A task of its own, because a node heeds `stop` only once it has started.
            tokio::spawn(orphaned.clone().map(|_| std::process::exit(0)));
        }
        let stop = async move {
            tokio::select! {
                () = asked => {}
                Some(()) = orphaned => {}
            }
            tracing::info!("shutdown requested");
        };
        serve(&config, stop.boxed()).await
    });
    if let Some(Err(error)) = borrowed_data.map(data_owner::give_back) {
        tracing::warn!(%error, "cannot return the files to the owner of the data directory");
    }
    ended.map_err(with_format)
}

/// Returns this machine's name, or its loopback address if that name does not resolve. An outage of
/// DNS must not make a node tell other machines that address.
pub(super) fn machine_name(configs: &[Config]) -> String {
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    let resolves = (name.as_str(), 0).to_socket_addrs().map(|mut found| found.next().is_some());
    name_or_loopback(name, resolves, configs)
}

fn name_or_loopback(name: String, resolves: io::Result<bool>, configs: &[Config]) -> String {
    let has_remote_seed = configs.iter().any(Config::has_remote_seed);
    let is_known = resolves.unwrap_or_else(|error| is_temporary(&error) && has_remote_seed);
    if is_known { name } else { LOOPBACK.to_owned() }
}

/// Advertises the host name in place of `0.0.0.0`, which clients and peers cannot connect to.
fn advertise_reachable_addresses(config: &mut Config) {
    // A look-up may take seconds, so it is made only if an address would otherwise lack its host.
    let without_name = config.clone().derive_addresses("");
    let needs_name = without_name.iter().any(|derived| derived.advertised.starts_with(':'));
    let machine =
        if needs_name { machine_name(std::slice::from_ref(config)) } else { String::new() };
    for (derived, unnamed) in config.derive_addresses(&machine).into_iter().zip(without_name) {
        let host = match unnamed.advertised.starts_with(':') {
            true if machine == LOOPBACK => {
                "the loopback address (this machine's host name does not resolve)"
            }
            true => "this machine's host name",
            false => "the host of the node's other address",
        };
        tracing::warn!(
            configured = derived.configured,
            advertised = derived.advertised,
            "a wildcard address cannot be advertised, so {host} is advertised instead; \
             set {} to override it",
            derived.setting
        );
    }
    if let Some(address) = config.shared_kafka_address() {
        tracing::warn!(
            address,
            "several nodes are advertised at the same Kafka address, so Kafka clients cannot reach \
             all partitions; set `kafka` for each node in cluster.nodes"
        );
    }
}

/// Reads a node's configuration from a file, with overrides from the environment.
pub(super) fn read(path: Option<&Path>) -> Result<Config, CommandFailure> {
    read_with_slips(path, None, |_| {}).map(|(config, _)| config)
}

/// Like [`read`], for a node that is about to get its certificates: its settings may ask for TLS
/// already. The result's `tls.dir` means nothing.
pub(super) fn read_before_certificates(path: Option<&Path>) -> Result<Config, CommandFailure> {
    read_with_slips(path, Some("certs"), |_| {}).map(|(config, _)| config)
}

/// Like [`read`], and also returns warnings about input that was probably meant otherwise. If the
/// file is that of a Kafka broker, it fails after passing the equivalent file to `show_converted`.
fn read_with_slips(
    path: Option<&Path>,
    tls_dir: Option<&str>,
    show_converted: fn(&str),
) -> Result<(Config, Vec<String>), CommandFailure> {
    let text = match path {
        Some(path) => read_text_file(path).map_err(|error| CommandFailure(error.to_string()))?,
        None => String::new(),
    };
    let source = path.map_or_else(|| "environment".to_owned(), |path| path.display().to_string());
    let (mut environment, mut unreadable) = (Vec::new(), Vec::new());
    for (name, value) in std::env::vars_os() {
        match (name.into_string(), value.into_string()) {
            // These would count as misspelt settings, such as `registry.url`.
            (Ok(name), _) if dev::is_for_applications(&name) => {}
            (Ok(name), Ok(value)) => environment.push((name, value)),
            (Ok(name), Err(_)) if name.starts_with("WAYMARK_") => {
                unreadable
                    .push(format!("the variable {name} is ignored: write its value in UTF-8"));
            }
            _ => {}
        }
    }
    environment.extend(tls_dir.map(|dir| ("WAYMARK_TLS_DIR".to_owned(), dir.to_owned())));
    let parsed = Config::parse_on_volume(&text, environment, volume::size_of);
    let (mut config, slips) = parsed.map_err(|error| match converted_properties(&text) {
        Some(file) => {
            show_converted(&file);
            CommandFailure::because(source, OF_KAFKA)
        }
        None => CommandFailure::because(source, error),
    })?;
    if let Some(path) = path {
        super::cert::find_copied_folder(&mut config, path);
    }
    Ok((config, [slips, unreadable].concat()))
}

fn no_disk(config: &Config, error: &io::Error) -> NodeFailure {
    let what = format!("node.data = {:?}", config.node.data);
    match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem | io::ErrorKind::PermissionDenied => {
            NodeFailure::Permanent(CommandFailure(format!(
                "{what}: {error}: the node must be able to write there; make the directory \
                 writable, or configure another one"
            )))
        }
        _ => CommandFailure::because(what, error).into(),
    }
}

/// Builds the production environment of a node, with exclusive access to its data directory.
pub(super) fn environment(config: &Config) -> Result<Env, NodeFailure> {
    let open = if config.store.portable_io { RealDisk::open_portable } else { RealDisk::open };
    let disk = open(&config.node.data).map_err(|error| no_disk(config, &error))?;
    let disk = disk.freeing_gradually(config.store.min_free_bytes.0);
    let tables = SledTables::in_folder(PathBuf::from(&config.node.data).join("tables"));
    Ok(Env {
        clock: Arc::new(SystemClock),
        random: Arc::new(Random::from_os()),
        compute: Compute::Threads,
        disk: Arc::new(disk),
        tables: Arc::new(tables),
        dial: Arc::new(TcpDial),
        bucket: node::open_bucket(config).map_err(|error| CommandFailure(error.message))?,
    })
}

async fn serve(config: &Config, stop: BoxFuture<'_, ()>) -> Result<(), NodeFailure> {
    let metrics = match config.metrics.listens_at() {
        Some(at) => {
            let incoming = address::bind("metrics.address", at).await?;
            Some(MetricsListener { incoming, usage: usage::now })
        }
        None => None,
    };
    let mut kafka = Vec::new();
    for listener in config.all_kafka_listeners() {
        let is_first = kafka.is_empty() && config.listen.kafka_at().is_some();
        let setting = if is_first { "listen.kafka" } else { "listen.kafka_listeners.address" };
        kafka.push(address::bind(setting, &listener.address).await?);
    }
    let registry = match config.registry.listens_at() {
        Some(at) => Some(address::bind("registry.address", at).await?),
        None => None,
    };
    let http = match config.apps.listens_at() {
        Some(at) => Some(address::bind("apps.http_address", at).await?),
        None => None,
    };
    let listeners = Listeners {
        client: address::bind("listen.client", &config.listen.client).await?,
        peer: address::bind("listen.peer", &config.listen.peer).await?,
        metrics,
        kafka,
        registry,
        http,
    };
    let env = environment(config)?;
    console::start_beside(config)?;
    Ok(node::run(config, env, listeners, stop).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTAGE: &str = "Temporary failure in name resolution";

    /// Returns the name after a failed look-up, for one configuration for each seed.
    fn name_after(failure: &str, seeds: &[&str]) -> String {
        let with_seed = |seed: &&str| {
            let mut config = Config::default();
            config.cluster.seeds.push((*seed).to_owned());
            config
        };
        let configs: Vec<Config> = seeds.iter().map(with_seed).collect();
        name_or_loopback("own".to_owned(), Err(io::Error::other(failure)), &configs)
    }

    #[test]
    fn a_node_with_a_remote_seed_keeps_its_name_while_dns_is_down() {
        assert_eq!(name_after(OUTAGE, &["other:7101"]), "own");
        assert_eq!(name_after(OUTAGE, &["localhost:7101"]), "127.0.0.1");
        assert_eq!(name_after("Name or service not known", &["other:7101"]), "127.0.0.1");
    }

    #[test]
    fn certificates_get_the_name_if_any_of_their_nodes_would_keep_it() {
        assert_eq!(name_after(OUTAGE, &["localhost:7101", "other:7101"]), "own");
    }
}
