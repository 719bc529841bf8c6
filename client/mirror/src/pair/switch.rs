//! Exchanges the roles without a loss, and cancels a switch that has not promoted the standby yet.

use std::cmp::Reverse;

use tokio::time::Instant;
use waymark_macros::boxed;
use waymark_proto::v1::{PairRole, PairStep};

use super::hand_over::{HandOver, SwitchPlan};
use super::members::{SeenCluster, roles_text, until};
use super::rejoin::{become_standby, check_can_follow, shared_topics};
use super::{ClusterPair, refused};
use crate::error::{MirrorError, Result};
use crate::offset_rounds::OffsetRounds;

impl ClusterPair {
    /// Makes a cluster the main one, and its peer the standby. Goes on where an earlier call has
    /// stopped. `waiting` hears what it waits for. Returns a sentence for each omission and role.
    ///
    /// # Errors
    /// If a step is not possible in time. The error says which steps are done.
    #[boxed(?Send)]
    pub async fn switch(
        &self,
        plan: &SwitchPlan,
        waiting: &mut dyn FnMut(&str),
    ) -> Result<Vec<String>> {
        let [mut new, mut old] = self.see_both(Some(&plan.to)).await?;
        let mut omissions = Vec::new();
        if old.feeds(&new) {
            omissions = Box::pin(self.hand_over(&mut old, &mut new, plan, waiting)).await?;
        }
        let is_promoted =
            new.supersedes(&old) && old.role() == PairRole::Fenced && !new.has_failed_over();
        if !(is_promoted || new.role() == PairRole::Main && new.feeds(&old)) {
            let cure = match new.has_failed_over() || old.has_failed_over() {
                true => "after a failover, run `waymark standby rejoin` first",
                false => "run `waymark standby switch --cancel`, or `waymark standby pair`",
            };
            return Err(refused(format_args!("{}: {cure}", roles_text(&[Ok(new), Ok(old)]))));
        }
        let done = format!("{} is the primary, so start your applications there", new.name());
        let reversed = async {
            new.await_partitions(plan.within).await?;
            if is_promoted {
                let shared = shared_topics(&new, &old).await?;
                become_standby(
                    &mut old,
                    &new,
                    &self.options.name,
                    shared.into_values().collect(),
                    Vec::new(),
                )
                .await?;
            }
            until(Instant::now() + plan.within, waiting, async || {
                old.refresh().await?;
                let mut reports =
                    old.described.reports.iter().filter_map(|one| one.report.as_ref());
                let why = format!(
                    "{done}. `waymark mirror run` has not yet completed a consistency point on {}",
                    old.name()
                );
                reports
                    .any(|report| report.cut_age_ms.is_some())
                    .then_some(())
                    .ok_or(MirrorError::NotYet(why))
            })
            .await
        };
        let again = format!("the command promoted {}; run the command again to finish", plan.to);
        Box::pin(reversed).await.map_err(|error| error.after(Some(again)))?;
        Ok([omissions, vec![new.role_text(), old.role_text()]].concat())
    }

    async fn hand_over(
        &self,
        old: &mut SeenCluster<'_>,
        new: &mut SeenCluster<'_>,
        plan: &SwitchPlan,
        waiting: &mut dyn FnMut(&str),
    ) -> Result<Vec<String>> {
        let mirror = self.mirror(old, new).await?;
        let mut steps = HandOver { mirror: &mirror, plan, rounds: OffsetRounds::default() };
        if old.role() == PairRole::Main {
            let ready = until(Instant::now() + plan.within, waiting, async || {
                Box::pin(check_can_follow(old, new)).await?;
                Box::pin(steps.check_before_fence(old)).await
            });
            ready.await.map_err(|error| refused(format_args!("nothing was changed: {error}")))?;
        }
        let omissions = steps.omissions().await?;
        let fenced = format!("the command fenced {}, which you can undo with --cancel", old.name());
        let copied = until(Instant::now() + plan.within, waiting, async || {
            Box::pin(steps.check_after_fence(old)).await
        });
        let promoted = match copied.await {
            Ok(()) => new.step(PairStep::TakeOver, PairRole::Main).await,
            Err(error) => Err(error),
        };
        promoted.map(|()| omissions).map_err(|error| error.after(Some(fenced)))
    }

    /// Lifts the fence of a switch. The standby first raises its term, so that a promotion which is
    /// still under way fails. Returns a sentence for each role.
    ///
    /// # Errors
    /// If the standby is promoted already, or a cluster does not answer.
    #[boxed]
    pub async fn cancel_switch(&self) -> Result<Vec<String>> {
        let mut both = self.see_both(None).await?;
        both.sort_by_key(|own| (own.role() == PairRole::Standby, Reverse(own.state.term)));
        let [mut old, mut standby] = both;
        let is_raised = standby.role() == PairRole::Standby
            && standby.names_as_peer(&old)
            && old.names_as_peer(&standby)
            && standby.state.term == old.state.term + 1;
        // Somebody has fenced a new main cluster, whose peer cannot be promoted.
        let has_no_standby = old.role() == PairRole::Fenced
            && matches!(standby.role(), PairRole::Fenced | PairRole::Main)
            && old.names_as_peer(&standby)
            && old.state.term > standby.state.term;
        if old.feeds(&standby) && old.role() == PairRole::Fenced {
            standby.step(PairStep::RaiseTerm, PairRole::Standby).await?;
        } else if !(is_raised || has_no_standby || old.feeds(&standby)) {
            let roles = roles_text(&[Ok(old.clone()), Ok(standby.clone())]);
            let refusal = refused(format_args!("no switch can be cancelled, because {roles}"));
            // A standby that has lost its disks returns as another cluster.
            let is_peer = old.names_as_peer(&standby);
            return Err(if is_peer { refusal } else { old.without_peer(refusal) });
        }
        if old.role() == PairRole::Fenced {
            old.step(PairStep::LiftFence, PairRole::Main).await?;
        }
        old.await_partitions(self.options.patience).await?;
        Ok(vec![old.role_text(), standby.role_text()])
    }
}
