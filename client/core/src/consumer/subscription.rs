//! The topics and pattern that a consumer subscribes to. The coordinator matches the pattern.

use waymark_proto::v1 as wire;

use crate::error::{Error, Result};

/// The union of named topics and topics that match a pattern. A missing topic is not an error: it
/// is read once it is created.
///
/// ```
/// # use waymark_client_core as waymark_client;
/// use waymark_client::Subscription;
/// let subscription = Subscription::topics(["orders", "returns"]).and_pattern("audit-.*");
/// assert_eq!(subscription.names(), ["orders", "returns"]);
/// ```
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Subscription {
    topics: Vec<String>,
    pattern: Option<String>,
}

impl Subscription {
    /// Creates a subscription to these topics.
    pub fn topics<S: Into<String>>(topics: impl IntoIterator<Item = S>) -> Self {
        let mut topics: Vec<String> = topics.into_iter().map(Into::into).collect();
        topics.sort_unstable();
        topics.dedup();
        Self { topics, pattern: None }
    }

    /// Creates a subscription to all current and future topics whose whole name matches. The
    /// coordinator evaluates the pattern, in RE2 syntax.
    pub fn pattern(pattern: impl Into<String>) -> Self {
        Self::default().and_pattern(pattern)
    }

    /// Sets the pattern: topics whose whole name matches are read as well as the named ones.
    #[must_use]
    pub fn and_pattern(mut self, pattern: impl Into<String>) -> Self {
        self.pattern = Some(pattern.into());
        self
    }

    /// Returns the named topics.
    #[must_use]
    pub fn names(&self) -> &[String] {
        &self.topics
    }

    /// Returns the pattern, if there is one.
    #[must_use]
    pub fn regex(&self) -> Option<&str> {
        self.pattern.as_deref()
    }

    pub(in crate::consumer) fn check(&self) -> Result<()> {
        let names_nothing =
            self.topics.iter().all(String::is_empty) && self.regex().is_none_or(str::is_empty);
        if names_nothing { Err(Error::EmptySubscription) } else { Ok(()) }
    }

    pub(super) fn to_wire(&self) -> wire::Subscription {
        wire::Subscription {
            topics: self.topics.clone(),
            pattern: self.pattern.clone().unwrap_or_default(),
        }
    }
}

impl<S: Into<String>, const N: usize> From<[S; N]> for Subscription {
    fn from(topics: [S; N]) -> Self {
        Self::topics(topics)
    }
}

impl<S: Into<String>> From<Vec<S>> for Subscription {
    fn from(topics: Vec<S>) -> Self {
        Self::topics(topics)
    }
}
