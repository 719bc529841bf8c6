//! Copies topics and committed offsets from a cluster that speaks Kafka's protocol into Waymark, so
//! that every record keeps its offset (S33). It is a client of both clusters. The destination
//! stores all progress, so a process may die at any moment, and two may run at once.
//!
//! | file | owns |
//! |---|---|
//! | `options`, `error`, `context` | the settings, the errors, and what all parts share |
//! | `source` | a small Kafka client that returns batches, where libraries return records |
//! | `batches` | turning fetched batches into imports |
//! | `continuity` | whether the source still has what was copied |
//! | `topics`, `topic_settings` | which topics are copied, with which settings |
//! | `copier` | fetching and importing the records of all partitions |
//! | `offsets` | copying committed offsets |
//! | `running` | all of that at once, for `mirror run` |
//! | `verify`, `verify_range`, `reader` | comparing both sides as a consumer sees them |
//! | `promotion`, `promotion_calls`, `adoption`, `skipping` | the operator's changes of a topic |
//! | `lasting_obstacles` | why a promotion would wait for ever |
//! | `acls` | copying ACLs without widening access |

mod acls;
mod adoption;
mod batches;
mod context;
mod continuity;
mod copier;
mod error;
mod lasting_obstacles;
mod offsets;
mod options;
mod promotion;
mod promotion_calls;
mod reader;
mod running;
mod skipping;
mod source;
mod topic_settings;
mod topics;
mod verify;
mod verify_range;

pub use acls::AclPlan;
pub use context::Mirror;
pub use error::{MirrorError, Result};
pub use options::{Intervals, MirrorOptions, Selection};
pub use promotion::{Promotion, force_promotion, mirror_topics};
pub use running::DryRun;
pub use skipping::skip;
pub use source::SourceOptions;
pub use topics::{PlannedAction, PlannedTopic};
pub use verify::VerifiedTopic;
