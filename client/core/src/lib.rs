//! The client of Waymark: a producer, a consumer and administration, for tokio.
//!
//! ```no_run
//! use waymark_client::{Client, ClientConfig, ConsumerConfig, ProducerConfig, ProducerRecord};
//!
//! # async fn example() -> waymark_client::Result<()> {
//! let client = Client::connect(ClientConfig::new(["127.0.0.1:7001"])).await?;
//!
//! let producer = client.producer(ProducerConfig::default()).await?;
//! producer.send_and_wait(ProducerRecord::new("greetings").key("en").value("hello")).await?;
//!
//! let consumer = client.consumer(ConsumerConfig::default())?;
//! consumer.assign([("greetings", 0)]).await?;
//! consumer.seek_to_beginning(("greetings", 0)).await?;
//! let record = consumer.recv().await?;
//! assert_eq!(record.value.as_deref(), Some(&b"hello"[..]));
//! # Ok(())
//! # }
//! ```
//!
//! `produce` and `consume` in the folder `examples` are the shortest programs; others there show
//! groups, a crash, a database as the sink, and a copy that is exact although it is killed.
//!
//! # Layout
//!
//! - [`Client`] finds the cluster and keeps `metadata`; `connections` holds its channels.
//! - [`Producer`], [`Consumer`], [`ShareConsumer`], [`AtomicWriter`] and [`Admin`] are made from
//!   it.
//! - `retry` is the only place that decides to try again, by the class that every failure carries.
//! - `config` has every key, by builder and by Kafka's names.
//! - `rpc` and `server_error` are the only readers of generated messages.
//!
//! # Guarantees
//!
//! After a failure, [`Error::class`] reports whether the operation was not applied, may have been
//! applied, was fenced, or needs a change by the caller. Nothing waits without a deadline, and
//! dropping never blocks.

#[cfg(feature = "cli")]
pub mod cli;
pub mod config;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod json;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod oidc;

mod admin;
mod atomic_write;
mod bootstrap_check;
mod client;
mod connections;
mod consumer;
mod error;
mod handshakes;
mod metadata;
mod partitioner;
mod producer;
mod record;
mod retry;
mod rpc;
mod server_error;
mod unreachable;

