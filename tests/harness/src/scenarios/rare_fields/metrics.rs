//! The step of a round that asks for the history of metrics.

use waymark_proto::v1;
use waymark_proto::v1::FailureCode::InvalidArgument;

use super::caller::{Checked, FieldCaller, same};

/// Checks that a history has the steps that were asked for, and knows nothing of 1970.
pub(super) async fn history(caller: &mut FieldCaller) -> Checked {
    let request = v1::GetMetricHistoryRequest {
        totals: true,
        topics: vec!["any-topic".to_owned()],
        group_ids: vec!["any-group".to_owned()],
        topic_rates: true,
        range_ms: 20_000,
        end_ms: Some(60_000),
    };
    let history: v1::GetMetricHistoryResponse = caller.ask(&request).await?;
    same(&(history.start_ms, history.step_ms), &(45_000, 5_000), "a history has other steps")?;
    let values = history.series.iter().flat_map(|it| &it.values);
    let unknown = values.filter(|it| it.is_nan()).count();
    same(&unknown, &(4 * (6 + 4 + 2)), "a history knows what no node has sampled")?;
    caller.refused(&v1::GetMetricHistoryRequest { range_ms: -1, ..request }, InvalidArgument).await
}
