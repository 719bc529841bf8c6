//! Converts the progress of a partition's move to and from its message.

use std::time::Duration;

use waymark_proto::peer;

use super::report_types::PartitionMoveReport;
use super::wire;

pub(super) fn report_to(report: PartitionMoveReport) -> peer::PartitionMoveReport {
    let PartitionMoveReport { id, bytes, copied_bytes, is_frozen, waits_for, waited } = report;
    let waited_ms = wire::millis(waited);
    peer::PartitionMoveReport { id, bytes, copied_bytes, is_frozen, waits_for, waited_ms }
}

pub(super) fn report_from(message: peer::PartitionMoveReport) -> PartitionMoveReport {
    let peer::PartitionMoveReport { id, bytes, copied_bytes, is_frozen, waits_for, waited_ms } =
        message;
    let waited = Duration::from_millis(waited_ms.into());
    PartitionMoveReport { id, bytes, copied_bytes, is_frozen, waits_for, waited }
}
