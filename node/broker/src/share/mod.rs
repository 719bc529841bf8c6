//! Serves share groups (S35): any number of members read one partition, and acknowledge each
//! record alone. The partition's leader keeps the locks in its memory, and writes outcomes into
//! its own shard. The group's shard has the members and the start offsets.
//!
//! | file | owns |
//! |---|---|
//! | `calls` | what listeners send and get |
//! | `config_keys`, `offset_reset`, `settings`, `configs` | the settings of groups |
//! | `locks` | who holds a record, and until when |
//! | `worker_errors` | why workers say that records have failed |
//! | `delay`, `pauses` | records that are not due; shards and members that get none for now |
//! | `availability`, `obstacles` | which records a fetch may get, and why none |
//! | `leader` | the share partitions that this node leads |
//! | `settlements` | the entries of outcomes |
//! | `reads`, `acquire`, `fetch` | a fetch: its reads, its reserved records, its wait |
//! | `acknowledge` | acknowledgements, and the end of a session |
//! | `member_calls` | what nodes tell each other about a member |
//! | `abandoned`, `isolation` | locks that end unacknowledged; the record that is to blame |
//! | `operators` | explaining a partition, and giving one record up |
//! | `reports` | what a partition's leader asks of the group |
//! | `coordination` | the calls that the coordinator answers |
//! | `letter_topic`, `letter_content`, `dead_letters`, `redrive` | records that are given up |
//! | `letter_author`, `letter_hold` | who may write letters; their originals |
//! | `background` | timers, counts and problems |

mod abandoned;
mod acknowledge;
mod acquire;
mod availability;
mod background;
mod calls;
mod config_keys;
mod configs;
mod coordination;
mod dead_letters;
mod delay;
mod fetch;
mod isolation;
mod leader;
mod letter_author;
mod letter_content;
mod letter_hold;
mod letter_topic;
mod locks;
mod member_calls;
mod obstacles;
mod offset_reset;
mod operators;
mod pauses;
mod reads;
mod redrive;
mod reports;
mod settings;
mod settlements;
mod worker_errors;

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;
pub use waymark_node_consensus::ShareCounts;
use waymark_node_state::Feature;
use waymark_node_state::share::ShareKey;
pub use waymark_node_state::share::ShareTotals;
use waymark_proto::failure::Result;
use waymark_proto::ids::TopicPartition;

pub(crate) use self::background::run;
pub use self::calls::{
    AcknowledgeKind, AcknowledgedRange, AcquireMode, AcquiredRange, AcquiredRecords, ByteLimit,
    FetchedShares, GroupConfigChange, GroupConfigs, MAX_REDRIVE_OFFSETS, MembershipStep, Obstacle,
    RedriveVerdict, ShareExplanation, ShareFetch, ShareHeartbeat, ShareMember,
};
pub use self::config_keys::{DEAD_LETTER_TOPIC, GROUP_KEYS, GroupKey};
pub(crate) use self::delay::latest_append_time;
use self::leader::{ShareLeader, ShareLeaders};
pub(crate) use self::letter_author::{
    AuthorRights, LetterAuthor, LetterAuthors, missing_authors_note,
};
pub(crate) use self::letter_hold::{LETTER_HOLD_MS, first_uncopied};
pub use self::offset_reset::ShareOffsetReset;
use self::pauses::DeliveryPauses;
pub use self::settings::GroupSettings;
use self::settlements::SettlementQueues;
use crate::catalog_writer::CatalogWriter;
use crate::core::BrokerCore;
use crate::fetch::LogReader;
use crate::groups::Coordination;
use crate::produce::LogAppender;

/// The timeout of a proposal for which no caller has set one.
pub(crate) const PROPOSAL_TIME: Duration = Duration::from_secs(3);

/// What share groups keep outside of the replicated state.
#[derive(Debug, derive_new::new)]
pub(crate) struct ShareWork {
    pub(crate) core: Arc<BrokerCore>,
    appender: Arc<LogAppender>,
    reader: Arc<LogReader>,
    coordination: Arc<Coordination>,
    #[new(default)]
    leaders: ShareLeaders,
    #[new(default)]
    settlements: SettlementQueues,
    #[new(default)]
    pauses: DeliveryPauses,
    /// Notified when a record has been given up.
    #[new(default)]
    letters_due: Notify,
    /// Access control, which owns the broker.
    #[new(default)]
    authors: Mutex<Option<Weak<dyn LetterAuthors>>>,
}

/// The share groups, without any check of rights.
#[derive(Debug, Clone)]
pub struct ShareGroups {
    pub(crate) work: Arc<ShareWork>,
    pub(crate) writer: CatalogWriter,
}

impl ShareGroups {
    fn core(&self) -> &Arc<BrokerCore> {
        &self.work.core
    }

    /// Letters that have an author wait until this is called.
    pub(crate) fn check_authors_with(&self, authors: Weak<dyn LetterAuthors>) {
        *self.work.authors.lock() = Some(authors);
    }

    fn check_active(&self) -> Result<()> {
        self.core().check_active(Feature::ShareGroups)
    }

    fn check_outcomes_active(&self) -> Result<()> {
        self.core().check_active(Feature::ShareOutcomes)
    }

    /// Refuses only by the newest catalog, because a restarted node begins with an old one.
    async fn confirm_active(&self) -> Result<()> {
        if self.check_active().is_err() {
            Box::pin(self.core().catalog_barrier(Instant::now() + PROPOSAL_TIME)).await?;
        }
        self.check_active()
    }

    async fn leader_of(&self, group: &Arc<str>, at: TopicPartition) -> Result<Arc<ShareLeader>> {
        let key = ShareKey { at, group: Arc::clone(group) };
        // A fetch has one such future for each partition, so the rare barrier stays out of it.
        let shard = match self.core().serving_partition(at) {
            Ok(shard) => Ok(shard),
            Err(_) => Box::pin(self.core().serving_known(at)).await,
        };
        match shard.and_then(|shard| self.work.leaders.of(&shard, key)) {
            Err(failure) => Err(Box::pin(self.core().redirect_after_switch(at, failure)).await),
            leader => leader,
        }
    }
}
