//! Says why an exchange with a store has failed, and what cures it. Stores repeat key ids and
//! signatures in their errors, and a URL may hold a token. So a failure keeps only the server's
//! address, the status, and the store's code for the error.

use std::error::Error;
use std::io;

use http::StatusCode;
use http::response::Parts;
use waymark_node_config::Cloud;
use waymark_node_storage::bucket::BucketErrorKind as Kind;
use waymark_proto::http_client::ProxyError;
use waymark_proto::tls::TlsError;

/// What a request does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BucketAction {
    Read,
    Write,
    /// A put that must not replace an object.
    Create,
    Copy,
    List,
    ListVersions,
    Delete,
}

impl BucketAction {
    pub(super) fn verb(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write | Self::Create => "write",
            Self::Copy => "copy",
            Self::List => "list",
            Self::ListVersions => "list versions",
            Self::Delete => "delete",
        }
    }

    /// Returns the cloud's name for what a key needs.
    fn right(self, cloud: Cloud) -> &'static str {
        match (cloud, self) {
            // Without the second one, S3 denies the read of a missing object.
            (Cloud::S3, Self::Read) => "s3:GetObject and s3:ListBucket",
            (Cloud::S3, Self::Write | Self::Create) => "s3:PutObject",
            (Cloud::S3, Self::Copy) => "s3:GetObject and s3:PutObject",
            (Cloud::S3, Self::List) => "s3:ListBucket",
            (Cloud::S3, Self::ListVersions) => "s3:ListBucketVersions",
            (Cloud::S3, Self::Delete) => "s3:DeleteObject",
            (Cloud::Google, _) => "the role Storage Object User",
            (Cloud::Azure, _) => "the role Storage Blob Data Contributor",
        }
    }
}

/// An answer other than success.
#[derive(Debug, Clone)]
pub(super) struct StoreRefusal {
    pub(super) status: StatusCode,
    /// The store's name for the error, or nothing.
    code: String,
    /// The bucket's region, if the store says it.
    region: Option<String>,
    /// Whether the store speaks of a right at AWS KMS.
    names_kms: bool,
}

/// A failed exchange with the server at `address`.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{address} {cause}")]
pub(super) struct ExchangeFailure {
    pub(super) address: String,
    pub(super) cause: ExchangeCause,
}

/// What has gone wrong, as the rest of a sentence about the server.
#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum ExchangeCause {
    #[error("cannot be reached ({0})")]
    Unreachable(String),
    #[error("cannot be reached, because {0}")]
    Proxy(ProxyError),
    #[error("closed the connection unexpectedly")]
    Broken,
    #[error("does not use TLS")]
    NoTls,
    #[error("is not trusted: {0}")]
    Untrusted(String),
    #[error("would receive credentials in plaintext")]
    NeedsTls,
    #[error("does not respond like an object store")]
    NoStore,
    #[error("has not finished the copy")]
    PendingCopy,
    #[error("responded with {}", format!("{} {}", .0.status.as_u16(), .0.reason()))]
    Refused(StoreRefusal),
}

impl ExchangeCause {
    /// Explains a failure to connect.
    pub(super) fn of_connecting(error: &io::Error) -> Self {
        if let Some(failure) = ProxyError::within(error) {
            return Self::Proxy(failure.clone());
        }
        match TlsError::within(error) {
            Some(tls) if tls.is_plaintext_answer() => Self::NoTls,
            Some(tls) => Self::Untrusted(tls.of_other_server()),
            None => Self::Unreachable(error.to_string()),
        }
    }

    /// Explains a request that has got no answer from the server.
    pub(super) fn of_sending(error: &io::Error) -> Self {
        match ProxyError::within(error) {
            Some(failure) => Self::Proxy(failure.clone()),
            None if error.kind() == io::ErrorKind::InvalidData => Self::NoStore,
            None => Self::Broken,
        }
    }
}

