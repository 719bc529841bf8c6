//! The implementation of `waymark-client`, which re-exports everything here except `internal`.
//! Applications depend on that crate. The commands are in `waymark-client-cli`.
//!
//! - [`Client`] finds the cluster and keeps `metadata`; `connections` holds its channels.
//! - [`Producer`], [`Consumer`], [`ShareConsumer`], [`AtomicWriter`] and [`Admin`] are made from
//!   it.
//! - `retry` is the only place that decides to try again, by the class that every failure carries.
//! - `config` has every key, by builder and by Kafka's names.
//! - `rpc` and `server_error` are the only readers of generated messages.
//! - `internal` has what the commands and the mirror need beyond the API.
//!
//! Users filter logs by `waymark_client::…`, so each log call specifies that target.

pub mod config;
#[doc(hidden)]
pub mod internal;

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
    DeleteRecordsBefore, Erasure, ExpelCause, GroupDescription, GroupDetails, GroupEvent,
    GroupEventKind, GroupFilter, GroupLag, GroupListing, GroupListings, GroupMember, GroupReset,
    GroupResetResult, GroupRestore, GroupState, Health, LeaderTransfer, LeadersMoved,
    MemberPartition, MemberRemoval, MembersToRemove, NewTopic, NodeDescription, NodeProgram,
    OffsetChange, OffsetChangeKind, OffsetHistory, OffsetResetResult, PartitionCompaction,
    PartitionDescription, PartitionLag, ReplicaComparison, ReplicaDigest, ResetScope, ResetTo,
    Revocation, ServerInfo, StateVerdict, TopicConfig, TopicDescription, TopicListing,
    UpgradeDescription,
};
pub use admin::{Allowance, AllowanceChange, AllowanceList, LimitChange, TenantUsage};
#[cfg(feature = "serde")]
pub use admin::{AuditEntries, AuditEntry, AuditSearch};
pub use admin::{BackupInBucket, BucketCheck, BucketStep, FailedStep, NodeBucket, PartitionTiers};
pub use admin::{
    BlockingTransaction, TransactionDescription, TransactionListings, TransactionState,
};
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

/// Explains a group's behaviour: see [`Explanation`](explain::Explanation).
pub mod explain {
    pub use crate::admin::{
        Cause, Explanation, Facts, Finding, Moved, Pending, Phase, PhaseName, Round, Severity,
        Trigger,
    };
}
