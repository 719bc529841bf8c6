//! The error of a send that does not wait. It gives the record back.

use crate::error::Error;
use crate::record::ProducerRecord;

/// A record that [`crate::Producer::try_send`] did not take.
#[derive(Debug, thiserror::Error)]
#[error("{error}")]
pub struct TrySendError {
    /// The record, to be sent again.
    pub record: ProducerRecord,
    /// The reason for the refusal.
    #[source]
    pub error: Error,
}
