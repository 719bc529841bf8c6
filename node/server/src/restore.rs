//! Gives a restore the configured nodes and this node's storage. Never serves, and never starts a
//! replica.

use std::io;
use std::sync::Arc;

use waymark_node_config::Config;
use waymark_node_consensus::env::Env;
use waymark_node_consensus::{RestoreError, RestoreOptions, RestorePlan};
use waymark_node_storage::backup::{Backup, OnProgress};
use waymark_node_storage::bundles::BundleStore;
use waymark_node_storage::disk::Disk;
use waymark_node_storage::journal::Journal;
use waymark_node_storage::shard_store::Store;
use waymark_proto::ids::NodeId;

use super::options;
use super::tls::Tls;

/// Plans the restore of the configured node. Changes no file.
///
/// # Errors
/// If this program does not understand the backup, or `files` cannot be read.
pub async fn plan_restore(
    config: &Config,
    backup: &Backup,
    files: &dyn Disk,
    choices: &RestoreOptions,
) -> Result<RestorePlan, RestoreError> {
    RestorePlan::new(backup, files, NodeId(config.node.id), options::nodes(config), choices).await
}

/// Writes the node's data directory from a backup that has been checked. Copies the objects of its
/// bundles first, so the directory stays empty while that may fail.
///
/// # Errors
/// If the directory is not empty or too small, the new cluster runs already, or a disk or the
/// bucket fails.
pub async fn restore(
    config: &Config,
    mut env: Env,
    plan: RestorePlan,
    backup: &dyn Disk,
    progress: OnProgress<'_>,
) -> Result<(), RestoreError> {
    plan.check_disk(env.disk.as_ref(), config.store.min_free_bytes.0).await?;
    Tls::open(config, &mut env).await.map_err(|it| io::Error::other(it.message().to_owned()))?;
    plan.check_peers(env.dial, options::consensus(config).network).await?;
    let open = |bucket| BundleStore::new(bucket, config.bucket.clone(), env.compute);
    plan.copy_bundles(env.bucket.map(open).as_ref(), progress).await?;
    let journal = options::journal(config, &env.random, None);
    let journal = Journal::open(Arc::clone(&env.disk), journal).await?;
    let store = Store::open(Arc::clone(&env.disk), env.tables, options::store(config)).await?;
    let written = plan.execute(backup, (env.disk.as_ref(), &journal, &store), progress).await;
    store.shutdown().await;
    journal.shutdown().await;
    written
}
