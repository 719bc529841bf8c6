//! `waymark cluster restore`: its arguments, the order of its checks, and its output. `consensus`
//! decides what the data directory gets.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use indicatif::{HumanBytes, ProgressBar};
use serde_json::{Value, json};
use waymark_client::cli::{EXIT_CODES, Failure, HostCommand};
use waymark_client::{Clock as _, SystemClock};
use waymark_node::config::Config;
use waymark_node::consensus::{RestoreError, RestoreOptions, RestorePlan};
use waymark_node::env::Env;
use waymark_node::node::{plan_restore, restore};
use waymark_node::state::access::AccessState;
use waymark_node::state::catalog::LoweredOffset;
use waymark_node::storage::backup::{
    Backup, BackupError, BucketBackup, BundleCheck, BundleDefect, LostGroups, OpenBackup,
    ShardManifest,
};
use waymark_node::storage::bundles::BundleStore;
use waymark_node::storage::disk::Disk;
use waymark_node::storage::tables::MemoryTables;
use waymark_proto::printable::printable;

use super::bucket::{BackupAddress, defects_output, not_found, open_store, refused};
use super::{loss, open_to_read, progress_bar, time_text, unusable};
use crate::commands::data_owner::give_back;
use crate::commands::{CommandFailure, node, volume};

/// Restore a backup into the data directory of one node of a new cluster
///
/// Run this command for every node in cluster.nodes, with the same backup and the same options, and
/// then start the nodes. The new cluster may have more or fewer nodes than the old one. The command
/// verifies every file of the backup before it writes anything. Offloaded records stay in the
/// bucket, where they are copied for the new cluster.
#[derive(Debug, clap::Args)]
#[command(after_help = EXIT_CODES)]
pub(super) struct RestoreArguments {
    /// The directory of the backup
    #[arg(required_unless_present = "bucket")]
    directory: Option<PathBuf>,
    /// Restore this backup from the bucket that --config specifies. If the backup does not exist,
    /// the command lists the available backups
    #[arg(long, value_name = "CLUSTER_ID/NAME", conflicts_with = "directory")]
    #[arg(allow_hyphen_values = true)]
    bucket: Option<BackupAddress>,
    /// Configuration file (TOML) of the node; its data directory must be empty
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// A name for this restore, from which the new cluster id is derived. Use the same name on all
    /// nodes, and a different name for each restore
    #[arg(long, required_unless_present = "dry_run")]
    name: Option<String>,
    /// Set retention.ms=-1 on every topic, to keep records that have expired since the backup was
    /// taken
    #[arg(long)]
    keep_expired: bool,
    /// Read the entire backup, and leave gaps where data is missing, corrupt or archived
    #[arg(long)]
    accept_loss: bool,
    /// Only read the entire backup and show what a restore would change; the data directory is
    /// ignored
    #[arg(long)]
    dry_run: bool,
}

/// A finished backup, wherever it is.
struct SavedBackup {
    /// Its directory or its name, for errors.
    label: PathBuf,
    backup: Backup,
    /// The index as it was read, before any loss was accepted.
    index: Bytes,
    disk: Box<dyn Disk>,
    store: Option<BundleStore>,
}

impl SavedBackup {
    async fn open(config: &Config, arguments: &RestoreArguments) -> Result<Self, Failure> {
        match &arguments.bucket {
            Some(address) => Self::in_bucket(config, address).await,
            None => Self::in_directory(&arguments.directory.clone().unwrap_or_default()).await,
        }
    }

    async fn in_directory(directory: &Path) -> Result<Self, Failure> {
        let missing = || {
            unusable(directory, "the directory does not exist: specify the directory of a backup")
        };
        let disk = open_to_read(directory)?.ok_or_else(missing)?;
        let backup = Backup::load(&disk).await.map_err(|error| unusable(directory, error))?;
        let backup = backup.filter(|backup| backup.manifests().next().is_some());
        let backup = backup.ok_or_else(|| unusable(directory, BackupError::Unfinished))?;
        let index = backup.encode();
        Ok(Self { label: directory.to_owned(), backup, index, disk: Box::new(disk), store: None })
    }