/// Returns the class of a proxy's failure, which says nothing about a key or an object.
pub(super) fn kind_of_proxy(failure: &ProxyError) -> Kind {
    if failure.is_temporary() { Kind::Unavailable } else { Kind::Misconfigured }
}

/// Returns a code or a region, unless the text is too odd to be one.
fn word(text: &str) -> Option<String> {
    let is_word = text.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c));
    (is_word && (1..=64).contains(&text.len())).then(|| text.to_owned())
}

impl StoreRefusal {
    pub(super) fn read(head: &Parts, body: &[u8]) -> Self {
        let body = String::from_utf8_lossy(body);
        let header = |name: &str| word(head.headers.get(name)?.to_str().ok()?);
        let element = |start: &str| word(body.split_once(start)?.1.split_once('<')?.0);
        Self {
            status: head.status,
            code: header("x-ms-error-code").or_else(|| element("<Code>")).unwrap_or_default(),
            region: header("x-amz-bucket-region").or_else(|| element("<Region>")),
            names_kms: ["kms:GenerateDataKey", "kms:Decrypt"]
                .iter()
                .any(|right| body.contains(right)),
        }
    }

    fn reason(&self) -> &str {
        match self.code.as_str() {
            "" => self.status.canonical_reason().unwrap_or_default(),
            code => code,
        }
    }

