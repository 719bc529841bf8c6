//! The error codes of the calls for share groups.

use kafka_protocol::protocol::StrBytes;
use waymark_proto::failure::{Failure, FailureCode};

use crate::error_codes::{
    Family, INVALID_REQUEST, KAFKA_STORAGE_ERROR, NOT_LEADER_OR_FOLLOWER, REQUEST_TIMED_OUT,
    UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION, UNSUPPORTED_VERSION, code_of, consumer_heartbeat,
    group_admin, message_of,
};

const INVALID_RECORD_STATE: i16 = 121;
pub(super) const SHARE_SESSION_NOT_FOUND: i16 = 122;
pub(super) const INVALID_SHARE_SESSION_EPOCH: i16 = 123;
pub(super) const SHARE_SESSION_LIMIT_REACHED: i16 = 133;

/// An error code and its message. The default is no error.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ErrorFields {
    pub(super) code: i16,
    pub(super) message: Option<StrBytes>,
}

impl ErrorFields {
    pub(super) fn new(code: i16, message: &'static str) -> Self {
        Self { code, message: Some(StrBytes::from_static_str(message)) }
    }

    pub(super) fn of(failure: &Failure, family: Family) -> Self {
        Self { code: code_of(failure, family), message: message_of(failure) }
    }
}

/// Java's `poll` throws on most other codes, so whatever may pass makes it look the leader up.
pub(crate) fn fetch(code: FailureCode) -> i16 {
    match code {
        FailureCode::TopicNotFound => UNKNOWN_TOPIC_ID,
        FailureCode::PartitionNotFound => UNKNOWN_TOPIC_OR_PARTITION,
        FailureCode::RangeDamaged | FailureCode::DataLost => KAFKA_STORAGE_ERROR,
        _ => NOT_LEADER_OR_FOLLOWER,
    }
}

pub(crate) fn acknowledge(code: FailureCode) -> i16 {
    use FailureCode as Is;
    match code {
        Is::NotOwner | Is::PolicyViolation => INVALID_RECORD_STATE,
        Is::InvalidArgument | Is::InvalidGroupId => INVALID_REQUEST,
        Is::OutcomeUnknown => REQUEST_TIMED_OUT,
        other => fetch(other),
    }
}

pub(crate) fn heartbeat(code: FailureCode) -> i16 {
    match code {
        FailureCode::Unsupported => UNSUPPORTED_VERSION,
        FailureCode::InvalidGroupId => INVALID_REQUEST,
        other => consumer_heartbeat(other),
    }
}

pub(crate) fn admin(code: FailureCode) -> i16 {
    match code {
        FailureCode::Unsupported => UNSUPPORTED_VERSION,
        other => group_admin(other),
    }
}
