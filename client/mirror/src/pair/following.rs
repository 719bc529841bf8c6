//! Copies in the direction that the roles give, and fences a superseded main cluster.

use std::future::pending;

use tokio::sync::watch;
use tokio::time::sleep;
use waymark_proto::v1::{PairRole, PairStep};

use super::members::roles_text;
use super::{ClusterPair, Sightings};

/// The index of the standby, and the term.
type Direction = Option<(usize, i64)>;

/// A cluster that does not answer changes nothing: the mirror waits for it by itself.
fn direction(seen: &Sightings<'_>, before: Direction) -> Direction {
    match seen {
        [Ok(first), Ok(second)] if first.feeds(second) => Some((1, second.state.term)),
        [Ok(first), Ok(second)] if second.feeds(first) => Some((0, first.state.term)),
        [Ok(_), Ok(_)] => None,
        _ => before.filter(|(index, term)| {
            seen[*index]
                .as_ref()
                .map_or(true, |own| (own.role(), own.state.term) == (PairRole::Standby, *term))
        }),
    }
}

impl ClusterPair {
    /// Keeps the standby up to date for as long as it is polled, whichever cluster that is.
    pub async fn run(&self) {
        let (directions, mut watched) = watch::channel(None);
        let copying = async {
            loop {
                let direction = *watched.borrow_and_update();
                tokio::select! {
                    biased;
                    _ = watched.changed() => {}
                    () = Box::pin(self.copy_in(direction)) => {}
                }
            }
        };
        futures::join!(Box::pin(self.watch_roles(&directions)), copying);
    }

    async fn watch_roles(&self, directions: &watch::Sender<Direction>) {
        let mut logged = String::new();
        loop {
            let seen = self.see_each(self.contact_time()).await;
            let now = direction(&seen, *directions.borrow());
            directions.send_if_modified(|before| std::mem::replace(before, now) != now);
            let roles = roles_text(&seen);
            if roles != logged && now.is_some() {
                tracing::info!(roles, "the mirror copies into the standby");
            } else if roles != logged {
                tracing::warn!(
                    roles,
                    "the mirror copies nothing until `waymark standby check` finds a standby"
                );
            }
            logged = roles;
            if let [Ok(first), Ok(second)] = seen {
                let (new, mut old) =
                    if first.supersedes(&second) { (first, second) } else { (second, first) };
                if new.supersedes(&old) && old.role() == PairRole::Main {
                    match old.step(PairStep::Fence, PairRole::Fenced).await {
                        Ok(()) => tracing::info!(
                            cluster = old.name(),
                            "the mirror has fenced the former main cluster"
                        ),
                        Err(error) => {
                            tracing::warn!(%error, "the mirror cannot fence the former main cluster")
                        }
                    }
                }
            }
            sleep(self.options.intervals.roles).await;
        }
    }

    async fn copy_in(&self, direction: Direction) {
        if direction.is_none() {
            return pending().await;
        }
        match self.present_mirror().await {
            Ok(mirror) if direction.is_some_and(|(_, term)| term == mirror.term()) => {
                mirror.run().await
            }
            Ok(_) => sleep(self.options.intervals.roles).await,
            Err(error) => {
                tracing::warn!(%error, "the mirror cannot begin, and tries again");
                sleep(if error.may_pass() {
                    self.options.intervals.roles
                } else {
                    self.options.intervals.stopped
                })
                .await;
            }
        }
    }
}
