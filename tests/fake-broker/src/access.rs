//! Open access control in front of the fakes, as the listeners need it.

use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::watch;
use tokio::time::Instant;
use waymark_node_base::compute::Compute;
use waymark_node_broker::access::{
    AccessChange, AccessControl, AccessParts, AccessState, AccessStore, AuditRecord,
};
use waymark_node_broker::admin::Admin;
use waymark_node_config::AuthSection;
use waymark_proto::environment::Clock;
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::NodeId;

use crate::{Fake, FakeGroups};

/// A clock that stands still.
#[derive(Debug)]
pub struct Noon;

impl Clock for Noon {
    fn now_ms(&self) -> i64 {
        43_200_000
    }
}

/// Returns the access control of an open node that has no users, ACLs or quotas.
pub fn open_access(fake: &Arc<Fake>, groups: &Arc<FakeGroups>) -> Arc<AccessControl> {
    AccessControl::new(AccessParts {
        logs: fake.clone(),
        admin: fake.clone(),
        groups: groups.clone(),
        store: fake.clone(),
        settings: AuthSection::default(),
        token_keys: None,
        clock: Arc::new(Noon),
        compute: Compute::Inline,
    })
}

#[async_trait]
impl AccessStore for Fake {
    fn read(&self, look: &mut dyn FnMut(&AccessState)) -> Result<(), Failure> {
        look(&AccessState::default());
        Ok(())
    }

    fn changes(&self) -> watch::Receiver<u64> {
        watch::Sender::new(0).subscribe()
    }

    async fn change(
        &self,
        _: AccessChange,
        _: AuditRecord,
        _: Instant,
    ) -> Result<Vec<NodeId>, Failure> {
        Err(Failure::new(FailureCode::Unsupported, "the fake stores no users"))
    }

    fn recording(self: Arc<Self>, _: AuditRecord) -> Arc<dyn Admin> {
        self
    }

    fn free_bytes(&self) -> usize {
        usize::MAX
    }
}