    async fn in_bucket(config: &Config, address: &BackupAddress) -> Result<Self, Failure> {
        let store = open_store(config)?;
        let Some(cluster) = address.cluster else {
            return Err(not_found(&store, "a restore needs --bucket CLUSTER_ID/NAME").await);
        };
        let label = format!("{cluster}/{}", address.name);
        let named = BucketBackup::new(store.clone(), cluster, &address.name).map_err(refused)?;
        let found = named.describe().await.map_err(refused)?;
        let Some(found) = found.filter(|found| found.has_index) else {
            return Err(not_found(&store, &format!("there is no finished backup {label}")).await);
        };
        if found.is_locked {
            print_note!(
                "note: {label} is locked. If the backup command is still running, this restore may \
                 fail, or print a cluster id that differs from that of the other nodes"
            );
        }
        let OpenBackup { backup, disk, .. } = named.open().await.map_err(refused)?;
        let index = backup.encode();
        Ok(Self { label: label.into(), backup, index, disk: Box::new(disk), store: Some(store) })
    }

    fn checking_bar(&self) -> Result<ProgressBar, BackupError> {
        let offloaded: u64 = self.backup.bundles()?.iter().map(|(_, bundle)| bundle.bytes).sum();
        Ok(progress_bar("checking", self.backup.bytes() + offloaded))
    }

    /// Reads everything, and gives up what is lost.
    async fn accept_loss(
        &mut self,
        config: &Config,
        arguments: &RestoreArguments,
    ) -> Result<Vec<BundleDefect>, Failure> {
        let bar = self.checking_bar().map_err(|error| unusable(&self.label, error))?;
        let progress = |bytes| bar.inc(bytes);
        let found =
            self.backup.accept_loss(self.disk.as_ref(), self.store.as_ref(), &progress).await;
        let defects = found.map_err(|error| unusable(&self.label, error))?;
        // Objects also vanish when a share is unmounted, or a run replaces the backup.
        let has_lost = !defects.is_empty() || self.backup.encode() != self.index;
        if has_lost && Self::open(config, arguments).await?.index != self.index {
            return Err(unusable(
                &self.label,
                "the backup was replaced while it was being verified: run the restore again",
            ));
        }
        Ok(defects)
    }

    /// Reads all segments. A restore does not read the bundles, which the store copies itself.
    async fn check(&self, reads_bundles: bool) -> Result<(), BackupError> {
        let bar = self.checking_bar()?;
        let progress = |bytes| bar.inc(bytes);
        self.backup.check(self.disk.as_ref(), &progress).await?;
        let check = if reads_bundles { BundleCheck::Bytes } else { BundleCheck::Sizes };
        match &self.store {
            Some(store) => self.backup.check_bundles(store, check, &progress).await,
            None => Ok(()),
        }
    }
}

