//! The steps and assertions that the cases of `app-cases` share.

use std::fmt::Debug;
use std::time::Duration;

use tonic::Status;
use waymark_proto::v1;

use super::callers::{AppCaller, AppStream, number_of, record};
use super::load::caller;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;

/// A stream that is silent for so long has delivered all that it may.
pub(super) const SILENCE: Duration = Duration::from_millis(1_200);

pub(super) type CaseResult<T = ()> = Result<T, Status>;

pub(super) fn step<T: 'static>(
    sim: &mut SimRun,
    case: impl AsyncFnOnce(&mut AppCaller) -> CaseResult<T> + 'static,
) -> Result<T, Broken> {
    let mut caller = caller(sim);
    let outcome =
        sim.complete("a case does not end", Box::pin(async move { case(&mut caller).await }))?;
    outcome.map_err(|status| Broken(status.message().to_owned()))
}

pub(super) fn same<T: PartialEq + Debug>(found: &T, expected: &T, otherwise: &str) -> CaseResult {
    let wrong = || Status::internal(format!("{otherwise}: {found:?} instead of {expected:?}"));
    (found == expected).then_some(()).ok_or_else(wrong)
}

pub(super) fn numbers(deliveries: &[v1::Delivery]) -> Vec<u64> {
    let mut numbers = Vec::from_iter(deliveries.iter().map(number_of));
    numbers.sort_unstable();
    numbers
}

pub(super) fn keyed(orders: std::ops::Range<u64>) -> Vec<v1::LogRecord> {
    orders.map(|order| record(order, Some(order))).collect()
}

pub(super) async fn delivered<Q>(stream: &mut AppStream<Q>) -> CaseResult<Vec<v1::Delivery>> {
    let mut all = Vec::new();
    loop {
        match stream.next(SILENCE).await? {
            message if message == v1::Deliveries::default() => return Ok(all),
            message => all.extend(message.records),
        }
    }
}
