//! Interrupts a node three times while it catches up. Decides when and how: progress is the share
//! of the initially missing bytes that has reached its disk.

use std::fmt;
use std::io;
use std::time::Duration;

use indicatif::{HumanBytes, ProgressBar};
use tokio::time::{Instant, sleep};

use super::super::cluster::ChaosCluster;
use super::super::runner::{ask, who_ended};
use super::progress::{PullProgress, SegmentTraffic, held};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The window over which the busiest source is determined.
const RECENTLY: Duration = Duration::from_secs(1);
/// A lagging node whose disk gains no byte for this long has stalled.
const PATIENCE: Duration = Duration::from_secs(180);

/// The progress at which a node counts as caught up. Below 1, because each node writes its segments
/// at its own pace.
const LEVEL: f64 = 0.95;

/// Each interruption: the progress that triggers it, its action, and its duration.
const INTERRUPTIONS: [(f64, Act, Duration); 3] = [
    (0.20, Act::Kill, Duration::from_secs(1)),
    (0.45, Act::KillSource, Duration::from_secs(3)),
    // Longer than an election.
    (0.70, Act::FreezeSource, Duration::from_secs(6)),
];

#[derive(Debug, Clone, Copy)]
enum Act {
    /// SIGKILL of the node that catches up.
    Kill,
    /// SIGKILL of the busiest source.
    KillSource,
    /// SIGSTOP of the other source.
    FreezeSource,
}

/// The result of a catch-up.
#[derive(Debug)]
pub(super) struct CaughtUp {
    /// Bytes of segments that were not on the node's disk.
    pub(super) lacked: u64,
    /// Bytes that it received from others.
    pub(super) pulled: u64,
    pub(super) took: Duration,
    pub(super) interruptions: Vec<Interruption>,
}

impl CaughtUp {
    /// Returns the ratio of pulled bytes to missing bytes.
    #[allow(clippy::cast_precision_loss, reason = "a figure for people")]
    pub(super) fn share(&self) -> f64 {
        self.pulled as f64 / self.lacked.max(1) as f64
    }
}

/// The record of one interruption.
#[derive(Debug)]
pub(super) struct Interruption {
    way: f64,
    after: Duration,
    what: String,
}

impl fmt::Display for Interruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (percent, seconds) = (100.0 * self.way, self.after.as_secs_f64());
        write!(f, "at {percent:.0} %, after {seconds:.1} s: {}", self.what)
    }
}

/// Watches a node while it catches up.
#[derive(Debug)]
pub(super) struct Watch<'a> {
    cluster: &'a mut ChaosCluster,
    node: u32,
    bar: ProgressBar,
    pulls: PullProgress,
    begun: Instant,
    /// Segment bytes on the node's disk at the start, and at the last poll.
    first: u64,
    now: u64,
    /// The last time that this count grew.
    moved: Instant,
    /// The source that was killed, so that a different one is frozen.
    killed: Option<u32>,
}

impl<'a> Watch<'a> {
    /// Restarts the node.
    pub(super) fn begin(
        cluster: &'a mut ChaosCluster,
        node: u32,
        bar: ProgressBar,
    ) -> io::Result<Self> {
        let (first, _) = held(&cluster.machine(node).data())?;
        cluster.start(node)?;
        let begun = Instant::now();
        let pulls = PullProgress::default();
        Ok(Self { cluster, node, bar, pulls, begun, first, now: first, moved: begun, killed: None })
    }

    pub(super) async fn run(mut self) -> io::Result<CaughtUp> {
        let mut interruptions = Vec::new();
        for (at, act, lasts) in INTERRUPTIONS {
            while self.progress()? < at {
                self.poll().await?;
            }
            let (way, after) = (self.progress()?, self.begun.elapsed());
            let what = self.interrupt(act, lasts).await?;
            let interruption = Interruption { way, after, what };
            self.bar.suspend(|| println!("{interruption}"));
            interruptions.push(interruption);
        }
        while !self.is_level().await? {
            self.poll().await?;
        }
        let took = self.begun.elapsed();
        self.poll().await?;
        let lacked = self.full()?.saturating_sub(self.first);
        Ok(CaughtUp { lacked, pulled: self.pulls.moved(self.node).pulled, took, interruptions })
    }

