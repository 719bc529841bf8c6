//! Serves the jobs of share groups (G12).
//!
//! | file | owns |
//! |---|---|
//! | `settling` | `Settle`: the outcomes of jobs, each by itself |
//! | `membership` | the heartbeats of a share group's member |
//! | `receiver` | locking jobs at several leaders, and unlocking the surplus |
//! | `recalls` | asking a worker for the jobs that it has not started |
//! | `take`, `work` | `Take` and `Work` |

mod membership;
mod recalls;
mod receiver;
mod settling;
mod take;
mod work;

pub(crate) use self::settling::settle;
pub(crate) use self::take::take;
pub(crate) use self::work::work;
