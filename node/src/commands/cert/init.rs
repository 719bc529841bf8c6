//! `cert init`: gives every node of the given configurations a certificate and secured settings,
//! and says what these leave open.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use waymark_client::cli::read_text_file;
use waymark_node::config::{Config, TlsUse};
use waymark_proto::suggested_command::{SuggestedCommand, shell_word};

use super::authority::{Authority, Issued};
use super::files::{self, Readers};
use super::settings::{self, ADMIN, PROFILE, secured};
use crate::commands::{CommandFailure, node};

/// What `cert init` has done.
pub(super) struct Initialized {
    pub(super) issued: Vec<Issued>,
    /// What the operator does next.
    pub(super) next: String,
    pub(super) notes: Vec<String>,
}

/// Reads the files, or the defaults if there is none. The environment overrides both.
fn read_configs(files: &[PathBuf]) -> Result<Vec<Config>, CommandFailure> {
    if files.is_empty() {
        return Ok(vec![node::read_before_certificates(None)?]);
    }
    let (mut configs, mut by_node) = (Vec::new(), BTreeMap::new());
    for file in files {
        let config = node::read_before_certificates(Some(file))?;
        let id = config.node.id;
        if let Some(other) = by_node.insert(id, file).filter(|other| *other != file) {
            let why = format!(
                "{} also configures node {id}: give each node its own node.id",
                other.display()
            );
            return Err(CommandFailure::because(file.display(), why));
        }
        configs.push(config);
    }
    Ok(configs)
}

pub(super) fn run(
    folder: &Path,
    files: &[PathBuf],
    hosts: &[String],
    secures_metrics: bool,
) -> Result<Initialized, CommandFailure> {
    let (mut configs, mut notes) = (read_configs(files)?, Vec::new());
    let machine = node::machine_name(&configs);
    let authority = Authority::open_or_create(folder)?;
    let copy_for = |node| authority.folder_of_nodes(&[node]).join("node.toml");
    for config in &mut configs {
        let is_listed = !config.nodes.is_empty();
        let derived = config.derive_addresses(&machine);
        let is_guessed =
            derived.iter().any(|address| address.advertised.starts_with(&format!("{machine}:")));
        if is_guessed && !is_listed && hosts.is_empty() {
            notes.push(of_guessed_host(folder, config.node.id, &machine));
        }
        let earlier = read_text_file(&copy_for(config.node.id)).unwrap_or_default();
        if secures_metrics || settings::secures_metrics(&earlier) {
            config.tls.metrics = TlsUse::Required;
        }
    }
    notes.extend(of_unknown_seeds(&configs).into_iter().chain(of_open_metrics(&configs)));
    let admin = authority.folder_of_user(ADMIN);
    // Without configuration files, the nodes' addresses are only defaults.
    let known_nodes = settings::bootstrap_line(&admin).filter(|_| files.is_empty());
    let issued = authority.complete(&configs, hosts)?;
    if let Some(bootstrap) = known_nodes {
        settings::write_for_user(&admin, &bootstrap)?;
    }
    let metrics = if secures_metrics { ", tls.metrics = \"required\"" } else { "" };
    let mut lines = vec![format!(
        "Keep {} off the nodes. Copy each node's directory to that node, and configure these \
         settings:\n\n  tls.dir = that directory, auth.mode = \"enforce\", auth.super_users = \
         [\"User:{ADMIN}\"]{metrics}",
        authority.folder().join("ca.key").display()
    )];
    for (file, config) in files.iter().zip(&configs) {
        let (id, text) = (config.node.id, read_text_file(file).unwrap_or_default());
        let own_folder = authority.folder_of_nodes(&[id]);
        let copy = copy_for(id);
        // An operator's choice stays, whether it is in the given file or in the earlier copy.
        let earlier = read_text_file(&copy).unwrap_or_default();
        let chosen = settings::tls_dir_in(&text).or_else(|| settings::tls_dir_in(&earlier));
        let tls_dir = chosen.unwrap_or_else(|| own_folder.clone());
        if tls_dir != own_folder {
            let (from, to) = (own_folder.display(), tls_dir.display());
            notes.push(format!(
                "node {id} keeps its existing tls.dir: copy the files from {from} to {to}"
            ));
        }
        notes.extend(replace_config(&copy, &earlier, &secured(&text, config, &tls_dir)?)?);
        lines.push(format!("  {} contains these settings for node {id}", copy.display()));
    }
    let profile = admin.join(PROFILE);
    let profile = shell_word(&profile.display().to_string());
    lines.push(format!("\nTo run commands as {ADMIN}, pass --profile {profile}"));
    Ok(Initialized { issued, next: lines.join("\n"), notes })
}

