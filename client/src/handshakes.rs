//! Ends the retries of a connecting client once every address has been tried and one has failed
//! for its TLS: no wait mends a wrong certificate.

use std::sync::Arc;

use parking_lot::Mutex;
use waymark_proto::tls::TlsError;

use crate::error::{Error, ErrorCode, RetryClass, ServerError};

/// The addresses that are left to try, and the first failure of TLS.
pub(crate) struct Handshakes(Mutex<(usize, Option<ServerError>)>);

impl Handshakes {
    pub(crate) fn of(addresses: usize) -> Self {
        Self(Mutex::new((addresses, None)))
    }

    /// Returns the error of an attempt as it is, or the failure of TLS that ends all attempts.
    pub(crate) fn note(&self, error: Error) -> Error {
        let (untried, failure) = &mut *self.0.lock();
        *untried = untried.saturating_sub(1);
        if let Error::Transport { address, message, .. } = &error
            && message.starts_with(TlsError::PREFIX)
        {
            let (code, retry) = (ErrorCode::Unauthenticated, RetryClass::Fix);
            failure.get_or_insert_with(|| ServerError::new(code, retry, message, address));
        }
        failure.take_if(|_| *untried == 0).map_or(error, |it| Error::Refused(Arc::new(it)))
    }
}
