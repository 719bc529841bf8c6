//! The step of a round that asks for changes of the nodes, none of which may take effect.

use waymark_proto::v1;
use waymark_proto::v1::FailureCode::{InvalidArgument, TopicNotFound};

use super::caller::{Checked, FieldCaller, same};

/// No node, move or replication factor has this number.
const UNKNOWN: i32 = 999;

/// Checks that a dry run shows its effect without having it, and that wrong changes are refused.
pub(super) async fn plan(caller: &mut FieldCaller) -> Checked {
    let rate = i64::from(caller.draw(100_000..200_000));
    let balance = v1!(BalanceChange { paused: true, bytes_per_second: rate });
    let planned: v1::ClusterLayout =
        caller.ask(&v1!(ChangeClusterRequest { dry_run: true, balance: balance })).await?;
    same(&(planned.paused, planned.bytes_per_second), &(true, rate), "a dry run hides its effect")?;
    let layout: v1::ClusterLayout = caller.ask(&v1::DescribeLayoutRequest {}).await?;
    same(&layout.paused, &false, "a dry run has paused the balance")?;

    let removal = v1!(NodeRemoval { nodes: [1], successor: UNKNOWN });
    let replication = v1!(ReplicationChange { from_factor: 3, to_factor: UNKNOWN });
    for wrong in [
        v1!(ChangeClusterRequest { drain: UNKNOWN }),
        v1!(ChangeClusterRequest { undrain: 1, add: 1 }),
        v1!(ChangeClusterRequest { resize: -1 }),
        v1!(ChangeClusterRequest { cancel: i64::from(UNKNOWN) }),
        v1!(ChangeClusterRequest { declare_lost: UNKNOWN }),
        v1!(ChangeClusterRequest { remove: removal }),
        v1!(ChangeClusterRequest { replication: replication }),
    ] {
        caller.refused(&wrong, InvalidArgument).await?;
    }
    let topic = "no-such-topic";
    let replication = v1!(TopicReplicationChange { topic: topic, factor: 3 });
    let placement = v1!(PartitionPlacement { topic: topic, partition: 1, nodes: [1] });
    let cancellation = v1!(MoveCancellation { topic: topic, partition: 1 });
    for unknown in [
        v1!(ChangeClusterRequest { spread_topic: topic.to_owned() }),
        v1!(ChangeClusterRequest { topic_replication: replication }),
        v1!(ChangeClusterRequest { move_partition: placement }),
        v1!(ChangeClusterRequest { cancel_moves: cancellation }),
    ] {
        caller.refused(&unknown, TopicNotFound).await?;
    }
    Ok(())
}
