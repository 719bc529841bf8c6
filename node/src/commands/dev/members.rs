//! Asks a development cluster which nodes belong to it, and changes their number.

use std::path::Path;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use waymark_client::{Admin, Client, ClientConfig, ClusterChange, Error, NodePhase, Security};

use super::POLL_INTERVAL;
use crate::commands::CommandFailure;
use crate::commands::local::LocalCluster;

pub(super) const READY_WITHIN: Duration = Duration::from_secs(60);
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// Connects with the certificate in the folder `admin`, if the cluster is secured.
pub(super) async fn connect(bootstrap: Vec<String>, admin: Option<&Path>) -> Result<Admin, Error> {
    Ok(client(bootstrap, admin).await?.admin())
}

pub(super) async fn client(bootstrap: Vec<String>, admin: Option<&Path>) -> Result<Client, Error> {
    let mut config = ClientConfig::new(bootstrap);
    if let Some(admin) = admin {
        let tls = Security::tls().ca_file(admin.join("ca.crt"));
        config = config.security(tls.certificate(admin.join("tls.crt"), admin.join("tls.key")));
    }
    Client::connect(config).await
}

/// Starts all nodes, and waits for those that are not removed. A removed node never gets ready.
pub(super) async fn start(
    cluster: &mut LocalCluster,
    admin: Option<&Path>,
) -> Result<(), CommandFailure> {
    cluster.start_all()?;
    let removed = async |serving: String| {
        let asked = async { connect(vec![serving], admin).await?.describe_layout().await };
        let Ok(Ok(layout)) = timeout(ANSWER_WITHIN, asked).await else { return Vec::new() };
        let removed =
            layout.nodes.into_iter().filter(|it| it.phase == NodePhase::Removed && !it.may_return);
        removed.filter_map(|it| it.address).collect()
    };
    cluster.ready_except(READY_WITHIN, removed).await
}

/// Runs the nodes that the data has, until those above `count` have left. A cluster that cannot
/// take further nodes refuses here too, before any configuration lists them.
pub(super) async fn resize(
    cluster: &mut LocalCluster,
    admin: Option<&Path>,
    count: u16,
) -> Result<(), CommandFailure> {
    start(cluster, admin).await?;
    let failed = |error: Error| {
        let why = error.server_error().map_or_else(|| error.to_string(), |it| it.message.clone());
        CommandFailure(format!(
            "--nodes {count}: {why}. Without --nodes, `waymark dev` starts the cluster as it is"
        ))
    };
    let admin = connect(cluster.addresses(), admin).await.map_err(failed)?;
    let change = ClusterChange::Resize(count.into());
    let mut layout = admin.change_cluster(&change).await.map_err(failed)?;
    while !change.is_done(&layout) {
        sleep(POLL_INTERVAL).await;
        if let Some((id, status)) = cluster.fallen().first() {
            return Err(cluster.exit_error(*id, *status));
        }
        layout = admin.describe_layout().await.map_err(failed)?;
    }
    Ok(())
}
