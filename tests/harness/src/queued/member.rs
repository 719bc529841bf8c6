//! One process of a share group's member, in either protocol. It makes the calls that a worker or
//! a scenario chooses, and records them.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::grpc_calls::GrpcShareCalls;
use super::kafka_calls::KafkaShareCalls;
use super::protocol::{ShareCall, ShareProtocol, ShareReply};
use super::queue::{SimQueue, now};
use crate::share_history::{
    AcknowledgeKind, JobAcknowledgement, JobDelivery, LockedJob, ShareFact,
};

/// The protocol of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ShareDialect {
    Grpc,
    Kafka,
}

pub(crate) struct QueueMember {
    pub(crate) queue: Rc<SimQueue>,
    pub(super) dialect: ShareDialect,
    pub(super) number: u64,
    protocol: Box<dyn ShareProtocol>,
    has_joined: bool,
    /// The latest assignment. The member keeps it while its heartbeats fail.
    pub(super) partitions: Vec<u32>,
}

impl ShareCall {
    pub(crate) fn fetching(partitions: Vec<u32>, max_records: i32, wait_ms: i32) -> Self {
        Self { partitions, max_records, wait_ms, ..Self::default() }
    }

    /// Adds an acknowledgement, unless the call has one for that offset.
    pub(crate) fn acknowledge(&mut self, job: LockedJob, kind: AcknowledgeKind) {
        let jobs = self.acknowledgements.entry(job.id.0).or_default();
        if let Err(index) = jobs.binary_search_by_key(&job.id, |other| other.id) {
            jobs.insert(index, JobAcknowledgement { id: job.id, count: Some(job.count), kind });
        }
    }
}

impl QueueMember {
    pub(crate) fn new(queue: &Rc<SimQueue>, dialect: ShareDialect) -> Self {
        let number = queue.next_number();
        let protocol: Box<dyn ShareProtocol> = match dialect {
            ShareDialect::Grpc => Box::new(GrpcShareCalls::new(queue, number)),
            ShareDialect::Kafka => Box::new(KafkaShareCalls::new(queue, number)),
        };
        let queue = Rc::clone(queue);
        Self { queue, dialect, number, protocol, has_joined: false, partitions: Vec::new() }
    }

    /// Joins or stays. Returns whether the member has got partitions.
    pub(crate) async fn heartbeat(&mut self) -> bool {
        let Some(node) = self.queue.coordinator() else { return false };
        let assigned = self.protocol.heartbeat(node, !self.has_joined).await;
        self.has_joined = assigned.is_some();
        if let Some(assigned) = assigned {
            self.partitions = assigned;
        }
        self.has_joined && !self.partitions.is_empty()
    }

    pub(super) async fn leave(&mut self) {
        if let Some(node) = self.queue.coordinator() {
            self.protocol.leave(node).await;
        }
    }

    pub(crate) async fn call(&mut self, node: u32, mut call: ShareCall) -> ShareReply {
        let queue = &self.queue;
        let member = self.number;
        let has_session = self.dialect == ShareDialect::Kafka;
        if has_session {
            call.acknowledgements.values_mut().flatten().for_each(|job| job.count = None);
        }
        let numbers = call.acknowledgements.iter().map(|(partition, jobs)| {
            let jobs = jobs.clone();
            (*partition, queue.note_call(|call| ShareFact::Acknowledging { call, member, jobs }))
        });
        let numbers: BTreeMap<u32, u64> = numbers.collect();
        let term_of = |partition| queue.leadership(partition).filter(|(_, leader)| *leader == node);
        let terms = call.partitions.iter().filter_map(|at| Some((*at, term_of(*at)?)));
        let mut terms: BTreeMap<_, _> = terms.collect();
        let keeper_of = |at: u32| Some((term_of(at)?, queue.snapshot(at)?.row.epoch));
        let keepers = numbers.keys().filter_map(|at| Some((*at, keeper_of(*at)?)));
        let keepers: BTreeMap<_, _> = keepers.collect();
        let sent = now();
        let reply = self.protocol.call(node, &call).await;
        terms.retain(|partition, term| term_of(*partition) == Some(*term));
        for (partition, number) in numbers {
            queue.note_answer(number, reply.outcomes.get(&partition).copied());
            // A reset or a new leader gives the same code after the call has done its unlocks.
            if reply.unowned.contains(&partition)
                && keepers.get(&partition).is_some_and(|old| keeper_of(partition) == Some(*old))
            {
                queue.note(ShareFact::LockMissing { call: number });
            }
        }
        if reply.is_interrupted {
            queue.note(ShareFact::Interrupted { member });
        }
        if !reply.jobs.is_empty() {
            let jobs = reply.jobs.clone();
            queue.note(ShareFact::Delivered(JobDelivery {
                member,
                sent,
                terms,
                has_session,
                jobs,
            }));
        }
        reply
    }
}
