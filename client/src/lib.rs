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
//! - [`Client`] finds the cluster, and keeps its metadata and the connections to its nodes.
//! - [`Producer`], [`Consumer`], [`ShareConsumer`], [`AtomicWriter`] and [`Admin`] are made from
//!   it.
//! - [`config`] has every key, by builder and by Kafka's names.
//! - The feature `cli` adds the client commands of the `waymark` binary.
//!
//! # Guarantees
//!
//! After a failure, [`Error::class`] reports whether the operation was not applied, may have been
//! applied, was fenced, or needs a change by the caller. Nothing waits without a deadline, and
//! dropping never blocks.

#[doc(inline)]
pub use waymark_client_core::*;

#[cfg(feature = "cli")]
#[doc(inline)]
pub use waymark_client_cli as cli;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use waymark_client_cli::{json, oidc};

// Names from earlier releases, kept for compatibility.
#[doc(hidden)]
pub use waymark_client_core::{
    DeleteRecordsBefore as RecordsBefore, ErrorCode as FailureCode,
    GroupResetResult as OffsetMoves, LeaderTransfer as LeaderMove, OffsetResetResult as OffsetMove,
    ReplicaComparison as PartitionVerdict, Revocation as Revoking, ServerError as Refusal,
};

/// Explains a group's behaviour: see [`Explanation`](explain::Explanation).
pub mod explain {
    #[doc(inline)]
    pub use waymark_client_core::explain::*;

    #[doc(hidden)]
    pub use waymark_client_core::explain::Severity as Gravity;
}

#[allow(hidden_glob_reexports, reason = "keeps the core's module of this name out of the API")]
mod internal {}
