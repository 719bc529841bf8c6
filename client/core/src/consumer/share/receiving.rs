//! Decides which leaders a share consumer asks for records. Nodes that had none get a long poll
//! each. Those that had some take turns, or one poll would lock records at all of them, and only
//! the fastest would be served. Never makes a call.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::alarm::Alarm;
use super::delivery::SourcePartition;
use crate::metadata::Metadata;
use crate::record::TopicPartition;

/// A node that does not answer keeps its turn for this long.
const LONGEST_TURN: Duration = Duration::from_secs(1);

/// One `Receive`.
#[derive(Debug)]
pub(super) struct ReceiveCall {
    pub(super) node: i32,
    pub(super) partitions: Vec<SourcePartition>,
    /// Whether it waits for records.
    pub(super) waits: bool,
}

#[derive(Debug, Default)]
struct SourceNode {
    is_receiving: bool,
    had_records: bool,
    paused_until: Option<Instant>,
}

/// The assigned partitions, and the calls to their leaders.
#[derive(Debug, Default)]
pub(super) struct ReceivePlanner {
    /// Each with the end of its pause: a partition that fails would end every long poll at once.
    assigned: BTreeMap<SourcePartition, Option<Instant>>,
    nodes: BTreeMap<i32, SourceNode>,
    /// The node with the latest turn, and until when others wait for it.
    turn: i32,
    turn_ends: Option<Instant>,
    /// Set when a leader is unknown or in doubt.
    pub(super) needs_metadata: bool,
}

impl ReceivePlanner {
    pub(super) fn assignment(&self) -> Vec<TopicPartition> {
        self.assigned.keys().map(|source| source.at.clone()).collect()
    }

    pub(super) fn assign(&mut self, partitions: Vec<SourcePartition>) {
        self.assigned = partitions.into_iter().map(|source| (source, None)).collect();
    }

    pub(super) fn is_receiving(&self) -> bool {
        self.nodes.values().any(|node| node.is_receiving)
    }

    pub(super) fn pause(&mut self, source: &SourcePartition, until: Instant) {
        if let Some(paused_until) = self.assigned.get_mut(source) {
            *paused_until = Some(until);
        }
    }

    /// Returns the calls for a waiting poll. Each must come back through [`Self::answered`].
    pub(super) fn plan(&mut self, metadata: &Metadata, alarm: &mut Alarm) -> Vec<ReceiveCall> {
        let mut calls = Vec::new();
        for (node, partitions) in self.by_leader(metadata, alarm) {
            let known = self.nodes.entry(node).or_default();
            if !known.is_receiving && known.paused_until.is_none_or(|end| alarm.is_due(end)) {
                calls.push(ReceiveCall { node, partitions, waits: !known.had_records });
            }
        }
        let with_records = calls.iter().filter(|call| !call.waits).map(|call| call.node);
        let next = with_records.min_by_key(|node| (*node <= self.turn, *node));
        let next = next.filter(|_| self.turn_ends.is_none_or(|end| alarm.is_due(end)));
        if let Some(node) = next {
            self.turn = node;
            self.turn_ends = Some(alarm.now + LONGEST_TURN);
            alarm.is_due(alarm.now + LONGEST_TURN);
        }
        calls.retain(|call| call.waits || Some(call.node) == next);
        for call in &calls {
            self.nodes.entry(call.node).or_default().is_receiving = true;
        }
        calls
    }

    pub(super) fn answered(&mut self, node: i32, had_records: bool, next_call: Instant) {
        let paused_until = Some(next_call);
        self.nodes.insert(node, SourceNode { is_receiving: false, had_records, paused_until });
        if node == self.turn {
            self.turn_ends = None;
        }
    }

    fn by_leader(
        &mut self,
        metadata: &Metadata,
        alarm: &mut Alarm,
    ) -> BTreeMap<i32, Vec<SourcePartition>> {
        let mut leaders: BTreeMap<i32, Vec<SourcePartition>> = BTreeMap::new();
        for (source, paused_until) in &self.assigned {
            if paused_until.is_some_and(|end| !alarm.is_due(end)) {
                continue;
            }
            let TopicPartition { topic, partition } = &source.at;
            let leader = metadata.leader(topic, *partition).and_then(|leader| leader.node);
            match leader.filter(|_| metadata.is_known_as(topic, &source.topic_id)) {
                Some(node) => leaders.entry(node).or_default().push(source.clone()),
                None => {
                    metadata.add_topic(topic);
                    self.needs_metadata = true;
                }
            }
        }
        leaders
    }
}
