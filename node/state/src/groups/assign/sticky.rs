//! The default assignor: balanced first, then the least movement, then each topic spread out.
//!
//! Exact guarantees, for any group size and any subscriptions:
//! - **Balance**: the loads, sorted from the highest down, are the least possible. With equal
//!   subscriptions all loads are equal within one; with unequal ones no chain of moves takes a
//!   partition from a member to one that has two fewer.
//! - **Movement**: of all assignments so balanced, none lets more partitions stay with their
//!   owners.
//!
//! Best effort only: each topic is spread across members where balance and movement leave a choice.
//! No partition moves for that purpose.
//!
//! The result is deterministic; on a tie, members with lower ids get more. The cost grows with
//! topics × members only as far as subscriptions differ (see `subscription_classes`). Ignores topic
//! names.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;

use waymark_proto::ids::{PartitionId, TopicPartition};

use super::current_owners::{self, Claim};
use super::distribute::Dealer;
use super::load_bounds::{Block, BlockShare, blocks};
use super::retain::settle;
use super::subscription_classes::Classes;
use super::{AssignmentInput, MemberId};

pub(super) fn assign(input: &AssignmentInput<'_>) -> BTreeMap<TopicPartition, MemberId> {
    let classes = Classes::of(input);
    let mut claims = current_owners::by_pool(input, &classes);
    let mut assigned = BTreeMap::new();
    for block in blocks(&classes) {
        let claims = claims_of(&classes, &block, &mut claims);
        assign_block(&classes, &block, claims, &mut assigned);
    }
    assigned
}

/// Returns, for each share of a block, the claims of that share's members. Honouring other claims
/// would worsen the balance.
fn claims_of(classes: &Classes<'_>, block: &Block, claims: &mut [Vec<Claim>]) -> Vec<Vec<Claim>> {
    let of_share = |share: &BlockShare| {
        let mut claims = mem::take(&mut claims[share.pool]);
        claims.retain(|claim| {
            classes.cohort_of[claim.member]
                .is_some_and(|cohort| share.cohorts.binary_search(&cohort).is_ok())
        });
        claims
    };
    block.shares.iter().map(of_share).collect()
}

fn assign_block(
    classes: &Classes<'_>,
    block: &Block,
    mut claims: Vec<Vec<Claim>>,
    assigned: &mut BTreeMap<TopicPartition, MemberId>,
) {
    let mut dealer = Dealer::new(settle(classes, block, &mut claims));
    for (number, (share, claims)) in block.shares.iter().zip(&claims).enumerate() {
        let mut claims = claims.iter().peekable();
        for topic in &classes.pools[share.pool].topics {
            let mut give = |partition, member: usize| {
                let partition = PartitionId(partition);
                let at = TopicPartition { topic: classes.topics[*topic], partition };
                assigned.insert(at, MemberId::clone(classes.members[member]));
            };
            let mut kept = BTreeSet::new();
            let mut has = BTreeMap::new();
            while let Some(claim) = claims.next_if(|claim| claim.topic == *topic) {
                has.insert(claim.member, claim.kept);
                for partition in claim.partitions.iter().take(claim.kept) {
                    kept.insert(*partition);
                    give(*partition, claim.member);
                }
            }
            let free =
                (0..classes.partitions[*topic]).filter(|number| !kept.contains(number)).collect();
            for (partition, member) in dealer.deal(number, has, free) {
                give(partition, member);
            }
        }
    }
}
