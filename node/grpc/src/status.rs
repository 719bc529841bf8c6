//! Encodes the failure of a whole call as a gRPC status: the status code, ASCII trailers with our
//! own codes, and the full failure in the details. Owns that format. Never used for a single item.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response};
use http_body_util::BodyExt as _;
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};
use waymark_proto::failure::{Failure, FailureCode, RetryClass};
use waymark_proto::{rpc_status, v1};

use super::refusal::refuse;

/// The failure's code, a number.
pub(super) const CODE: &str = "waymark-code";
/// The failure's retry class, a number.
pub(super) const RETRY: &str = "waymark-retry";
/// Larger details are omitted: trailers are sent as headers, whose size proxies limit.
const MAX_DETAILS: usize = 4 << 10;
const MAX_MESSAGE: usize = 1 << 10;

/// The status of a call that failed as a whole.
#[must_use]
pub fn whole_call(failure: Failure) -> Status {
    with_code(failure.code.grpc(), failure)
}

/// The status of a failed call of `AppService`: `UNAVAILABLE` if the caller should try again, and
/// never `ABORTED`, which `Transact` keeps for itself.
#[must_use]
pub fn app_status(failure: Failure) -> Status {
    let code = match (failure.code, failure.code.retry()) {
        (_, RetryClass::Retry | RetryClass::Reroute | RetryClass::UnknownOutcome)
        | (FailureCode::UnknownMember | FailureCode::MemberFenced | FailureCode::NotOwner, _) => {
            Code::Unavailable
        }
        (_, RetryClass::Fenced | RetryClass::Done) => Code::FailedPrecondition,
        (code, _) => code.grpc(),
    };
    with_code(code, failure)
}

fn with_code(code: Code, failure: Failure) -> Status {
    let mut message = failure.message.clone();
    let wire = v1::Failure::from(failure);
    let mut metadata = MetadataMap::new();
    metadata.insert(CODE, wire.code.into());
    metadata.insert(RETRY, wire.retry.into());
    let cut = (0..=MAX_MESSAGE).rev().find(|at| message.is_char_boundary(*at)).unwrap_or(0);
    message.truncate(cut);
    let details = rpc_status::details(code, &message, &wire);
    let details = if details.len() <= MAX_DETAILS { details } else { Bytes::new() };
    Status::with_details_and_metadata(code, message, details, metadata)
}

/// Reads the status of a failed call. Without our code it comes from the transport.
pub(super) fn failure_of(status: &Status) -> Failure {
    let code = status.metadata().get(CODE).and_then(|code| code.to_str().ok()?.parse::<i32>().ok());
    let code = code.and_then(|code| FailureCode::try_from(code).ok());
    let bare = || refuse(code.unwrap_or(FailureCode::OutcomeUnknown), status.message());
    let detailed = rpc_status::failure(status.details()).filter(|_| !status.details().is_empty());
    detailed.map_or_else(bare, from_wire)
}

/// Converts a failure that a service has answered with. Drops its hint of a leader.
#[must_use]
pub fn from_wire(wire: v1::Failure) -> Failure {
    let mut failure = refuse(wire.code(), wire.message);
    failure.subject = wire.subject;
    failure.retry_after_ms = wire.retry_after_ms;
    failure.log_start_offset = wire.log_start_offset;
    failure.actual = wire.actual;
    failure.limit = wire.limit;
    let faults = wire.records.into_iter().map(|fault| (fault.record(), fault.message));
    failure.records = faults.collect();
    failure
}

/// Unwraps the status details for a client of the first version, which expects our bare failure
/// instead of a `google.rpc.Status`.
pub(super) fn for_first_version(response: Response<Body>) -> Response<Body> {
    let (mut parts, body) = response.into_parts();
    unwrap_details(&mut parts.headers);
    let body = body.map_frame(|mut frame| {
        frame.trailers_mut().map(unwrap_details);
        frame
    });
    Response::from_parts(parts, Body::new(body))
}

fn unwrap_details(trailers: &mut HeaderMap) {
    let details =
        trailers.get(rpc_status::DETAILS).and_then(|text| STANDARD_NO_PAD.decode(text).ok());
    let failure = details.and_then(|details| rpc_status::inner(&details));
    let encoded = failure.map(|failure| HeaderValue::try_from(STANDARD_NO_PAD.encode(failure)));
    if let Some(Ok(encoded)) = encoded {
        trailers.insert(rpc_status::DETAILS, encoded);
    }
}

/// Adds our failure code to an error from tonic. Without one, a caller would have to assume an
/// unknown outcome although nothing was executed. Returns `None` if the status already has a code
/// or the call may have been executed.
pub(super) fn translated(status: &Status) -> Option<Status> {
    if status.metadata().get(CODE).is_some() {
        return None;
    }
    let message = status.message();
    let code = match status.code() {
        Code::OutOfRange if message.contains("decoded message length") => {
            let why = format!("{message}: split the request");
            return Some(whole_call(refuse(FailureCode::RequestTooLarge, why)));
        }
        Code::OutOfRange => FailureCode::RequestTooLarge,
        Code::Unimplemented => FailureCode::Unsupported,
        Code::InvalidArgument => FailureCode::InvalidArgument,
        // tonic's errors for bytes that do not decode as the message.
        Code::Internal if message.contains("decode") || message.contains("protocol error") => {
            FailureCode::InvalidArgument
        }
        _ => return None,
    };
    Some(whole_call(refuse(code, message)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_is_cut_between_characters() {
        let failure = refuse(FailureCode::Internal, "ü".repeat(MAX_MESSAGE));
        assert_eq!(whole_call(failure).message().len(), MAX_MESSAGE);
    }

    #[test]
    fn an_application_is_told_to_retry_by_one_code_alone() {
        let code = |code| app_status(refuse(code, "why")).code();
        for retriable in
            [FailureCode::Throttled, FailureCode::OutcomeUnknown, FailureCode::NotOwner]
        {
            assert_eq!(code(retriable), Code::Unavailable);
        }
        assert_eq!(code(FailureCode::ProducerFenced), Code::FailedPrecondition);
        assert_eq!(code(FailureCode::TopicNotFound), Code::NotFound);
    }

    #[test]
    fn a_status_gives_its_failure_back_and_one_of_the_transport_an_unknown_outcome() {
        let mut failure = refuse(FailureCode::Throttled, "slow down");
        failure.retry_after_ms = 70;
        assert_eq!(failure_of(&whole_call(failure.clone())), failure);
        let long = refuse(FailureCode::PermissionDenied, "x".repeat(MAX_DETAILS));
        assert_eq!(failure_of(&whole_call(long)).code, FailureCode::PermissionDenied);
        assert_eq!(failure_of(&Status::unavailable("reset")).code, FailureCode::OutcomeUnknown);
    }

    #[test]
    fn a_refusal_of_the_library_gets_a_code_and_a_broken_connection_none() {
        let too_large = Status::out_of_range("decoded message length too large");
        let code = translated(&too_large).and_then(|s| s.metadata().get(CODE).cloned());
        assert_eq!(code.as_ref().map(|code| code.as_bytes()), Some(&b"51"[..]));
        assert!(translated(&Status::unavailable("broken pipe")).is_none());
        assert!(translated(&whole_call(refuse(FailureCode::NoLeader, "x"))).is_none());
    }
}
