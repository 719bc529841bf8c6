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
use waymark_client::cli::{OutputFormat, read_text_file};
use waymark_proto::suggested_command::SuggestedCommand;

pub(super) use self::authority::Authority;
use self::authority::Issued;
pub(super) use self::files::{CA, CERTIFICATE, KEY};
pub(super) use self::settings::{ADMIN, JAVA, LIBRDKAFKA, PROFILE, find_copied_folder, secured};
use self::show::Described;
use super::CommandFailure;

#[derive(Debug, Args)]
pub(crate) struct CaFolder {
    /// Folder of the CA and of all certificates.
    #[arg(value_name = "FOLDER")]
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
    /// Make a CA, and certificates for all nodes and for the user admin.
    ///
    /// The CA lasts ten years, and a certificate one. A second run makes what is missing, and
    /// renews what expires within 30 days.
    Init {
        #[command(flatten)]
        ca: CaFolder,
        /// A node's configuration. Give that of each node, unless one lists them all. Each given
        /// file gets a secured copy in its node's folder.
        #[arg(long, value_name = "FILE")]
        config: Vec<PathBuf>,
        /// A further name or IP address of all nodes, such as a load balancer's.
        #[arg(long, value_name = "NAME", value_parser = host)]
        host: Vec<String>,
        /// Require TLS and a credential for /metrics too, which shows all names of topics.
        #[arg(long)]
        secure_metrics: bool,
    },
    /// Make the certificate of a node, or add host names to it.
    Node {
        #[command(flatten)]
        ca: CaFolder,
        /// The node's id. Several nodes share one certificate.
        #[arg(required = true, value_name = "ID", value_parser = clap::value_parser!(u32).range(1..))]
        nodes: Vec<u32>,
        /// A name or IP address by which clients reach the node.
        #[arg(long, value_name = "NAME", value_parser = host)]
        host: Vec<String>,
    },
    /// Make the certificate of a user, with settings for commands, librdkafka and Java.
    User {
        #[command(flatten)]
        ca: CaFolder,
        /// The user's name.
        #[arg(value_name = "NAME", value_parser = user)]
        name: String,
    },
    /// Replace the certificates that expire within 30 days, or that an older CA has issued.
    Renew {
        #[command(flatten)]
        ca: CaFolder,
        /// Replace all certificates.
        #[arg(long)]
        all: bool,
    },
    /// Add a new CA beside the old one.
    Rotate {
        #[command(flatten)]
        ca: CaFolder,
        /// Remove the old CA instead, once no certificate is from it.
        #[arg(long)]
        retire: bool,
    },
    /// Describe certificates; exit code 1 if one cannot be used.
    Show {
        /// A PEM file, or the folder of a node, a user or the CA.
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
        .ok_or_else(|| "write one name or IP address, without a port".to_owned())
}

fn user(text: &str) -> Result<String, String> {
    let name = text.strip_prefix("User:").unwrap_or(text);
    let is_plain = name.chars().all(|it| it.is_alphanumeric() || "-._@".contains(it));
    let is_legal = is_plain && (1..=64).contains(&name.len()) && name != "ANONYMOUS";
    is_legal
        .then(|| name.to_owned())
        .ok_or_else(|| "write up to 64 letters, digits and - . _ @".to_owned())
}

const HAND_OUT: &str =
    "Copy each folder to its holder. Nodes and Rust clients take it within 10 s.";

const HAND_OUT_RENEWED: &str = "Copy each folder's .crt, .key and .pem files to its holder, whose \
    settings stay as they are. Nodes and Rust clients take them within 10 s.";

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
            let of_admin =
                read_text_file(&authority.folder_of_user(ADMIN).join(PROFILE)).unwrap_or_default();
            let bootstrap =
                of_admin.split_inclusive('\n').find(|line| line.starts_with("bootstrap."));
            settings::write_for_user(&issued.folder, bootstrap.unwrap_or_default())?;
            let allow = SuggestedCommand::new("acl allow").operand(name);
            (ca, vec![issued], format!("Give the user its rights with `{allow}`."))
        }
        FolderCommand::Renew { ca, all } => {
            let authority = Authority::open(&ca.folder)?;
            let issued = authority.renew(|holder| all || authority.is_of_older_ca(holder))?;
            let next = if issued.is_empty() { "No certificate is due." } else { HAND_OUT_RENEWED };
            (ca, issued, next.to_owned())
        }
        FolderCommand::Rotate { ca, retire: false } => {
            Authority::open(&ca.folder)?.rotate()?;
            let next = "ca.crt now has a new CA too. Copy it to every node and client, then run `waymark cert renew`.";
            (ca, Vec::new(), next.to_owned())
        }
        FolderCommand::Rotate { ca, retire: true } => {
            Authority::open(&ca.folder)?.retire()?;
            (
                ca,
                Vec::new(),
                "ca.crt now has only the newest CA. Copy it to every node and client.".to_owned(),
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
