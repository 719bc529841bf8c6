//! Tiered storage: moves old segments to the bucket, and deletes the objects that nothing names.
//! Only a partition's leader uploads, and only a sweep deletes (S36, S37).
//!
//! | file | owns |
//! |---|---|
//! | `status` | what this node knows of its bucket, and its reports |
//! | `claim` | the proof that the cluster's folder is its own, and the same on all nodes |
//! | `limits` | how large a bundle may grow |
//! | `upload` | which segments leave, and moving them |
//! | `sweep` | finding and deleting garbage |
//! | `neighbours` | what else the catalog's leader finds in the bucket |

mod claim;
mod limits;
mod neighbours;
mod status;
mod sweep;
mod upload;

use futures::FutureExt as _;
pub(crate) use limits::BundleLimits;
pub(crate) use status::BucketStatus;
pub(crate) use sweep::sweep_after_erasure;

use super::BrokerCore;

/// Runs the node's work on its bucket. Never returns.
pub(super) async fn run(core: &BrokerCore) {
    let Some(store) = core.consensus.bundles() else {
        return status::report_missing_bucket(core).await;
    };
    let Ok(Some(cluster)) =
        core.consensus.cluster_id().wait_for(Option::is_some).await.map(|id| *id)
    else {
        return;
    };
    futures::join!(
        claim::run(core, store, cluster),
        status::run(core, store),
        status::recheck_damage(core, store),
        upload::run(core, store).boxed(),
        sweep::run(core, store, cluster).boxed(),
        sweep::repeat_after_erasures(core, store, cluster).boxed(),
        neighbours::run(core, store, cluster),
    );
}
