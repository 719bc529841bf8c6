//! Scenarios of `AppService`, whose callers know only its stubs and gRPC's status codes, and choose
//! a random node for each attempt.
//!
//! | file | owns |
//! |---|---|
//! | `callers` | the calls and streams, with their retries |
//! | `ledger` | what the programs were told, and its checks |
//! | `programs` | publishers, subscribers, invoicers and workers |
//! | `load` | all of them during planned restarts, during faults, and in storms |
//! | `cases`, `queue_cases` | single rules, step by step |
//! | `case_steps` | the steps and assertions that those cases share |

mod callers;
mod case_steps;
pub(super) mod cases;
mod ledger;
pub(super) mod load;
mod programs;
mod queue_cases;
