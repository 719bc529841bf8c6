//! `FindCoordinator`: names the node that coordinates a group or a transactional id.
//!
//! Kafka names a dead coordinator until it has a new one, so clients rarely hear that there is
//! none. librdkafka's producer asks three times within a second, and then waits without a time
//! limit for one of its connections to change. So a request of its versions waits for the election,
//! and its connection is closed if that brings no coordinator.

use kafka_protocol::messages::find_coordinator_response::Coordinator;
use kafka_protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use kafka_protocol::protocol::StrBytes;
use tokio::time::{Duration, Instant, sleep};
use waymark_node_base::mutants;
use waymark_proto::failure::FailureCode;

use super::KafkaService;
use super::error_codes::{COORDINATOR_NOT_AVAILABLE, Family, INVALID_REQUEST, code_of, message_of};
use super::metadata::broker;
use super::turns::in_turns;
use super::versions::NO_TRANSACTIONS;

/// The newest version that librdkafka speaks.
const OF_LIBRDKAFKA: i16 = 2;
/// Responses keep their order, so the wait for an election also holds up the later ones.
const ELECTION_WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// First version with several groups per request.
const SEVERAL: i16 = 4;
/// The key types of coordinators.
const OF_GROUPS: i8 = 0;
const OF_TRANSACTIONS: i8 = 1;
const NO_SUCH_TYPE: &str = "only groups and transactional ids have coordinators";

impl KafkaService {
    pub(super) async fn find_coordinator(
        &self,
        request: FindCoordinatorRequest,
        version: i16,
    ) -> FindCoordinatorResponse {
        let answer = FindCoordinatorResponse::default();
        if version >= SEVERAL {
            let keys = request.coordinator_keys.into_iter();
            let found = keys.map(|key| self.coordinator(key, request.key_type));
            return answer.with_coordinators(in_turns(found).await);
        }
        let found = if version <= OF_LIBRDKAFKA && !mutants::planted!("lookup-skips-the-election") {
            self.elected_coordinator(request.key, request.key_type).await
        } else {
            self.coordinator(request.key, request.key_type).await
        };
        answer
            .with_error_code(found.error_code)
            .with_error_message(found.error_message)
            .with_node_id(found.node_id)
            .with_host(found.host)
            .with_port(found.port)
    }

    async fn elected_coordinator(&self, key: StrBytes, kind: i8) -> Coordinator {
        let deadline = Instant::now() + ELECTION_WAIT;
        loop {
            let found = self.coordinator(key.clone(), kind).await;
            if found.error_code != COORDINATOR_NOT_AVAILABLE {
                return found;
            }
            if Instant::now() >= deadline || self.connection.closing.is_cancelled() {
                self.connection.closing.cancel();
                return found;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn coordinator(&self, key: StrBytes, kind: i8) -> Coordinator {
        let answer = Coordinator::default().with_node_id(BrokerId(-1)).with_port(-1);
        let is_of_producer = kind == OF_TRANSACTIONS && self.admin().may_have_transactions().await;
        if kind != OF_GROUPS && !is_of_producer {
            let (code, why) = if kind == OF_TRANSACTIONS {
                (self.refuse_transactions("FindCoordinator"), NO_TRANSACTIONS)
            } else {
                let why = format!("FindCoordinator failed, because {NO_SUCH_TYPE}");
                self.log_unsupported(&why);
                (INVALID_REQUEST, NO_SUCH_TYPE)
            };
            let why = StrBytes::from_static_str(why);
            return answer.with_key(key).with_error_code(code).with_error_message(Some(why));
        }
        let found = match is_of_producer {
            true => self.admin().transaction_coordinator(&key).await,
            false => self.admin().coordinator(&key).await,
        };
        let found = match found {
            Err(denial)
                if matches!(
                    denial.code,
                    FailureCode::PermissionDenied | FailureCode::InvalidArgument
                ) =>
            {
                let answer = answer.with_key(key).with_error_message(message_of(&denial));
                return answer.with_error_code(code_of(&denial, Family::Groups));
            }
            found => found.ok(),
        };
        let at = found.and_then(|view| Some((view.node, self.listener.address(view.node)?)));
        if at.as_ref().is_none_or(|(node, _)| *node != self.parts.node) {
            self.send_away_if_cut_off();
        }
        let answer = answer.with_key(key);
        match at {
            Some((node, at)) => answer
                .with_error_message(None)
                .with_node_id(broker(node))
                .with_host(StrBytes::from_string(at.host))
                .with_port(at.port),
            None => answer.with_error_code(COORDINATOR_NOT_AVAILABLE),
        }
    }
}