pub use admin::OffloadedDamage;
pub use admin::{AUDIT_TOPIC, AuditStatus};
pub use admin::{
    AccessChanged, Acl, AclList, AclOperation, AclResource, AclTest, HistoryEntry, Quota, User,
};
pub use admin::{
    Actor, Admin, ClusterDescription, ClusterFeature, ConfigChange, ConfigEntry,
    DeleteRecordsBefore, Erasure, ExpelCause, GroupDescription, GroupEvent, GroupEventKind,
    GroupFilter, GroupLag, GroupListing, GroupListings, GroupMember, GroupReset, GroupResetResult,
    GroupRestore, GroupState, Health, LeaderTransfer, LeadersMoved, MemberPartition, MemberRemoval,
    MembersToRemove, NewTopic, NodeDescription, NodeProgram, OffsetChange, OffsetChangeKind,
    OffsetHistory, OffsetResetResult, PartitionCompaction, PartitionDescription, PartitionLag,
    ReplicaComparison, ReplicaDigest, ResetScope, ResetTo, Revocation, ServerInfo, StateVerdict,
    TopicConfig, TopicDescription, TopicListing, UpgradeDescription,
};
pub use admin::{Allowance, AllowanceChange, AllowanceList, LimitChange, TenantUsage};
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use admin::{AuditEntries, AuditEntry, AuditSearch};
pub use admin::{BackupInBucket, BucketCheck, BucketStep, FailedStep, NodeBucket, PartitionTiers};
pub use admin::{
    BlockingTransaction, TransactionDescription, TransactionListings, TransactionState,
};
#[doc(hidden)]
pub use admin::{CertificateToRevoke, OldPassword, PasswordRotated, RevokedCertificate};
pub use admin::{
    ClientProtocol, GroupProtocols, GroupRefusal, GroupRefusalKind, Metric, MetricHistory,
    MetricSelection, MetricSeries, PartitionStatus, RecordsRead, TopicRates, TopicSetting,
    TopicSettings,
};
pub use admin::{
    ClusterChange, ClusterLayout, MoveReason, MoveStatus, MoveStep, NodeLayout, NodePhase,
    PartitionMoveReason, PartitionMoveStage, PartitionMoveStatus, PoolLayout, ShardLayout,
    ShardLoss,
};
pub use admin::{ClusterRole, PairStatus};
pub use admin::{
    CopyAction, DeadLetter, DeliveryStatus, DeliveryStatuses, FailedJob, FailedJobSelection,
    FailedJobs, GroupSettings, GroupType, JobOutcomes, LetterCause, MissingOriginal, OutcomeRates,
    RedriveOptions, RedriveReport, ShareCounts, ShareGroupLag,
};
pub use admin::{DefaultsChanged, TopicLoss};
pub use admin::{Grant, Role};
pub use admin::{MirrorCalls, PartialFailure, ShardReader, StandbyCalls};
pub use admin::{MirrorGroup, MirrorGroupState, MirrorState, MirrorStatus, MirrorTopic};
pub use admin::{
    RegisteredSchema, RegistryChange, RegistrySettings, SchemaVersion, SubjectDescription,
    SubjectListing, SubjectListings,
};
pub use async_trait::async_trait;
pub use atomic_write::{AtomicReceipt, AtomicWrite, AtomicWriter};
pub use client::Client;
pub use config::{
    Acks, Assignor, AutoCommit, ClientConfig, CommitAfter, Compression, ConsumerConfig,
    OffsetReset, ProducerConfig, Security,
};
pub use consumer::{
    AcknowledgeFuture, ShareCommit, ShareConsumer, ShareRecord, UnconfirmedAcknowledgement,
};
pub use consumer::{
    CommitFuture, Consumer, GroupMetadata, Notice, OwnedPartition, RebalanceContext,
    RebalanceListener, StartAt, Subscription,
};
pub use error::{Error, ErrorClass, ErrorCode, Result, RetryClass, ServerError};
pub use partitioner::{CustomPartitioner, Partitioner};
pub use producer::{Delay, Producer, SendFuture, TrySendError};
pub use record::{
    BatchReceipt, ConsumerRecord, GroupOffset, Header, ListedOffset, OffsetAndMetadata,
    OffsetAndTimestamp, OffsetSpec, ProducerRecord, RecordReceipt, TopicPartition,
};
pub use waymark_proto::environment::{Clock, Random, SystemClock};
pub use waymark_proto::ids::{ClusterId, TopicId};
pub use waymark_proto::schemas::{
    CompatibilityLevel, RegistryError, RegistryMode, SchemaContract, SchemaDefinition, SchemaKey,
    SchemaReference, SchemaType,
};
pub use waymark_proto::secret::Secret;
pub use waymark_proto::transport::Dial;

/// Adds a descriptive accessor to the types whose public field is named `at`.
macro_rules! topic_partition_accessor {
    ($($name:ident),*) => {$(
        impl $name {
            /// Returns the topic and partition: the field `at`.
            #[must_use]
            pub fn topic_partition(&self) -> &TopicPartition {
                &self.at
            }
        }
    )*};
}

topic_partition_accessor!(RecordReceipt, ListedOffset, GroupOffset, OwnedPartition);
topic_partition_accessor!(OffsetChange, PartitionLag, MemberPartition, Revocation);
topic_partition_accessor!(OffsetResetResult, ReplicaComparison, LeaderTransfer);

// Names from earlier releases, kept for compatibility.
#[doc(hidden)]
pub use admin::{
    DeleteRecordsBefore as RecordsBefore, GroupResetResult as OffsetMoves,
    LeaderTransfer as LeaderMove, OffsetResetResult as OffsetMove,
    ReplicaComparison as PartitionVerdict, Revocation as Revoking,
};
#[doc(hidden)]
pub use error::{ErrorCode as FailureCode, ServerError as Refusal};

/// Explains a group's behaviour: see [`Explanation`](explain::Explanation).
pub mod explain {
    pub use crate::admin::{
        Cause, Explanation, Facts, Finding, Moved, Pending, Phase, PhaseName, Round, Severity,
        Trigger,
    };

    #[doc(hidden)]
    pub use crate::admin::Severity as Gravity;
}
