//! The single steps of a scenario with one share group. They use partition 0, and leave the
//! verdict to the checks.

use std::rc::Rc;
use std::time::Duration;

use futures::future::RemoteHandle;
use tokio::sync::Mutex;
use tokio::time::sleep;
use waymark_client_core::{LeaderTransfer, NewTopic, TopicPartition};

use crate::queued::{
    QueueMember, QueueWorkload, ShareCall, ShareDialect, ShareReply, ShareSnapshot, SimQueue, start,
};
use crate::share_history::{AcknowledgeKind, LockedJob, QueueRules, ShareFact};
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::workload::SETTLE;

const PAUSE: Duration = Duration::from_millis(20);
const FETCH_WAIT_MS: i32 = 150;
/// Available records must come within this time.
const PATIENCE: Duration = Duration::from_secs(10);
/// More records than any step writes.
pub(super) const ALL: i32 = 500;

pub(super) type ScriptedMember = Rc<Mutex<QueueMember>>;

pub(super) struct QueueScript<'a> {
    pub(super) sim: &'a mut SimRun,
    pub(super) queue: Rc<SimQueue>,
}

pub(super) fn fetching(most: i32) -> ShareCall {
    ShareCall::fetching(vec![0], most, FETCH_WAIT_MS)
}

pub(super) fn saying(jobs: &[LockedJob], kind: AcknowledgeKind) -> ShareCall {
    let mut call = ShareCall::default();
    jobs.iter().for_each(|job| call.acknowledge(*job, kind));
    call
}

impl<'a> QueueScript<'a> {
    pub(super) fn new(
        sim: &'a mut SimRun,
        name: &'static str,
        rules: QueueRules,
    ) -> Result<Self, Broken> {
        Self::shaped(sim, name, rules, |topic| topic)
    }

    /// The partition has one replica, so it can neither be handed over nor outlive its node.
    pub(super) fn unreplicated(sim: &'a mut SimRun, name: &'static str) -> Result<Self, Broken> {
        Self::shaped(sim, name, QueueRules::PATIENT, |topic| topic.replication_factor(1))
    }

    fn shaped(
        sim: &'a mut SimRun,
        name: &'static str,
        rules: QueueRules,
        shape: fn(NewTopic) -> NewTopic,
    ) -> Result<Self, Broken> {
        sim.wait_until_whole()?;
        Ok(Self { queue: SimQueue::create(sim, name, rules, shape)?, sim })
    }

