//! Tiered storage: moves old segments to the bucket, and deletes the objects that nothing names.
//! Only a partition's leader uploads, and only a sweep deletes (S36, S37).
//!
//! | file | owns |
//! |---|---|
//! | `damage` | the offsets that cannot be read, and the advice on them |
//! | `status` | what this node knows of its bucket, and its reports |
//! | `claim` | the proof that the cluster's folder is its own, and the same on all nodes |
//! | `limits` | how large a bundle may grow |
//! | `pressure` | which segments leave early because disks fill |
//! | `upload` | which segments leave, and moving them |
//! | `sweep` | finding and deleting garbage |
//! | `repair` | writing a damaged bundle again |
//! | `inspection` | looking for damage, and noticing its cure |
//! | `calls` | an operator's calls that verify and repair |
//! | `neighbours` | what else the catalog's leader finds in the bucket |
//! | `old_versions` | what the bucket keeps of deleted objects |

mod calls;
mod claim;
mod damage;
mod inspection;
mod limits;
mod neighbours;
pub(crate) mod old_versions;
mod pressure;
mod repair;
mod status;
mod sweep;
mod upload;

use std::sync::Arc;

use futures::FutureExt as _;
use parking_lot::Mutex;

pub(crate) use self::damage::advice_for_a_damaged_copy;
pub(crate) use self::limits::BundleLimits;
use self::status::BucketStatus;
pub(crate) use self::sweep::{SweepError, sweep_after_erasure, sweep_deleted_topics};
use crate::core::BrokerCore;

/// This node's work on its bucket.
#[derive(Debug, derive_new::new)]
pub(crate) struct Tiering {
    pub(crate) core: Arc<BrokerCore>,
    #[new(default)]
    status: Mutex<BucketStatus>,
}

/// Runs the node's work on its bucket. Never returns.
pub(super) async fn run(tiering: &Tiering) {
    let Some(store) = tiering.core.consensus.bundles() else {
        return status::report_missing_bucket(tiering).await;
    };
    let Ok(Some(cluster)) =
        tiering.core.consensus.cluster_id().wait_for(Option::is_some).await.map(|id| *id)
    else {
        return;
    };
    futures::join!(
        claim::run(tiering, store, cluster),
        status::run(tiering, store),
        inspection::run(tiering, store).boxed(),
        inspection::record_damage(tiering, store).boxed(),
        inspection::recheck_damage(tiering, store).boxed(),
        upload::run(tiering, store).boxed(),
        sweep::run(tiering, store, cluster).boxed(),
        sweep::repeat_after_erasures(tiering, store, cluster).boxed(),
        neighbours::run(tiering, store, cluster),
    );
}
