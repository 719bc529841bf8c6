//! Scenarios of `AppService`, whose callers know only its stubs and gRPC's status codes, and choose
//! a random node for each attempt.
//!
//! | file | owns |
//! |---|---|
//! | `callers` | the calls and streams, with their retries |
//! | `ledger` | what the programs were told, and its checks |
//! | `programs` | publishers, subscribers, invoicers and workers |
//! | `load` | all of them during planned restarts, during faults, and in storms |
//! | `cases` | single rules, step by step |

mod callers;
pub(super) mod cases;
mod ledger;
pub(super) mod load;
mod programs;
