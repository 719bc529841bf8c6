//! A group's settings as values.

use std::collections::BTreeMap;
use std::time::Duration;

use waymark_node_base::mutants;
use waymark_node_state::Catalog;
use waymark_node_state::share::{GiveUpCause, RecordOutcome, Unfinished};

use super::config_keys::{DEAD_LETTER_TOPIC, DELIVERY_DELAY, GroupKey};
use super::offset_reset::ShareOffsetReset;
use crate::logs::Isolation;

/// The settings of a group that have an effect.
#[derive(Debug, Clone)]
pub struct GroupSettings {
    /// `consumer.heartbeat.interval.ms`.
    pub consumer_heartbeat_ms: i32,
    /// `consumer.session.timeout.ms`.
    pub consumer_session_ms: i32,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub copies_records: bool,
    /// `errors.deadletterqueue.topic.name`.
    pub dead_letter_topic: Option<String>,
    /// `share.auto.offset.reset`.
    pub offset_reset: ShareOffsetReset,
    /// `share.delivery.count.limit`.
    pub delivery_limit: u16,
    /// `share.delivery.delay.ms`.
    pub delay: Duration,
    /// `share.heartbeat.interval.ms`.
    pub heartbeat_ms: i32,
    /// `share.isolation.level`.
    pub isolation: Isolation,
    /// `share.order` is `key`.
    pub orders_keys: bool,
    /// `share.partition.max.record.locks`.
    pub max_unfinished: i64,
    /// `share.record.lock.duration.ms`.
    pub lock_duration: Duration,
    /// `share.renew.acknowledge.enable`.
    pub allows_renewal: bool,
    /// `share.retry.backoff.max.ms`.
    pub max_backoff: Duration,
    /// `share.retry.backoff.ms`.
    pub backoff: Duration,
    /// `share.session.timeout.ms`.
    pub session_ms: i32,
}

impl Default for GroupSettings {
    fn default() -> Self {
        Self::from_configs(&BTreeMap::new())
    }
}

impl GroupSettings {
    pub(super) fn of(catalog: &Catalog, group: &str) -> Self {
        catalog.group_configs().get(group).map_or_else(Self::default, Self::from_configs)
    }

    /// A value that only a later release takes counts as the default.
    pub(super) fn from_configs(configs: &BTreeMap<String, String>) -> Self {
        let text = |name: &str| {
            let Some(known) = GroupKey::named(name) else { return "" };
            let set = configs.get(name).filter(|value| known.takes(value));
            set.map_or(known.key.default, String::as_str)
        };
        let is_on = |name| text(name).eq_ignore_ascii_case("true");
        let duration = |name| Duration::from_millis(text(name).parse().unwrap_or_default());
        Self {
            consumer_heartbeat_ms: text("consumer.heartbeat.interval.ms")
                .parse()
                .unwrap_or_default(),
            consumer_session_ms: text("consumer.session.timeout.ms").parse().unwrap_or_default(),
            copies_records: is_on("errors.deadletterqueue.copy.record.enable"),
            dead_letter_topic: Some(text(DEAD_LETTER_TOPIC).to_owned())
                .filter(|name| !name.is_empty()),
            offset_reset: ShareOffsetReset::parse(text("share.auto.offset.reset"))
                .unwrap_or_default(),
            delivery_limit: text("share.delivery.count.limit").parse().unwrap_or_default(),
            delay: duration(DELIVERY_DELAY),
            heartbeat_ms: text("share.heartbeat.interval.ms").parse().unwrap_or_default(),
            isolation: match text("share.isolation.level") {
                "read_committed" if !mutants::planted!("aborted-delivered") => Isolation::Committed,
                _ => Isolation::Uncommitted,
            },
            orders_keys: text("share.order") == "key",
            max_unfinished: text("share.partition.max.record.locks").parse().unwrap_or_default(),
            lock_duration: duration("share.record.lock.duration.ms"),
            allows_renewal: is_on("share.renew.acknowledge.enable"),
            max_backoff: duration("share.retry.backoff.max.ms"),
            backoff: duration("share.retry.backoff.ms"),
            session_ms: text("share.session.timeout.ms").parse().unwrap_or_default(),
        }
    }

    /// Returns how long a record waits after so many failed deliveries.
    pub(super) fn backoff_after(&self, failures: u16) -> Duration {
        if failures == 0 || mutants::planted!("backoff-skipped") {
            return Duration::ZERO;
        }
        let factor = 2_u32.saturating_pow(u32::from(failures) - 1);
        self.backoff.saturating_mul(factor).min(self.max_backoff)
    }

    /// Returns what becomes of a record that is given up.
    pub(super) fn given_up(&self, failures: u16, cause: GiveUpCause) -> RecordOutcome {
        match self.dead_letter_topic {
            Some(_) => RecordOutcome::Failed(Unfinished { failures, given_up: Some(cause) }),
            None => RecordOutcome::Discarded,
        }
    }

    /// Returns whether a delivery needs a member that holds no other record at any node.
    pub(super) fn is_isolated(&self, delivery_count: u16) -> bool {
        (2..delivery_count).contains(&self.delivery_limit)
    }

    /// Returns whether a delivery comes without other records. A record that kills its consumer
    /// fails all that came with it, and they must not be given up for that.
    pub(super) fn is_delivered_alone(&self, delivery_count: u16) -> bool {
        delivery_count >= self.delivery_limit.max(2) && !mutants::planted!("last-attempt-shared")
    }
}
