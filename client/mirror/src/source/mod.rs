//! A small client of Kafka's protocol, for Kafka 2.1 and later. Each call makes one attempt.
//!
//! | file | owns |
//! |---|---|
//! | `options` | the addresses and the credential, from a profile |
//! | `connection`, `sasl` | frames, versions and the login |
//! | `pool` | idle connections, and that all lead to one cluster |
//! | `metadata` | brokers, topics and leaders |
//! | `fetch_sizes` | fetches that a quota lets through |
//! | `logs`, `bounds` | fetching, and the ends of epochs; the bounds of logs |
//! | `groups` | groups and their committed offsets |
//! | `settings` | the settings and sizes of topics, and ACLs |

mod bounds;
mod connection;
mod fetch_sizes;
mod groups;
mod logs;
mod metadata;
mod options;
mod pool;
mod sasl;
mod settings;

pub(crate) use self::bounds::{LogBound, PartitionOffsets};
pub(crate) use self::groups::{SourceGroup, SourceOffset};
pub(crate) use self::logs::{FetchFrom, Fetched, SourceFetchLimits};
pub(crate) use self::metadata::{SourceLeader, SourceMetadata, SourceTopic};
pub use self::options::SourceOptions;
pub(crate) use self::pool::SourceCluster;
pub(crate) use self::settings::{SourceAcl, SourceSetting};
