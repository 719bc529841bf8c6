//! Share groups beside the workload. Starts their clients, and ends with a last read once the
//! members have finished everything.
//!
//! | file | owns |
//! |---|---|
//! | `queue` | a group's settings, topic and history |
//! | `protocol`, `grpc_calls`, `kafka_calls`, `member` | the calls of one member |
//! | `workers`, `writers`, `operators` | the clients that act by chance |
//! | `late_entries` | proposals that are long overtaken |
//! | `drain` | the last read |

mod drain;
mod grpc_calls;
mod kafka_calls;
mod late_entries;
mod member;
mod operators;
mod protocol;
mod queue;
mod workers;
mod writers;

use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{RemoteHandle, join_all};
use rand::SeedableRng;
use rand::rngs::SmallRng;

pub(crate) use self::late_entries::ShareSnapshot;
pub(crate) use self::member::{QueueMember, ShareDialect};
pub(crate) use self::protocol::{ShareCall, ShareReply};
pub(crate) use self::queue::{SimQueue, create_topic};
use crate::share_history::QueueRules;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;

/// The states that the workload must reach.
pub(crate) const STATES: &[&str] = &[
    workers::LAST_ATTEMPT,
    workers::ACKNOWLEDGEMENT_REFUSED,
    operators::REDRIVEN,
    operators::RESET,
    operators::GIVEN_UP,
    drain::LETTER_READ,
];

/// The delay of the second group.
const DELAY: Duration = Duration::from_millis(300);

/// Running share groups. Their clients die with it.
#[derive(Debug)]
pub(crate) struct QueueWorkload {
    queues: Vec<Rc<SimQueue>>,
    /// They never end by themselves.
    members: Vec<RemoteHandle<()>>,
    /// The writers and operators.
    others: Vec<RemoteHandle<()>>,
}

/// Starts a client, which dies with the returned handle.
pub(crate) fn start<T: 'static>(
    sim: &mut SimRun,
    life: impl Future<Output = T> + 'static,
) -> RemoteHandle<T> {
    let (life, handle) = life.boxed_local().remote_handle();
    sim.hosts.client(life);
    handle
}

fn start_for<F: Future<Output = ()> + 'static>(
    sim: &mut SimRun,
    queue: &Rc<SimQueue>,
    life: impl FnOnce(Rc<SimQueue>, SmallRng) -> F,
) -> RemoteHandle<()> {
    let random = SmallRng::seed_from_u64(sim.hosts.draw(0, u64::MAX));
    start(sim, life(Rc::clone(queue), random))
}

fn start_callers(
    sim: &mut SimRun,
    queue: &Rc<SimQueue>,
    dialect: ShareDialect,
) -> RemoteHandle<()> {
    start_for(sim, queue, |queue, random| workers::run_callers(queue, dialect, random))
}

fn drawn_rules(sim: &mut SimRun, has_letters: bool, has_true_timers: bool) -> QueueRules {
    QueueRules {
        lock: Duration::from_secs(sim.hosts.draw(1, 3)),
        delivery_limit: if has_letters { sim.hosts.pick(&[1, 2, 3, 4]) } else { 1_000 },
        backoff: Duration::from_millis(sim.hosts.pick(&[0, 150])),
        is_ordered: sim.hosts.pick(&[false, true]),
        is_compacted: sim.hosts.pick(&[false, false, true]),
        has_letters,
        has_true_timers,
        ..QueueRules::PATIENT
    }
}

impl QueueWorkload {
    /// Starts two groups. Only the second is ever reset, because a reset excuses much.
    pub(crate) fn begin(
        sim: &mut SimRun,
        has_true_timers: bool,
        has_true_ages: bool,
    ) -> Result<Self, Broken> {
        let rules = drawn_rules(sim, true, has_true_timers);
        let jobs = SimQueue::create(sim, "jobs", rules, |topic| topic.partitions(2))?;
        let has_letters = sim.hosts.pick(&[false, false, true]);
        let rules = drawn_rules(sim, has_letters, has_true_timers);
        let rules = QueueRules { delay: DELAY, has_true_ages, ..rules };
        let reruns = SimQueue::create(sim, "reruns", rules, |topic| topic)?;
        let mut members = vec![start_for(sim, &jobs, workers::run_consumers)];
        let mut others = vec![
            start_for(sim, &jobs, writers::write_transactions),
            start_for(sim, &jobs, operators::add_partition),
            start_for(sim, &jobs, operators::redrive),
            start_for(sim, &jobs, operators::delete_records),
            start_for(sim, &reruns, operators::reset),
        ];
        // These take no draw of the run, so that a recorded seed keeps its faults.
        let seed = u64::from(crc32c::crc32c(&jobs.topic.0));
        let random = |number: u64| SmallRng::seed_from_u64(seed + number);
        others.push(start(sim, operators::give_up(Rc::clone(&jobs), random(0))));
        others.push(start(sim, operators::switch_letter_topics(Rc::clone(&jobs), random(1))));
        let queues = vec![jobs, reruns];
        for queue in &queues {
            members.push(start_callers(sim, queue, ShareDialect::Grpc));
            members.push(start_callers(sim, queue, ShareDialect::Kafka));
            others.push(start_for(sim, queue, writers::write_batches));
            others.push(start_for(sim, queue, late_entries::propose));
        }
        // Some storms leave no moment to work in, so they must find locks and failures already.
        sim.pause(2_000..3_000)?;
        Ok(Self { queues, members, others })
    }

    /// Lets a new member accept all that a scenario has left, and reads everything.
    pub(crate) fn finish(sim: &mut SimRun, queue: Rc<SimQueue>) -> Result<(), Broken> {
        let members = vec![start_callers(sim, &queue, ShareDialect::Kafka)];
        Self { queues: vec![queue], members, others: Vec::new() }.settle(sim)
    }

    /// Ends the writers and operators, and makes the members accept all that they get.
    pub(crate) fn calm(&self) {
        self.queues.iter().for_each(|queue| queue.is_draining.set(true));
    }

    /// Waits until the groups have no lag, and reads everything.
    pub(crate) fn settle(self, sim: &mut SimRun) -> Result<(), Broken> {
        self.calm();
        let Self { queues, members, others } = self;
        sim.complete("a writer or operator of a share group gets no answer", join_all(others))?;
        sim.complete("the topics of share groups cannot be read", async move {
            join_all(queues.iter().map(|queue| queue.read_when_drained())).await;
            drop(members);
        })
    }
}
