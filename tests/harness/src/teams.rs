//! Teams during a storm. The other workloads get limits and default allowances. A greedy team asks
//! for ever more and must be refused, while a modest one makes the same calls and never is.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::future::RemoteHandle;
use tokio::time::{sleep, timeout};
use waymark_client_core::{AllowanceChange, Client, ConfigChange, LimitChange, NewTopic};
use waymark_proto::v1::{self, offset_service_client::OffsetServiceClient};

use crate::compacted::connect;
use crate::log_client::Clients as _;
use crate::queued::{create_topic, start};
use crate::sim_cluster::single_calls::SingleCalls;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::transactional::until_ok;

const GREEDY: &str = "greedy-";
const MODEST: &str = "modest-";
/// The prefixes of the other workloads' topics, groups and transactional ids.
const ORDINARY: [&str; 7] =
    ["load", "members", "jobs", "letters", "outputs", "compacted", "tiered"];
/// The greedy team's limit of partitions, and its allowances of groups and of their settings.
const FEW: u8 = 2;
const PAUSE: Duration = Duration::from_millis(300);
/// The time after which a silent node is given up.
const PATIENCE: Duration = Duration::from_secs(2);

/// What a team asks for.
#[derive(Debug, Clone, Copy)]
enum TeamWish {
    Group,
    GroupSettings,
    Topic,
}

const WISHES: [TeamWish; 3] = [TeamWish::Group, TeamWish::GroupSettings, TeamWish::Topic];

/// The client of both teams.
struct TeamCaller {
    client: Client,
    nodes: SingleCalls,
    /// Makes each name new.
    asked: u32,
}

/// The running teams.
pub(crate) struct TeamWorkload {
    is_calm: Rc<Cell<bool>>,
    caller: RemoteHandle<Result<TeamCaller, Broken>>,
}

/// Every refusal by a limit or an allowance names its team so.
fn is_refusal(message: &str) -> bool {
    message.contains("the prefix \"")
}

async fn set_limits(client: &Client) {
    let admin = client.admin();
    for prefix in ORDINARY.into_iter().chain([MODEST, GREEDY]) {
        let partitions = if prefix == GREEDY { i64::from(FEW) } else { 1_000 };
        let limit =
            || LimitChange::of_prefix(prefix).partitions(partitions).stored_bytes(1_i64 << 40);
        until_ok(async || admin.set_limit(limit()).await).await;
    }
    for resource in ["groups", "group-settings"] {
        let lowered = || AllowanceChange::of_prefix(GREEDY).amount(resource, FEW.into());
        until_ok(async || admin.set_allowances(lowered()).await).await;
    }
    for prefix in [MODEST, GREEDY] {
        create_topic(&admin, NewTopic::new(format!("{prefix}0")).partitions(1)).await;
    }
}

impl TeamCaller {
    /// Has no sequence, since two copies of a call may get different answers at an allowance.
    async fn commit(&mut self, prefix: &str, group_id: String) -> Result<(), String> {
        let offsets = vec![v1::OffsetCommit {
            topic: Some(v1::TopicRef { name: format!("{prefix}0"), ..Default::default() }),
            partition: Some(0),
            offset: Some(0),
            ..Default::default()
        }];
        let request = v1::CommitOffsetsRequest { group_id, offsets, ..Default::default() };
        let mut service = OffsetServiceClient::new(self.nodes.take_any().1);
        let answer = timeout(PATIENCE, service.commit_offsets(request)).await;
        let answer = answer.map_err(|silence| silence.to_string())?;
        let answer = answer.map_err(|status| status.message().to_owned())?.into_inner();
        let of_item = answer.results.into_iter().find_map(|result| result.failure);
        answer.failure.or(of_item).map_or(Ok(()), |failure| Err(failure.message))
    }

    /// Asks for one more, and returns the message of a failure.
    async fn ask(&mut self, prefix: &str, wish: TeamWish) -> Result<(), String> {
        self.asked += 1;
        let name = format!("{prefix}{}", self.asked);
        let admin = self.client.admin();
        let answer = match wish {
            TeamWish::Group => return self.commit(prefix, name).await,
            TeamWish::GroupSettings => {
                let change = ConfigChange::Set("share.order".to_owned(), "key".to_owned());
                admin.alter_group_settings(&name, [change], false).await.map(drop)
            }
            TeamWish::Topic => {
                admin.create_topic(NewTopic::new(name).partitions(1)).await.map(drop)
            }
        };
        answer.map_err(|error| error.to_string())
    }

    /// Returns whether the modest team has got its wish. A fault may keep it from that.
    async fn ask_modestly(&mut self, wish: TeamWish) -> Result<bool, Broken> {
        match Box::pin(self.ask(MODEST, wish)).await {
            Err(why) if is_refusal(&why) => Err(Broken(format!("a modest team is refused: {why}"))),
            answer => Ok(answer.is_ok()),
        }
    }

    /// Returns whether the greedy team is refused.
    async fn ask_greedily(&mut self, wish: TeamWish) -> bool {
        Box::pin(self.ask(GREEDY, wish)).await.is_err_and(|why| is_refusal(&why))
    }

    async fn ask_until(mut self, is_calm: Rc<Cell<bool>>) -> Result<Self, Broken> {
        for wish in WISHES.into_iter().cycle().take_while(|_| !is_calm.get()) {
            self.ask_greedily(wish).await;
            // Each topic would slow the run down.
            if !matches!(wish, TeamWish::Topic) {
                self.ask_modestly(wish).await?;
            }
            sleep(PAUSE).await;
        }
        Ok(self)
    }

    async fn ask_until_answered(mut self) -> Result<(), Broken> {
        for wish in WISHES {
            while !self.ask_greedily(wish).await {
                sleep(PAUSE).await;
            }
            while !self.ask_modestly(wish).await? {
                sleep(PAUSE).await;
            }
        }
        Ok(())
    }
}

impl TeamWorkload {
    /// Takes no draw of the run, so that a recorded seed keeps its faults.
    pub(crate) fn start(sim: &mut SimRun, seed: u64) -> Result<Self, Broken> {
        let cluster = Arc::clone(&sim.cluster);
        let prepare = async move {
            let client = connect(cluster.new_client(!seed)).await;
            set_limits(&client).await;
            TeamCaller { client, nodes: cluster.caller(seed), asked: 0 }
        };
        let caller = sim.complete("teams cannot be set up", prepare)?;
        let is_calm = Rc::new(Cell::new(false));
        Ok(Self { caller: start(sim, caller.ask_until(Rc::clone(&is_calm))), is_calm })
    }

    pub(crate) fn calm(&self) {
        self.is_calm.set(true);
    }

    /// Nodes count allowances apart and late, so only the limit of partitions is exact.
    pub(crate) fn verdict(self, sim: &mut SimRun) -> Result<(), Broken> {
        let caller = sim.complete("a team gets no answer", self.caller)??;
        let why = "a greedy team is never refused, or a modest one is never served";
        sim.complete(why, caller.ask_until_answered())??;
        let partitions = sim.cluster.catalog().tenant_partitions(GREEDY);
        if partitions == u64::from(FEW) {
            return Ok(());
        }
        Err(Broken(format!("a team is refused at {partitions} of its {FEW} partitions")))
    }
}
