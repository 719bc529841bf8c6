//! The step of a round that reads a shard as a backup does.

use waymark_proto::v1;
use waymark_proto::v1::FailureCode::InvalidArgument;

use super::caller::{Checked, FieldCaller, same};

/// Checks that a read keeps its limit, and reaches no file outside the manifest.
pub(super) async fn read_shard(caller: &mut FieldCaller) -> Checked {
    let mut request = v1!(ReadShardRequest { shard: 1, from_byte: 2, max_bytes: 3 });
    let answer: v1::ReadShardResponse = caller.ask(&request).await?;
    same(&answer.data.len(), &3, "a read of a manifest has another size")?;
    request.segment = Some(v1!(SegmentRef {
        topic_id: vec![7; 16],
        partition: 1,
        base_offset: 1,
        generation: 1
    }));
    caller.refused(&request, InvalidArgument).await
}
