//! Erases the secret key of the compacted topic, whose clients have ended.

use std::time::Duration;

use waymark_client_core::{ConfigChange, Erasure};

use super::{CompactedTopic, SECRET, TOPIC, connect, records};
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;

impl CompactedTopic {
    /// Asks for the erasure, and returns how far it has come within this time.
    pub(crate) fn erase(sim: &mut SimRun, within: Duration) -> Result<Erasure, Broken> {
        let client = sim.cluster.new_client(sim.hosts.draw(0, u64::MAX));
        let erasure = async move {
            let admin = connect(client).await.admin();
            // Its group has stopped, and would hold the tombstone for ever.
            let release = ConfigChange::Delete("retention.hold.groups".to_owned());
            while admin.alter_configs(TOPIC, [release.clone()], None).await.is_err() {}
            admin.erase_key(TOPIC, records::key_bytes(records::SECRET_KEY), within).await
        };
        sim.complete("an erasure does not end", erasure)?.map_err(|error| Broken(error.to_string()))
    }

    /// Checks that the erasure is confirmed, and that no object then has a value of the key.
    pub(crate) fn erase_in_both_tiers(sim: &mut SimRun) -> Result<(), Broken> {
        let Some(bucket) = sim.cluster.bucket().cloned() else { return Ok(()) };
        // No sweep can see a put that the store has yet to carry out.
        sim.hosts.run_for(bucket.busy_until().saturating_sub(sim.hosts.elapsed()))?;
        let erasure = Self::erase(sim, Duration::from_secs(40))?;
        if !erasure.is_confirmed() {
            return Err(Broken(format!("an erasure is not confirmed: {erasure:?}")));
        }
        let left = bucket.object_with(SECRET);
        left.map_or(Ok(()), |name| Err(Broken(format!("an erased value is still in {name}"))))
    }
}
