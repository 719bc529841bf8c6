//! Opens the bucket that the settings name. `object_store` speaks the clouds' protocols, and
//! nothing outside this folder uses it.
//!
//! | file | owns |
//! |---|---|
//! | `cloud` | the requests of the trait `Bucket`, on threads of their own |
//! | `stores` | each cloud's server, and where its keys come from |
//! | `connections` | idle connections, the limits of answers, and retries |
//! | `versions` | the versions that S3 keeps of deleted objects |
//! | `failure` | why an exchange has failed, without any secret, and what cures it |

mod cloud;
mod connections;
mod failure;
mod stores;
mod versions;

use std::collections::BTreeMap;
use std::sync::Arc;

use waymark_node_config::{BucketLocation, Config};
use waymark_node_storage::bucket::{Bucket, BucketError, BucketErrorKind, FolderBucket};
use waymark_proto::transport::{Dial, TcpDial};

use self::cloud::CloudBucket;
use self::stores::StoreSettings;

/// Returns the bucket of `bucket.url`, if there is one, with the keys in this process's variables.
/// Sends no request and reads no file: a missing key or bucket is the error of each request.
///
/// # Errors
/// If the URL is malformed, or the system gives no thread.
pub fn open_bucket(config: &Config) -> Result<Option<Arc<dyn Bucket>>, BucketError> {
    let variables = std::env::vars_os().filter_map(|(name, value)| {
        Some((name.into_string().ok()?, value.to_string_lossy().into_owned()))
    });
    open_bucket_with(config, variables.collect(), Arc::new(TcpDial))
}

/// Like [`open_bucket`], with these variables and this way to the network.
///
/// # Errors
/// As [`open_bucket`].
pub fn open_bucket_with(
    config: &Config,
    variables: BTreeMap<String, String>,
    dial: Arc<dyn Dial>,
) -> Result<Option<Arc<dyn Bucket>>, BucketError> {
    let malformed = |why| BucketError::new(BucketErrorKind::Misconfigured, why);
    Ok(match config.bucket.location().map_err(malformed)? {
        None => None,
        Some(BucketLocation::Folder(root)) => Some(Arc::new(FolderBucket::new(root))),
        Some(BucketLocation::Cloud { cloud, name, prefix }) => {
            let section = config.bucket.clone();
            let proxy = config.proxy.in_effect();
            let store = StoreSettings { cloud, name, section, variables, dial, proxy };
            Some(Arc::new(CloudBucket::start(store, prefix)?))
        }
    })
}
