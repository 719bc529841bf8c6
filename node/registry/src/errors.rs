//! Confluent's errors: a code whose first three digits are the HTTP status, and a message.

use http::StatusCode;
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::schemas::RegistryError;

/// The code of a call that may succeed later, or at another node.
const TIMED_OUT: i64 = 50002;

/// The body of a response that is no success.
#[derive(Debug, serde::Serialize)]
pub(crate) struct RestError {
    error_code: i64,
    message: String,
}

impl RestError {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { error_code: status.as_u16().into(), message: message.into() }
    }

    pub(crate) fn status(&self) -> StatusCode {
        let digits = if self.error_code < 1_000 { self.error_code } else { self.error_code / 100 };
        let status =
            u16::try_from(digits).ok().and_then(|status| StatusCode::from_u16(status).ok());
        status.unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
    }
}

impl From<Failure> for RestError {
    fn from(failure: Failure) -> Self {
        let error_code = match failure.code {
            FailureCode::InvalidArgument | FailureCode::PolicyViolation => {
                failure.actual.unwrap_or(RegistryError::InvalidSchema as i64)
            }
            FailureCode::Unauthenticated => 40101,
            FailureCode::PermissionDenied => 40301,
            FailureCode::Throttled => 42901,
            FailureCode::Unsupported => RegistryError::NotPermitted as i64,
            FailureCode::RequestTooLarge | FailureCode::BatchTooLarge => {
                RegistryError::TooLarge as i64
            }
            _ => TIMED_OUT,
        };
        Self { error_code, message: failure.message.clone() }
    }
}
