//! Decides where replicas and leaders belong as nodes join and leave (S28, S29). Never changes a
//! shard's members: it writes moves into the catalog, and the shard's leader carries them out.
//!
//! | file | owns |
//! |---|---|
//! | `controller` | what the catalog's leader begins and ends |
//! | `changes` | an operator's changes, their checks and their dry runs |
//! | `lost_disks` | the cost of a lost disk, and its declaration |
//! | `layout`, `progress` | what operators see of nodes and moves |
//! | `planner`, `catalog_voters`, `even_out` | the plan, as a pure function of a view |
//! | `occupancy` | which moves may run together |
//! | `view` | the catalog and the nodes' reports, as a plan needs them |

mod catalog_voters;
mod changes;
pub(crate) mod controller;
mod even_out;
mod layout;
mod lost_disks;
mod occupancy;
mod planner;
mod progress;
#[cfg(test)]
mod tests;
mod view;

pub(crate) use progress::MoveProgress;
pub use progress::MoveStats;
