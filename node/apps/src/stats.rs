//! Counts the calls of the HTTP listener. The middleware of gRPC counts its own.

use ::http::StatusCode;
use waymark_node_base::metrics::Counter;

/// The answered calls by their outcome, without the probes of health.
#[derive(Debug, Default)]
pub struct HttpOutcomes {
    /// Calls that have succeeded.
    pub succeeded: Counter,
    /// Calls that their caller may repeat.
    pub unavailable: Counter,
    /// Calls with a final error.
    pub refused: Counter,
}

impl HttpOutcomes {
    pub(crate) fn count(&self, status: StatusCode) {
        match status {
            StatusCode::OK => self.succeeded.one(),
            StatusCode::SERVICE_UNAVAILABLE => self.unavailable.one(),
            _ => self.refused.one(),
        }
    }
}
