//! `waymark cert`: keeps a cluster's CA and certificates in one folder. Only `revoke` calls a node:
//! operators hand the files out, and nodes and clients read them again by themselves.

mod authority;
mod files;
mod init;
mod issue_log;
pub(super) mod revoke;
mod settings;
mod show;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use waymark_client::cli::OutputFormat;
use waymark_proto::suggested_command::SuggestedCommand;

pub(super) use self::authority::Authority;
use self::authority::Issued;
pub(super) use self::files::{CA, CERTIFICATE, KEY};
pub(super) use self::settings::{ADMIN, JAVA, LIBRDKAFKA, PROFILE, find_copied_folder, secured};
use self::show::Described;
use super::CommandFailure;

#[derive(Debug, Args)]
pub(crate) struct CaFolder {
    /// Directory that contains the CA and all certificates.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Output format.
    #[arg(long, value_enum, value_name = "FORMAT", default_value = "text")]
    output: OutputFormat,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CertCommand {
    #[command(flatten)]
    Folder(FolderCommand),
    #[command(flatten)]
    Revocation(revoke::RevocationCommand),
}

#[derive(Debug, Subcommand)]
pub(crate) enum FolderCommand {
    /// Create a CA, and certificates for all nodes and for the user admin.
    ///
    /// The CA is valid for ten years, and each certificate for one year. If you run the command
    /// again, it creates any missing certificates and renews those that expire within 30 days.
    Init {
        #[command(flatten)]
        ca: CaFolder,
        /// A node's configuration file. Pass one for each node, unless one file lists all nodes. A
        /// copy of each file, with security enabled, is written to that node's directory.
        #[arg(long, value_name = "FILE")]
        config: Vec<PathBuf>,
        /// An additional host name or IP address for all nodes, such as that of a load balancer.
        #[arg(long, value_name = "NAME", value_parser = host)]
        host: Vec<String>,
        /// Also require TLS and authentication for /metrics, which exposes all topic names.
        #[arg(long)]
        secure_metrics: bool,
    },
    /// Create a certificate for a node, or add host names to its certificate.
    Node {
        #[command(flatten)]
        ca: CaFolder,
        /// The node's id. If you specify several nodes, they share one certificate.
        #[arg(required = true, value_name = "ID", value_parser = clap::value_parser!(u32).range(1..))]
        nodes: Vec<u32>,
        /// A host name or IP address that clients use to reach the node.
        #[arg(long, value_name = "NAME", value_parser = host)]
        host: Vec<String>,
    },
    /// Create a certificate for a user, with client settings for this CLI, librdkafka and Java.
    User {
        #[command(flatten)]
        ca: CaFolder,
        /// The user's name.
        #[arg(value_name = "NAME", value_parser = user)]
        name: String,
    },
    /// Renew the certificates that expire within 30 days or were issued by an older CA.
    Renew {
        #[command(flatten)]
        ca: CaFolder,
        /// Renew all certificates.
        #[arg(long)]
        all: bool,
    },
    /// Start a CA rotation by adding a new CA alongside the old one.
    Rotate {
        #[command(flatten)]
        ca: CaFolder,
        /// Finish the rotation by removing the old CA, after all of its certificates have been
        /// renewed.
        #[arg(long)]
        retire: bool,
    },
    /// Show the details of certificates; exits with 1 if any of them is unusable.
    Show {
        /// A PEM file, or the directory of a node, a user or the CA.
        #[arg(value_name = "PATH")]
        path: PathBuf,
        /// Output format.
        #[arg(long, value_enum, value_name = "FORMAT", default_value = "text")]
        output: OutputFormat,
    },
}

fn host(text: &str) -> Result<String, String> {
    let text = text.trim_matches(['[', ']']);
    let is_name = !text.is_empty()
        && text.chars().all(|it| it.is_ascii_alphanumeric() || "-._*".contains(it));
    let is_host = is_name || text.parse::<std::net::IpAddr>().is_ok();
    is_host
        .then(|| text.to_owned())
        .ok_or_else(|| "specify one host name or IP address, without a port".to_owned())
}

fn user(text: &str) -> Result<String, String> {
    let name = text.strip_prefix("User:").unwrap_or(text);
    let is_plain = name.chars().all(|it| it.is_alphanumeric() || "-._@".contains(it));
    let is_legal = is_plain && (1..=64).contains(&name.len()) && name != "ANONYMOUS";
    is_legal
        .then(|| name.to_owned())
        .ok_or_else(|| "write up to 64 letters, digits and - . _ @".to_owned())
}

const HAND_OUT: &str = "Copy each directory to the node or user that it belongs to. Nodes and Rust \
    clients reload the files within 10 s.";

const HAND_OUT_RENEWED: &str = "Copy the .crt, .key and .pem files in each directory to the node \
    or user that they belong to; no settings need to change. Nodes and Rust clients reload the \
    files within 10 s.";

pub(super) fn run(command: FolderCommand) -> Result<(), CommandFailure> {
    let mut notes = Vec::new();
    let (ca, issued, next) = match command {
        FolderCommand::Show { path, output } => return show(&path, output),
        FolderCommand::Init { ca, config, host, secure_metrics } => {
            let outcome = init::run(&ca.folder, &config, &host, secure_metrics)?;
            notes = outcome.notes;
            (ca, outcome.issued, outcome.next)
        }
        FolderCommand::Node { ca, nodes, host } => {
            let issued = Authority::open(&ca.folder)?.issue_to_nodes(&nodes, &host)?;
            (ca, vec![issued], HAND_OUT.to_owned())
        }
        FolderCommand::User { ca, name } => {
            let authority = Authority::open(&ca.folder)?;
            let issued = authority.issue_to_user(&name)?;
            let bootstrap = settings::bootstrap_line(&authority.folder_of_user(ADMIN));
            settings::write_for_user(&issued.folder, &bootstrap.unwrap_or_default())?;
            let allow = SuggestedCommand::new("acl allow").operand(name).operand("read");
            let allow = allow.option("topic", "TOPIC");
            (ca, vec![issued], format!("Grant the user permissions, for example with `{allow}`."))
        }
        FolderCommand::Renew { ca, all } => {
            let authority = Authority::open(&ca.folder)?;
            let issued = authority.renew(|holder| all || authority.is_of_older_ca(holder))?;
            let next = if issued.is_empty() {
                "No certificate is due for renewal."
            } else {
                HAND_OUT_RENEWED
            };
            (ca, issued, next.to_owned())
        }
        FolderCommand::Rotate { ca, retire: false } => {
            Authority::open(&ca.folder)?.rotate()?;
            let next = "ca.crt now also contains a new CA. Copy it to every node and client, then \
                run `waymark cert renew`.";
            (ca, Vec::new(), next.to_owned())
        }
        FolderCommand::Rotate { ca, retire: true } => {
            Authority::open(&ca.folder)?.retire()?;
            (
                ca,
                Vec::new(),
                "ca.crt now contains only the newest CA. Copy it to every node and client."
                    .to_owned(),
            )
        }
    };
    let written = issued.into_iter().map(|Issued { folder, certificate }| Described {
        file: folder.join(CERTIFICATE).display().to_string(),
        certificate,
        problem: None,
    });
    print(&written.collect::<Vec<_>>(), &next, ca.output);
    for note in notes {
        print_note!("note: {note}");
    }
    Ok(())
}

fn print(all: &[Described], next: &str, output: OutputFormat) {
    if output == OutputFormat::Json {
        let all: Value = all.iter().map(Described::json).collect();
        return print_json!(json!({ "certificates": all }));
    }
    let parts = all.iter().map(Described::text).chain((!next.is_empty()).then(|| next.to_owned()));
    print_line!("{}", parts.collect::<Vec<_>>().join("\n\n"));
}

fn show(path: &Path, output: OutputFormat) -> Result<(), CommandFailure> {
    let all = show::describe(path)?;
    print(&all, "", output);
    let first = all.into_iter().find_map(|it| Some(CommandFailure::because(it.file, it.problem?)));
    first.map_or(Ok(()), Err)
}
