//! Details of a failed call as gRPC's libraries expect them: a `google.rpc.Status` that holds our
//! failure. Clients before version 0.2.0 expect the failure itself.

use bytes::Bytes;
use prost::Message;

use crate::v1::Failure;

/// The trailer that carries the details, in base64.
pub const DETAILS: &str = "grpc-status-details-bin";
/// Clients of this version expect the failure alone.
pub const VERSION_WITHOUT_STATUS: &str = "0.1.0";

const FAILURE: &str = "type.googleapis.com/waymark.v1.Failure";

/// `google.rpc.Status`.
#[derive(Clone, PartialEq, Message)]
struct RpcStatus {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, repeated, tag = "3")]
    details: Vec<Any>,
}

/// `google.protobuf.Any`.
#[derive(Clone, PartialEq, Message)]
struct Any {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// Encodes the status details of a failed call. gRPC libraries refuse them unless `code` and
/// `message` match the call's status.
#[must_use]
pub fn details(code: tonic::Code, message: &str, failure: &Failure) -> Bytes {
    let any = Any { type_url: FAILURE.to_owned(), value: failure.encode_to_vec().into() };
    let (code, message) = (code as i32, message.to_owned());
    RpcStatus { code, message, details: vec![any] }.encode_to_vec().into()
}

/// Extracts our encoded failure from `google.rpc.Status` details.
#[must_use]
pub fn inner(details: &[u8]) -> Option<Bytes> {
    let all = RpcStatus::decode(details).ok()?.details;
    all.into_iter().find(|any| any.type_url == FAILURE).map(|any| any.value)
}

/// Decodes the failure from status details, wrapped or bare.
#[must_use]
pub fn failure(details: &[u8]) -> Option<Failure> {
    match inner(details) {
        Some(failure) => Failure::decode(failure).ok(),
        None => Failure::decode(details).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::FailureCode;

    #[test]
    fn details_of_both_forms_give_the_same_failure() {
        let mut sent = Failure { message: "no".to_owned(), ..Failure::default() };
        sent.set_code(FailureCode::NoLeader);
        let wrapped = details(tonic::Code::Unavailable, "no", &sent);
        assert_eq!(failure(&wrapped), Some(sent.clone()));
        assert_eq!(inner(&wrapped).as_deref(), Some(&sent.encode_to_vec()[..]));
        assert_eq!(failure(&sent.encode_to_vec()), Some(sent));
    }
}
