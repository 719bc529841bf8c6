//! The situations in which each call is compared. `session` explains the words that begin with `$`.

mod cluster;
pub(crate) mod groups;
mod offsets;
mod produce;
pub(crate) mod records;
pub(crate) mod shares;
mod topics;
mod transactions;
mod users;

use crate::cases::Situation;

/// A timeout that no request reaches, in ms.
const AMPLE: i32 = 30_000;

pub(crate) fn all() -> Vec<Situation> {
    let all = [
        cluster::all,
        topics::all,
        produce::all,
        records::all,
        groups::all,
        offsets::all,
        shares::all,
        transactions::all,
        users::all,
    ];
    all.into_iter().flat_map(|situations| situations()).collect()
}
