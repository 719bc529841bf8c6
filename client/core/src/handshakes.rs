//! Ends the retries of a client once every address has been tried and one has failed
//! for its TLS: no wait mends a wrong certificate.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use waymark_proto::tls::TlsError;

use crate::error::{Error, ErrorCode, RetryClass, ServerError};

fn failure_of_tls(error: &Error) -> Option<ServerError> {
    let Error::Transport { address, message, .. } = error else { return None };
    let refusal =
        || ServerError::new(ErrorCode::Unauthenticated, RetryClass::Fix, message, address);
    message.starts_with(TlsError::PREFIX).then(refusal)
}

/// The attempts of one call of a client that has connected, since a node last answered. Its
/// certificate may have expired meanwhile.
#[derive(Default)]
pub(crate) struct SilentNodes {
    addresses: BTreeSet<Arc<str>>,
    failure: Option<ServerError>,
}

impl SilentNodes {
    /// Returns the error of an attempt as it is, or the failure of TLS if no address answers.
    pub(crate) fn note(&mut self, error: Error, address: &Arc<str>, all: &[Arc<str>]) -> Error {
        if !matches!(error, Error::Transport { .. } | Error::Timeout { .. }) {
            *self = Self::default();
            return error;
        }
        self.addresses.insert(Arc::clone(address));
        self.failure = failure_of_tls(&error).or(self.failure.take());
        // An attempt that may have had an effect keeps its error.
        let is_final = matches!(error, Error::Transport { sent: false, .. })
            && all.iter().all(|address| self.addresses.contains(address));
        self.failure
            .take_if(|_| is_final)
            .map_or(error, |failure| Error::Refused(Arc::new(failure)))
    }
}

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
        *failure = failure.take().or_else(|| failure_of_tls(&error));
        failure.take_if(|_| *untried == 0).map_or(error, |it| Error::Refused(Arc::new(it)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_of_tls_is_final_only_if_no_other_node_answers() {
        let all: [Arc<str>; 2] = ["a:1".into(), "b:1".into()];
        let unsent = |message: &str| Error::Transport {
            address: "".into(),
            message: message.into(),
            sent: false,
        };
        let expired = || unsent(&TlsError::new("expired").to_string());
        let mut silent = SilentNodes::default();
        let mut is_final = |error, node: usize| {
            silent.note(error, &all[node], &all).is(ErrorCode::Unauthenticated)
        };
        assert!(!is_final(unsent("refused"), 0) && !is_final(unsent("refused"), 1));
        assert!(!is_final(Error::protocol("an answer"), 1));
        assert!(!is_final(expired(), 0) && !is_final(expired(), 0));
        assert!(is_final(unsent("refused"), 1));
    }
}