pub(super) async fn run(arguments: &RestoreArguments) -> Result<(Value, String), Failure> {
    let of_node = |failure: CommandFailure| HostCommand::unusable(failure.0);
    let config = node::read(arguments.config.as_deref()).map_err(of_node)?;
    let data = Path::new(&config.node.data);
    let mut saved = SavedBackup::open(&config, arguments).await?;
    let label = &saved.label.clone();
    let name = arguments.name.clone().unwrap_or_default();
    let options = RestoreOptions { name, keeps_expired: arguments.keep_expired };
    let plan_for = async |SavedBackup { backup, disk, .. }: &SavedBackup| {
        Box::pin(plan_restore(&config, backup, disk.as_ref(), &options)).await
    };
    // A plan reads the groups, so their loss is accepted before the first one.
    let mut lost_groups = Vec::new();
    if arguments.accept_loss {
        let found = Box::pin(saved.backup.accept_lost_groups(saved.disk.as_ref())).await;
        lost_groups = found.map_err(|error| unusable(label, error))?;
    }
    let plan = plan_for(&saved).await;
    // A plan stops at the first unreadable file, but the operator needs to know all of them.
    if matches!(plan, Err(RestoreError::Backup(BackupError::DamagedFiles(_)))) {
        Box::pin(saved.check(false)).await.map_err(|error| unusable(label, error))?;
    }
    let mut plan = plan.map_err(|error| unusable(label, error))?;
    // The check of a large backup takes hours, so these mistakes are reported before it. But the
    // cluster's id depends on what is lost.
    if !arguments.dry_run {
        check_settings(&config, (!arguments.accept_loss).then_some(&plan))?;
        volume::check_restore(&config, plan.bytes()).map_err(of_node)?;
    }
    if !arguments.dry_run
        && let Some(target) = open_to_read(data)?
    {
        let reserve = config.store.min_free_bytes.0;
        plan.check_disk(&target, reserve).await.map_err(|error| unusable(data, error))?;
    }
    let mut defects = Vec::new();
    if arguments.accept_loss {
        defects = Box::pin(saved.accept_loss(&config, arguments)).await?;
        plan = plan_for(&saved).await.map_err(|error| unusable(label, error))?;
    } else {
        Box::pin(saved.check(arguments.dry_run)).await.map_err(|error| unusable(label, error))?;
    }
    let SavedBackup { backup, disk, .. } = &saved;
    let report = report(backup, &plan, (&defects, &lost_groups), config.node.id, arguments);
    let settings = check_settings(&config, Some(&plan));
    if !arguments.dry_run {
        settings?;
        let env = node::environment(&config).map_err(|failure| of_node(failure.into()))?;
        // Every start rebuilds the tables.
        let env = Env { tables: Arc::new(MemoryTables::default()), ..env };
        let bar = progress_bar("writing", plan.bytes() + plan.offloaded_bytes());
        let progress = |bytes| bar.inc(bytes);
        let written = Box::pin(restore(&config, env, plan, disk.as_ref(), &progress)).await;
        let given_back = give_back(data).map_err(Into::into);
        written.and(given_back).map_err(|error| match error {
            RestoreError::Backup(BackupError::Bucket(_) | BackupError::DamagedBundles(_)) => {
                unusable(label, error)
            }
            _ => unusable(data, error),
        })?;
    } else if let Err(refusal) = settings {
        // Only a note, because people also verify backups with the configuration of a live node.
        print_note!("note: a real restore would refuse this configuration: {refusal}");
    }
    Ok(report)
}

fn check_settings(config: &Config, plan: Option<&RestorePlan>) -> Result<(), Failure> {
    if !config.cluster.seeds.is_empty() {
        let why = "cluster.seeds has no node ids, so each node would form a separate cluster: \
            restore with a configuration that uses cluster.nodes instead";
        return Err(refused(why));
    }
    let Some(plan) = plan else { return Ok(()) };
    let (set, new) = (&config.cluster.id, plan.cluster);
    if set.is_empty() || set.parse() == Ok(new) {
        return Ok(());
    }
    Err(refused(format!(
        "cluster.id is {set}, but a restored cluster has a new id: set it to {new}"
    )))
}

/// Returns the topics from which retention will remove records as soon as the cluster runs.
fn expired_topics<'a>(backup: &Backup, plan: &'a RestorePlan) -> BTreeSet<&'a str> {
    let now = SystemClock.now_ms();
    let expired = |(topic, newest): (_, i64)| {
        let topic = plan.catalog.topic(topic)?;
        let kept_for = topic.settings().retention_ms?;
        (newest >= 0 && newest.saturating_add(kept_for) < now).then_some(topic.name.as_str())
    };
    let segments = backup.manifests().flat_map(ShardManifest::oldest_segments);
    let bundles = plan.bundles.iter().map(|(_, at, bundle)| (at.topic, bundle.date_ms));
    segments.chain(bundles).filter_map(expired).collect()
}

/// Lists who can log in and what each may do: a restore undoes every revocation since the backup.
fn access_lines(access: &AccessState) -> Vec<String> {
    let heading = "Users, passwords, roles and ACLs are restored as they were at the time of the \
        backup. Repeat every later removal, denial, revocation and password change.";
    let users = access.users.keys().map(|user| {
        let kept = access.old_passwords.get(user).into_iter().flatten();
        match kept.map(|old| old.until_ms).max().filter(|end| *end > SystemClock.now_ms()) {
            Some(end) => format!("user {user}, also with an old password until {}", time_text(end)),
            None => format!("user {user}"),
        }
    });
    let roles = access.roles.users().into_iter();
    let roles = roles.map(|(role, holders)| format!("{role}, assigned to {}", holders.join(", ")));
    let acls = access.acls.iter().map(|acl| format!("ACL: {acl}"));
    let mut lines: Vec<String> =
        users.chain(roles).chain(acls).map(|line| format!("  {}", printable(line))).collect();
    if !lines.is_empty() {
        lines.insert(0, heading.to_owned());
    }
    lines
}