    /// Starts a client's step, which runs beside the next ones.
    pub(super) fn begin<T: 'static>(
        &mut self,
        step: impl AsyncFnOnce(Rc<SimQueue>) -> T + 'static,
    ) -> RemoteHandle<T> {
        let queue = Rc::clone(&self.queue);
        start(self.sim, async move { step(queue).await })
    }

    pub(super) fn end<T: 'static>(&mut self, step: RemoteHandle<T>) -> Result<T, Broken> {
        self.sim.complete(&format!("a client of group {} gets no answer", self.queue.name), step)
    }

    pub(super) fn run<T: 'static>(
        &mut self,
        step: impl AsyncFnOnce(Rc<SimQueue>) -> T + 'static,
    ) -> Result<T, Broken> {
        let step = self.begin(step);
        self.end(step)
    }

    pub(super) fn write(&mut self, keys: &[Option<u64>]) -> Result<(), Broken> {
        let jobs = self.queue.jobs(keys.iter().copied());
        self.run(async move |queue| queue.write_surely(0, &jobs).await)
    }

    pub(super) fn join(&mut self, dialect: ShareDialect) -> Result<ScriptedMember, Broken> {
        self.run(async move |queue| {
            let mut member = QueueMember::new(&queue, dialect);
            while !member.heartbeat().await {
                sleep(PAUSE).await;
            }
            Rc::new(Mutex::new(member))
        })
    }

    pub(super) fn join_either(&mut self) -> Result<ScriptedMember, Broken> {
        let dialect = self.sim.hosts.pick(&[ShareDialect::Grpc, ShareDialect::Kafka]);
        self.join(dialect)
    }

    /// Waits until the nodes' state shows something.
    pub(super) fn wait_for<T>(
        &mut self,
        what: &str,
        find: impl Fn(&SimQueue) -> Option<T>,
    ) -> Result<T, Broken> {
        self.sim.hosts.run_until(SETTLE, || find(&self.queue).is_some())?;
        find(&self.queue).ok_or_else(|| Broken(format!("group {} gets no {what}", self.queue.name)))
    }

    pub(super) fn leader(&mut self) -> Result<u32, Broken> {
        self.wait_for("leader", |queue| Some(queue.leadership(0)?.1))
    }

    pub(super) fn wait_for_successor(&mut self, old: u32) -> Result<(), Broken> {
        self.wait_for("new leader", |queue| (queue.leadership(0)?.1 != old).then_some(()))
    }

    pub(super) fn move_leader(&mut self) -> Result<(), Broken> {
        let to_node = Some(self.leader()?.cast_signed() % 3 + 1);
        self.run(async move |queue| {
            let before = queue.leadership(0);
            while queue.leadership(0) <= before {
                let transfer = LeaderTransfer { at: TopicPartition::new(queue.name, 0), to_node };
                let _or_again = queue.client.admin().transfer_leaders([transfer]).await;
                sleep(PAUSE).await;
            }
        })
    }

    pub(super) fn snapshot(&mut self) -> Result<ShareSnapshot, Broken> {
        self.wait_for("delivery state", |queue| queue.snapshot(0))
    }

    pub(super) fn propose_late(&mut self, old: &ShareSnapshot) -> Result<(), Broken> {
        self.leader()?;
        let old = old.clone();
        self.run(async move |queue| queue.propose_late(&old))?;
        self.sim.pause(300..400)
    }

    pub(super) fn send(
        &mut self,
        member: &ScriptedMember,
        node: u32,
        call: ShareCall,
    ) -> RemoteHandle<ShareReply> {
        let member = Rc::clone(member);
        self.begin(async move |_| member.lock().await.call(node, call).await)
    }

    /// Makes one call at the leader.
    pub(super) fn call(
        &mut self,
        member: &ScriptedMember,
        call: ShareCall,
    ) -> Result<ShareReply, Broken> {
        let node = self.leader()?;
        let sent = self.send(member, node, call);
        self.end(sent)
    }

    pub(super) fn say(
        &mut self,
        member: &ScriptedMember,
        jobs: &[LockedJob],
        kind: AcknowledgeKind,
    ) -> Result<(), Broken> {
        if jobs.is_empty() { Ok(()) } else { self.call(member, saying(jobs, kind)).map(drop) }
    }

    /// Fetches until the member has so many records. In Kafka's protocol it may get more.
    pub(super) fn take(
        &mut self,
        member: &ScriptedMember,
        count: usize,
    ) -> Result<Vec<LockedJob>, Broken> {
        let deadline = self.sim.hosts.elapsed() + PATIENCE;
        let mut jobs = Vec::new();
        while jobs.len() < count {
            if self.sim.hosts.elapsed() > deadline {
                let what = format!("a member gets {} of {count} available records", jobs.len());
                self.queue.note(ShareFact::Stalled { what: what.clone() });
                return Err(Broken(what));
            }
            let most = i32::try_from(count - jobs.len()).unwrap_or(ALL);
            jobs.extend(self.call(member, fetching(most))?.jobs);
        }
        Ok(jobs)
    }

    pub(super) fn take_and_say(
        &mut self,
        member: &ScriptedMember,
        count: usize,
        kind: AcknowledgeKind,
    ) -> Result<(), Broken> {
        let jobs = self.take(member, count)?;
        self.say(member, &jobs, kind)
    }

    /// Fetches once, and accepts whatever comes.
    pub(super) fn accept_any(&mut self, member: &ScriptedMember) -> Result<(), Broken> {
        let jobs = self.call(member, fetching(ALL))?.jobs;
        self.say(member, &jobs, AcknowledgeKind::Accept)
    }

    pub(super) fn finish(self) -> Result<(), Broken> {
        QueueWorkload::finish(self.sim, self.queue)
    }
}
