//! A principal that floods the node leaves memory for the batches of others.

use std::sync::Arc;

use waymark_node_base::compute::Compute;
use waymark_node_config::{AuthSection, BrokerSection, Size};

use super::fixture::{BrokerFixture, limits_with, settings, sized, to};
use crate::access::{AccessControl, AccessParts, Caller, Login};
use crate::logs::RecordLogs as _;

async fn a_newcomer_has_room_beside_a_flood() -> bool {
    let options = limits_with(BrokerSection { pending_bytes: Size(100_000), ..settings() });
    let fixture = BrokerFixture::with(options, &[]).await;
    let broker = Arc::new(fixture.broker.clone());
    let access = AccessControl::new(AccessParts {
        logs: broker.clone(),
        admin: broker.clone(),
        groups: broker.clone(),
        store: broker,
        settings: AuthSection::default(),
        token_keys: None,
        clock: fixture.clock.clone(),
        compute: Compute::Inline,
    });
    let [flooder, newcomer] = ["User:a", "User:b"].map(|principal| {
        access.guard(Caller { login: Login::vouched_for(principal), ..Caller::default() })
    });
    let batch = || to(0, sized(1, 4_000, None));
    fixture.disk.stall(true);
    let flood: Vec<_> = std::iter::from_fn(|| flooder.append(batch()).ok()).collect();
    assert!(flood.len() > 20, "a principal that is alone has most of the memory");
    newcomer.append(batch()).is_ok()
}

#[tokio::test(start_paused = true)]
async fn a_flood_of_one_principal_leaves_room_for_another() {
    assert!(a_newcomer_has_room_beside_a_flood().await);
}