    fn diagnose(&self, action: BucketAction, cloud: Cloud) -> (Kind, String) {
        let (status, code) = (self.status.as_u16(), self.code.as_str());
        let (kind, advice) = match (status, code) {
            (_, "NoSuchBucket" | "ContainerNotFound" | "InvalidBucketName") => {
                (Kind::Misconfigured, "there is no such bucket: create it, or correct bucket.url")
            }
            // Any web server answers 404, so only a store's own word means a missing object.
            (404, "NoSuchKey" | "BlobNotFound" | "CannotVerifyCopySource") => {
                (Kind::NotFound, "there is no such object")
            }
            (304 | 412, _) | (409, "BlobAlreadyExists") if action == BucketAction::Create => {
                (Kind::Exists, "the object exists")
            }
            (416, _) => (Kind::Damaged, "the object is too short"),
            (_, "PermanentRedirect" | "TemporaryRedirect" | "AuthorizationHeaderMalformed")
            | (_, "IllegalLocationConstraintException" | "InvalidRegion") => {
                return (Kind::Misconfigured, self.region_advice());
            }
            (300..=399, _) if self.region.is_some() => {
                return (Kind::Misconfigured, self.region_advice());
            }
            (_, "RequestTimeTooSkewed") => (
                Kind::Misconfigured,
                "the store's clock differs from this machine's: synchronise the clocks",
            ),
            (_, "InvalidObjectState" | "BlobArchived") => (
                Kind::Archived,
                "the object is archived: restore it, and remove the bucket's lifecycle rule",
            ),
            (401, _)
            | (_, "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "AuthenticationFailed")
            | (_, "ExpiredToken" | "InvalidToken" | "InvalidSecurity") => (
                Kind::Denied,
                "the credentials are wrong or have expired: give the node valid credentials",
            ),
            (_, "KMS.ThrottlingException") => {
                (Kind::Unavailable, "KMS is busy: check it if this persists")
            }
            _ if self.names_kms || code == "KMS.AccessDeniedException" => (
                Kind::Denied,
                "the bucket encrypts with KMS: grant the node's credentials kms:GenerateDataKey \
                 and kms:Decrypt on the bucket's KMS key",
            ),
            (400..=499, _) if code.starts_with("KMS.") => (
                Kind::Misconfigured,
                "the bucket's KMS key cannot be used: check that it is enabled",
            ),
            (403, _) => return (Kind::Denied, missing_right(action, cloud)),
            (501, _) => {
                (Kind::Misconfigured, "the store does not support this request: use another store")
            }
            (408 | 409 | 429 | 500.., _) | (_, "RequestTimeout" | "IncompleteBody") => {
                (Kind::Unavailable, "the store is failing or busy: check it if this persists")
            }
            _ => (Kind::Misconfigured, CHECK_ENDPOINT),
        };
        (kind, advice.to_owned())
    }

    fn region_advice(&self) -> String {
        let region = self.region.as_deref().unwrap_or("the bucket's region");
        format!("the region is wrong: set bucket.region to {region}")
    }
}

const CHECK_ENDPOINT: &str = "check that bucket.endpoint has the scheme, host and port of the \
                              store's API, and that bucket.url specifies the store's protocol";

fn missing_right(action: BucketAction, cloud: Cloud) -> String {
    format!(
        "the credentials lack permission to {}: grant them {}",
        action.verb(),
        action.right(cloud)
    )
}

/// Returns the failed exchange behind an error of the library.
pub(super) fn exchange_in(error: &object_store::Error) -> Option<&ExchangeFailure> {
    let first: &(dyn Error + 'static) = error;
    std::iter::successors(Some(first), |&error| error.source())
        .find_map(|error| error.downcast_ref())
}

/// Returns the class of an error, and its cause and cure. Never repeats the library's text.
pub(super) fn diagnose(
    error: &object_store::Error,
    action: BucketAction,
    cloud: Cloud,
) -> (Kind, String) {
    let Some(failure) = exchange_in(error) else { return diagnose_answer(error, action, cloud) };
    let (kind, advice) = match &failure.cause {
        ExchangeCause::Refused(refusal) => {
            let (kind, advice) = refusal.diagnose(action, cloud);
            return (kind, format!("{failure}: {advice}"));
        }
        ExchangeCause::Proxy(cause) => return (kind_of_proxy(cause), failure.to_string()),
        ExchangeCause::Unreachable(_) | ExchangeCause::Broken => (
            Kind::Unavailable,
            "check that the store is running, and check the network and bucket.endpoint",
        ),
        ExchangeCause::PendingCopy => (Kind::Unavailable, "try again later"),
        ExchangeCause::NoTls => {
            (Kind::Misconfigured, "correct the port of bucket.endpoint, or use http://")
        }
        ExchangeCause::Untrusted(_) => (
            Kind::Misconfigured,
            "the host in bucket.endpoint must match a valid certificate, and bucket.ca_file must \
             contain its CA",
        ),
        ExchangeCause::NeedsTls => (Kind::Misconfigured, "use https:// in its URL"),
        ExchangeCause::NoStore => (Kind::Misconfigured, CHECK_ENDPOINT),
    };
    (kind, format!("{failure}: {advice}"))
}

/// Explains an error in an answer whose status was a success. The library has only text for those.
fn diagnose_answer(
    error: &object_store::Error,
    action: BucketAction,
    cloud: Cloud,
) -> (Kind, String) {
    let text = error.to_string();
    let of_one_object = text.rsplit_once("(code: ").and_then(|(_, code)| code.strip_suffix(')'));
    let busy = ["InternalError", "SlowDown"].into_iter().find(|code| text.contains(code));
    match (error, of_one_object.or(busy).and_then(word)) {
        (object_store::Error::NotFound { .. }, _) => {
            (Kind::NotFound, "there is no such object".to_owned())
        }
        (object_store::Error::InvalidPath { .. }, _) => {
            let why = "an object name has an empty path segment or a control character: remove \
                       that object";
            (Kind::Misconfigured, why.to_owned())
        }
        (_, Some(code)) if ["AccessDenied", "403"].contains(&code.as_str()) => {
            (Kind::Denied, missing_right(action, cloud))
        }
        (_, Some(code)) => (
            Kind::Unavailable,
            format!("the store responded with {code}: check it if this persists"),
        ),
        (_, None) => (
            Kind::Misconfigured,
            format!("the server does not respond like an object store: {CHECK_ENDPOINT}"),
        ),
    }
}
