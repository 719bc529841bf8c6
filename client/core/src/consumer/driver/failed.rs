//! Handles failed cursors: decides how to resume the partition and how to inform the application.

use std::sync::Arc;

use tokio::time::Instant;
use waymark_proto::v1::FailureCode;

use super::Driver;
use crate::config::OffsetReset;
use crate::consumer::notice::Notice;
use crate::consumer::state::ReadingRun;
use crate::error::{Error, Result, ServerError, code_name};
use crate::retry::{LEADER_PAUSE, Repeat, RetryDecision, decide};

impl Driver {
    /// Removes a failed cursor. The failure's class decides whether the partition is retried.
    pub(super) fn cursor_failed(&mut self, run: ReadingRun, refusal: ServerError) {
        self.forget(run);
        let Some((at, topic_id)) = self.shared.lock().run(run).map(|s| (s.at.clone(), s.topic_id))
        else {
            return;
        };
        tracing::debug!(
            target: "waymark_client::consumer::driver::failed",
            topic = %at.topic, partition = at.partition, code = code_name(refusal.code),
            "cursor ended"
        );
        if refusal.code == FailureCode::OffsetOutOfRange {
            return self.out_of_range(run, &refusal);
        }
        if refusal.code == FailureCode::RangeDamaged {
            let position = self.shared.lock().run(run).map(|slot| slot.position);
            if let Some(offset) = position {
                self.client.damaged_reads().note(&at, offset, &refusal.message);
            }
        }
        if let Some(hint) = &refusal.leader {
            self.client.metadata().apply_hint(&topic_id, at.partition, hint);
        }
        let error = Error::Refused(Arc::new(refusal));
        match decide(&error, Repeat::Harmless) {
            RetryDecision::Again { pause, elsewhere } => {
                let own = self.backoff.pause(&self.client.config().random);
                let pause = pause.max(if elsewhere { own.min(LEADER_PAUSE) } else { own });
                self.not_before = Instant::now() + pause;
                self.refresh_wanted |= elsewhere;
            }
            RetryDecision::Done | RetryDecision::GiveUp => match error.about_topic(&at.topic) {
                deleted @ Error::UnknownTopic { .. } => {
                    self.topic_deleted(run, &at.topic, topic_id, deleted);
                }
                error => self.shared.lock().failed(run, error),
            },
        }
    }

    /// Fails the partitions that look for a leader which this client may no longer know.
    pub(super) fn fail_denied(&self, refreshed: &Result<()>) {
        let wanted = self.shared.lock().wanted();
        for want in wanted.iter().filter(|want| !self.cursors.contains_key(&want.run)) {
            if let Some(denial) = self.client.denial(refreshed, &want.at.topic) {
                self.shared.lock().failed(want.run, denial);
                self.shared.data.notify_one();
            }
        }
    }

    fn topic_deleted(&mut self, run: ReadingRun, topic: &Arc<str>, id: [u8; 16], error: Error) {
        let first = self.deleted.insert(Arc::clone(topic), id) != Some(id);
        // A topic recreated under the same name is a different topic.
        let made_anew =
            |name: &str, id| self.client.metadata().topic(name).is_some_and(|view| view.id != id);
        let is_read = |name: &str| self.deleted.get(name).is_none_or(|id| made_anew(name, *id));
        let left = match self.member_status.subscription() {
            // A pattern may match a topic that is created later.
            Some(subscription) => {
                subscription.regex().is_some()
                    || subscription.names().iter().any(|name| is_read(name))
            }
            None => self.shared.lock().slots().iter().any(|slot| is_read(&slot.at.topic)),
        };
        self.shared.lock().topic_deleted(run, error, left);
        if left && first {
            self.notify(Notice::TopicDeleted { topic: Arc::clone(topic) });
        }
    }

    /// Logs and queues a notice about an event that does not stop reading.
    fn notify(&self, notice: Notice) {
        tracing::warn!(target: "waymark_client::consumer::driver::failed", "{notice}");
        self.shared.lock().push_notice(notice);
        self.shared.returned.notify_one();
    }

    fn out_of_range(&mut self, run: ReadingRun, refusal: &ServerError) {
        let mut state = self.shared.lock();
        let Some(slot) = state.run(run) else { return };
        let (at, offset, log_start) = (slot.at.clone(), slot.position, refusal.log_start_offset);
        // If unread records were removed, do not skip the remaining records too.
        let overtaken = !slot.is_chosen() && log_start.is_some_and(|start| offset < start);
        let target = match self.config.auto_offset_reset {
            OffsetReset::None => None,
            OffsetReset::Earliest => log_start,
            OffsetReset::Latest if overtaken => log_start,
            OffsetReset::Latest => refusal.high_watermark,
        };
        let Some(resumes_at) = target else {
            let reason = refusal.message.as_str().into();
            return state.failed(run, Error::NoOffset { at, reason });
        };
        // The slot was found just above, under the same lock.
        let _ = state.resume_at(&at, resumes_at);
        drop(state);
        let log_start = log_start.unwrap_or(0);
        self.notify(Notice::OutOfRange { at, offset, log_start, resumes_at });
    }
}