/// Overwrites a node's configuration. If that changes a setting, it keeps the earlier text, and
/// returns a note about it.
fn replace_config(
    file: &Path,
    earlier: &str,
    text: &str,
) -> Result<Option<String>, CommandFailure> {
    let previous = file.with_extension("toml.previous");
    let changes_settings = !settings::keeps_all(earlier, text);
    if changes_settings {
        files::write(&previous, earlier, Readers::Everybody)?;
    }
    files::write(file, text, Readers::Everybody)?;
    Ok(changes_settings.then(|| {
        let (file, previous) = (file.display(), previous.display());
        format!("{file} has changed. If you had edited it, copy your edits from {previous}")
    }))
}

fn of_guessed_host(folder: &Path, node: u32, machine: &str) -> String {
    let command = SuggestedCommand::new("cert node").operand(folder.display()).operand(node);
    format!(
        "node {node} advertises no host, so its certificate is for this machine, {machine}. If the \
         node runs on another machine, add that host name with `{}`",
        command.option("host", "NAME")
    )
}

fn of_unknown_seeds(configs: &[Config]) -> Option<String> {
    let known: Vec<String> =
        configs.iter().flat_map(Config::listed_nodes).map(|node| node.peer).collect();
    let seeds = configs.iter().flat_map(|config| &config.cluster.seeds);
    let unknown: BTreeSet<&str> =
        seeds.filter(|seed| !known.contains(seed)).map(String::as_str).collect();
    (!unknown.is_empty()).then(|| {
        format!(
            "none of the configuration files is for the seed {}. Every node needs a certificate, \
             so pass each node's file with --config",
            Vec::from_iter(unknown).join(" or ")
        )
    })
}

fn of_open_metrics(configs: &[Config]) -> Option<String> {
    let mut open = configs.iter().filter(|config| config.tls.metrics != TlsUse::Required);
    let address = open.find_map(|config| config.metrics.listens_at())?;
    Some(format!(
        "/metrics remains unauthenticated, and exposes all topic and group names to anyone who can \
         reach {address}. To require TLS and authentication for it, repeat this command with \
         --secure-metrics, or set tls.metrics = \"required\""
    ))
}

impl Authority {
    /// Issues what the nodes and the first administrator lack, and renews what is due.
    pub(in crate::commands) fn complete(
        &self,
        configs: &[Config],
        hosts: &[String],
    ) -> Result<Vec<Issued>, CommandFailure> {
        let mut issued = self.renew(|_| false)?;
        let present = self.issued()?;
        let held = |folder: &Path| present.iter().find(|holder| holder.folder == folder);
        let (mut nodes, mut bootstrap) = (BTreeMap::new(), Vec::new());
        for config in configs {
            for node in config.listed_nodes() {
                let names = nodes.entry(node.id).or_insert_with(|| {
                    bootstrap.push(node.client);
                    Vec::new()
                });
                names.extend(settings::hosts_of(config, node.id));
            }
        }
        for (node, mut names) in nodes {
            names.extend_from_slice(hosts);
            let own = held(&self.folder_of_nodes(&[node]));
            if own.is_none_or(|own| names.iter().any(|name| !own.certificate.hosts.contains(name)))
            {
                issued.push(self.issue_to_nodes(&[node], &names)?);
            }
        }
        let admin = self.folder_of_user(ADMIN);
        if held(&admin).is_none() {
            issued.push(self.issue_to_user(ADMIN)?);
        }
        settings::write_for_user(&admin, &format!("bootstrap.servers={}\n", bootstrap.join(",")))?;
        Ok(issued)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_configuration_may_ask_for_tls_before_it_has_certificates() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("node.toml");
        std::fs::write(&file, "[listen]\nkafka = '127.0.0.1:9092'\nkafka_protocol = 'SSL'")
            .unwrap();
        assert!(node::read(Some(&file)).is_err(), "a node still needs tls.dir");
        assert!(read_configs(&[file]).unwrap()[0].listen.kafka_protocol.has_tls());
    }
}