    /// Applies an interruption and undoes it after `lasts`.
    async fn interrupt(&mut self, act: Act, lasts: Duration) -> io::Result<String> {
        let seconds = lasts.as_secs();
        match act {
            Act::Kill => {
                self.kill(self.node, lasts).await?;
                Ok(format!("node {} killed, back after {seconds} s", self.node))
            }
            Act::KillSource => {
                let (source, gave) = self.source().await?;
                self.kill(source, lasts).await?;
                self.killed = Some(source);
                Ok(format!("node {source}, which gave {gave}, killed, back after {seconds} s"))
            }
            Act::FreezeSource => {
                let (source, gave) = self.source().await?;
                self.cluster.machine(source).freeze()?;
                self.watch_for(lasts).await?;
                self.cluster.machine(source).thaw()?;
                Ok(format!("node {source}, which gave {gave}, stood still for {seconds} s"))
            }
        }
    }

    async fn kill(&mut self, node: u32, lasts: Duration) -> io::Result<()> {
        self.pulls.scrape(self.cluster).await;
        self.cluster.machine(node).kill()?;
        self.pulls.died(node);
        self.watch_for(lasts).await?;
        self.cluster.start(node)
    }

    /// Returns the busiest source that has not been killed yet, and its recent rate.
    async fn source(&mut self) -> io::Result<(u32, String)> {
        let before: Vec<(u32, SegmentTraffic)> =
            self.others().map(|node| (node, self.pulls.moved(node))).collect();
        self.watch_for(RECENTLY).await?;
        let given = before.into_iter().map(|(node, before)| {
            (self.pulls.moved(node).given.saturating_sub(before.given), node)
        });
        let most = given.filter(|(_, node)| Some(*node) != self.killed).max();
        let (given, node) = most.unwrap_or((0, 1));
        Ok((node, format!("{}/s", HumanBytes(given))))
    }

    fn others(&self) -> impl Iterator<Item = u32> + use<> {
        let away = self.node;
        self.cluster.nodes().filter(move |node| *node != away)
    }

    async fn watch_for(&mut self, time: Duration) -> io::Result<()> {
        let until = Instant::now() + time;
        while Instant::now() < until {
            self.poll().await?;
        }
        Ok(())
    }

    async fn poll(&mut self) -> io::Result<()> {
        sleep(POLL_INTERVAL).await;
        self.pulls.scrape(self.cluster).await;
        who_ended(self.cluster)?;
        let (now, _) = held(&self.cluster.machine(self.node).data())?;
        if now > self.now {
            (self.now, self.moved) = (now, Instant::now());
        }
        self.bar.set_position(now.saturating_sub(self.first));
        if self.moved.elapsed() < PATIENCE {
            return Ok(());
        }
        let (has, full) = (HumanBytes(now), HumanBytes(self.full()?));
        let why =
            format!("node {} has {has} of {full}, and none more since {PATIENCE:?}", self.node);
        Err(io::Error::other(why))
    }

    /// Returns the largest count of segment bytes among the other nodes.
    fn full(&mut self) -> io::Result<u64> {
        let folders: Vec<_> = self.others().map(|node| self.cluster.machine(node).data()).collect();
        let held: io::Result<Vec<u64>> = folders.iter().map(|data| Ok(held(data)?.0)).collect();
        Ok(held?.into_iter().max().unwrap_or(0))
    }

    /// Returns the progress, from 0 to 1.
    #[allow(clippy::cast_precision_loss, reason = "a share of very many")]
    fn progress(&mut self) -> io::Result<f64> {
        let lacked = self.full()?.saturating_sub(self.first).max(1);
        Ok(self.now.saturating_sub(self.first) as f64 / lacked as f64)
    }

    /// Returns whether the node has caught up and the cluster reports itself healthy.
    async fn is_level(&mut self) -> io::Result<bool> {
        Ok(self.progress()? >= LEVEL && ask(self.cluster, &["cluster", "health"]).await?.is_ok())
    }
}
