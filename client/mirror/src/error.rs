//! The errors of a mirror, and which of them may pass by themselves.

use kafka_protocol::error::ResponseError;
use waymark_client_core::ErrorClass;

/// The result of a mirror's calls.
pub type Result<T, E = MirrorError> = std::result::Result<T, E>;

/// Why a step of a mirror has failed.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum MirrorError {
    /// A broker of the source does not answer.
    #[error(
        "the source's broker {address} does not respond: {why}. Check that it is running, that \
         this is its port for Kafka clients, and that security.protocol in the source's profile \
         matches it"
    )]
    Unreachable {
        /// The broker.
        address: String,
        /// The cause.
        why: String,
    },
    /// The source has refused a call with one of Kafka's error codes.
    #[error("the source refused to {what}: {code}{}", cure(*.code))]
    Source {
        /// What the mirror has tried, such as `read orders/0`.
        what: String,
        /// Kafka's error.
        code: ResponseError,
    },
    /// A setting, a credential or a source cannot be used. The text names the cure.
    #[error("{0}")]
    Unusable(String),
    /// The step is not allowed now. The text names the cure.
    #[error("{0}")]
    Refused(String),
    /// A leader changes, or has not answered.
    #[error("{0}")]
    NotYet(String),
    /// The destination has refused a call, or does not answer.
    #[error("the destination: {0}")]
    Destination(#[from] waymark_client_core::Error),
    /// A cluster of a pair has refused a call, or does not answer.
    #[error(transparent)]
    Cluster(waymark_client_core::Error),
    /// A step has failed at the cluster of this name.
    #[error("cluster {cluster}: {cause}")]
    At {
        /// The name that the pair's file gives it.
        cluster: String,
        /// The error.
        cause: Box<Self>,
    },
    /// A cluster of a pair does not answer in time.
    #[error(
        "no node responded: check that the cluster is running, and check its address in the \
         pair's file"
    )]
    Silent,
    /// A step has failed, and the operator can do without it.
    #[error("{cause}. {advice}")]
    Advised {
        /// The error.
        cause: Box<Self>,
        /// The way out, as sentences.
        advice: String,
    },
    /// A step has failed after others have changed something.
    #[error("{done}, and then failed: {cause}")]
    Partial {
        /// What has changed, as a clause.
        done: String,
        /// The error of the last step.
        cause: Box<Self>,
    },
}

fn cure(code: ResponseError) -> &'static str {
    match code {
        ResponseError::TopicAuthorizationFailed => {
            ". Grant the mirror's user READ and DESCRIBE_CONFIGS on the topic there"
        }
        ResponseError::GroupAuthorizationFailed => {
            ". Grant the mirror's user DESCRIBE on the group there"
        }
        ResponseError::ClusterAuthorizationFailed => {
            ". Grant the mirror's user DESCRIBE on the cluster there"
        }
        ResponseError::KafkaStorageError => {
            ". If this lasts, check the source for a failed disk or corrupt records"
        }
        _ => "",
    }
}

impl MirrorError {
    /// Adds what has changed before the failure, if anything.
    pub(crate) fn after(self, done: Option<String>) -> Self {
        done.into_iter().fold(self, |cause, done| Self::Partial { done, cause: Box::new(cause) })
    }

    /// Turns one of Kafka's error codes into a result.
    pub(crate) fn check(code: i16, what: impl FnOnce() -> String) -> Result<()> {
        ResponseError::try_from_code(code)
            .map_or(Ok(()), |code| Err(Self::Source { what: what(), code }))
    }

    /// Returns Kafka's error, if the source has refused a call.
    pub(crate) fn source_code(&self) -> Option<ResponseError> {
        if let Self::Source { code, .. } = self { Some(*code) } else { None }
    }

    /// Returns whether the same step may succeed later, without anybody's help.
    #[must_use]
    pub fn may_pass(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::NotYet(_) | Self::Silent => true,
            Self::Source { code, .. } => code.is_retriable(),
            Self::Destination(error) | Self::Cluster(error) => {
                matches!(error.class(), ErrorClass::Retryable | ErrorClass::Ambiguous)
            }
            Self::Partial { cause, .. } | Self::At { cause, .. } | Self::Advised { cause, .. } => {
                cause.may_pass()
            }
            Self::Unusable(_) | Self::Refused(_) => false,
        }
    }
}