fn lowered_output(
    LoweredOffset { group, topic, partition, from, to }: &LoweredOffset,
) -> (Value, String) {
    let json = json!({
        "group": group, "topic": topic, "partition": partition, "from": from, "to": to,
    });
    let line = format!(
        "  group {group:?}: the offset of {topic}/{partition} drops from {from} to the end, {to}"
    );
    (json, line)
}

fn report(
    backup: &Backup,
    plan: &RestorePlan,
    (defects, lost_groups): (&[BundleDefect], &[LostGroups]),
    node: u32,
    arguments: &RestoreArguments,
) -> (Value, String) {
    let dry_run = arguments.dry_run;
    let has_read_all = dry_run || arguments.accept_loss || plan.bundles.is_empty();
    let (time, bytes) = (time_text(backup.time_ms), HumanBytes(plan.bytes()));
    let verdict = loss::verdict(defects, lost_groups, has_read_all);
    let mut lines =
        vec![format!("The backup of cluster {} as of {time} {verdict}", backup.cluster)];
    let warnings = loss::warnings(backup, &plan.catalog, defects);
    lines.extend(defects_output(defects).1);
    lines.extend(lost_groups.iter().flat_map(loss::group_lines));
    lines.extend(lost_groups.first().map(|_| loss::GROUP_ADVICE.to_owned()));
    lines.extend(warnings.iter().map(|warning| format!("  warning: {warning}")));
    lines.extend(plan.changes.topics.iter().map(|change| format!("  {change}")));
    let (lowered, notes): (Vec<_>, Vec<_>) =
        plan.changes.offsets.iter().map(lowered_output).unzip();
    lines.extend(notes);
    let expired = expired_topics(backup, plan);
    lines.extend(expired.iter().map(|topic| {
        format!("  topic {topic}: retention will remove expired records; --keep-expired keeps them")
    }));
    let access = plan.catalog.access();
    lines.extend(access_lines(access));
    let nodes: Vec<u32> = plan.catalog.nodes().map(|entry| entry.node.0).collect();
    let (cluster, count) = (plan.cluster, nodes.len());
    let offloaded: u64 = plan.bundles.iter().map(|(.., bundle)| bundle.bytes).sum();
    if offloaded > 0 {
        let size = HumanBytes(offloaded);
        lines.push(format!("The new cluster gets its own copy of {size} of offloaded records."));
    }
    if dry_run {
        lines.push(format!("A restore would write {bytes} for node {node}."));
    } else {
        lines.push(format!("Wrote {bytes} for node {node} of the new cluster {cluster}."));
        lines.push(match count {
            1 => "It is the cluster's only node: start it.".to_owned(),
            _ => format!("Start the nodes once all {count} have printed this cluster id."),
        });
    }
    let json = json!({
        "backup_cluster_id": backup.cluster.to_string(),
        "backup_time_ms": backup.time_ms,
        "cluster_id": (!dry_run).then(|| cluster.to_string()),
        "node_id": node,
        "nodes": nodes,
        "bytes": plan.bytes(),
        "offloaded_bytes": offloaded,
        "damaged_bundles": defects_output(defects).0,
        "lost_groups": Vec::from_iter(lost_groups.iter().map(loss::group_json)),
        "read_all": has_read_all,
        "warnings": warnings,
        "topic_changes": plan.changes.topics,
        "lowered_offsets": lowered,
        "expired_topics": expired,
        "users": Vec::from_iter(access.users.keys()),
        "roles": access.roles.users(),
        "acls": Vec::from_iter(access.acls.iter().map(ToString::to_string)),
        "dry_run": dry_run,
    });
    (json, lines.join("\n"))
}
