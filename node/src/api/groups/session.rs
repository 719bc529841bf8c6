//! One session of a member: its messages in, each answered, and whatever changes for it in between.
//! Owns what the member was last told, so that only news is sent. The end of a session is no leave.

use bytes::Bytes;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::v1;

use super::super::Api;
use super::super::call::CallContext;
use super::super::convert::groups::{refused, reported};

const MESSAGES_WAITING: usize = 4;
/// Answers no message.
const PUSHED: i64 = 0;

type Updates = mpsc::Sender<Result<v1::CoordinatorUpdate, Status>>;

/// Serves a session until either side ends it.
pub(super) fn open(
    api: &Api,
    call: CallContext,
    messages: Streaming<v1::MemberUpdate>,
) -> ReceiverStream<Result<v1::CoordinatorUpdate, Status>> {
    let (out, answers) = mpsc::channel(MESSAGES_WAITING);
    let session = GroupSession { api: api.clone(), call, out, member: None, last: None };
    tokio::spawn(session.serve(messages));
    ReceiverStream::new(answers)
}

/// Who is at the other end, from its first message on.
struct SessionMember {
    group: String,
    member: String,
    changes: watch::Receiver<u64>,
}

struct GroupSession {
    api: Api,
    call: CallContext,
    out: Updates,
    member: Option<SessionMember>,
    last: Option<KnownAssignment>,
}

/// What the member knows of its partitions: it is told again only when this changes. Committed
/// offsets and elapsed times are left out, because they change all the time.
#[derive(PartialEq)]
struct KnownAssignment {
    /// Topic, partition and fencing epoch.
    held: Vec<(Bytes, Option<i32>, i64)>,
    revoked: Vec<(Bytes, Option<i32>)>,
}

impl KnownAssignment {
    fn of(answer: &v1::CoordinatorUpdate) -> Self {
        let held = answer.assignment.iter().flat_map(|it| &it.partitions);
        let held = held.map(|it| (it.topic_id.clone(), it.partition, it.fencing_epoch));
        let revoked = answer.revoke.iter().map(|it| (it.topic_id.clone(), it.partition));
        Self { held: held.collect(), revoked: revoked.collect() }
    }
}

impl GroupSession {
    async fn serve(mut self, mut messages: Streaming<v1::MemberUpdate>) {
        let draining = self.api.draining();
        loop {
            let out = self.out.clone();
            let goes_on = tokio::select! {
                message = messages.message() => match message {
                    Ok(Some(message)) => self.update(message).await,
                    Ok(None) | Err(_) => false,
                },
                () = changed(self.member.as_mut()) => self.push_changes().await,
                () = out.closed() => false,
                // The member's next session finds the coordinator of then.
                () = draining.cancelled() => false,
            };
            if !goes_on {
                break;
            }
        }
        self.leave_seat();
    }

    async fn update(&mut self, message: v1::MemberUpdate) -> bool {
        let seat = self.new_seat(&message);
        let (leaves, number) = (message.leave != 0, message.message_number);
        // A session outlives every deadline; each of its messages has one of its own.
        let call = self.call.again();
        let answer = match self.api.updated(&call, message).await {
            Ok(answer) => answer,
            Err(failure) => return self.send_failure(failure, number).await,
        };
        // Only who is a member is known to be connected.
        if let Some(seat) = seat {
            self.leave_seat();
            self.api.groups().connected(&seat.group, &seat.member, true);
            self.member = Some(seat);
        }
        self.last = Some(KnownAssignment::of(&answer));
        self.out.send(Ok(answer)).await.is_ok() && !leaves
    }

    /// Something changed in the group: the member is told if that concerns it.
    async fn push_changes(&mut self) -> bool {
        let Some(seat) = &self.member else { return true };
        if self.last.is_none() {
            return true;
        }
        match self.api.groups().assignment(&seat.group, &seat.member).await {
            Ok(now) => {
                let answer = reported(&now, Vec::new(), PUSHED);
                let known = Some(KnownAssignment::of(&answer));
                if self.last == known {
                    return true;
                }
                self.last = known;
                self.out.send(Ok(answer)).await.is_ok()
            }
            Err(failure) => self.send_failure(failure, PUSHED).await,
        }
    }

    /// What the member may do about it stands in the failure. Where another node coordinates, this
    /// session is over.
    async fn send_failure(&mut self, failure: Failure, answers: i64) -> bool {
        let over = matches!(
            failure.code,
            FailureCode::NotCoordinator
                | FailureCode::MemberFenced
                | FailureCode::UnknownMember
                | FailureCode::InstanceFenced
        );
        self.out.send(Ok(refused(failure, answers))).await.is_ok() && !over
    }

    /// Who speaks, if that is news. Changes are listened for from before the message is taken, so
    /// that none is missed.
    fn new_seat(&self, message: &v1::MemberUpdate) -> Option<SessionMember> {
        let same = self
            .member
            .as_ref()
            .is_some_and(|seat| seat.group == message.group_id && seat.member == message.member_id);
        if same {
            return None;
        }
        let (group, member) = (message.group_id.clone(), message.member_id.clone());
        let changes = self.api.groups().changes(&group);
        Some(SessionMember { group, member, changes })
    }

    fn leave_seat(&mut self) {
        if let Some(seat) = self.member.take() {
            self.api.groups().connected(&seat.group, &seat.member, false);
        }
    }
}

async fn changed(seat: Option<&mut SessionMember>) {
    let Some(seat) = seat else { return std::future::pending().await };
    // Its sender lives as long as the node.
    if seat.changes.changed().await.is_err() {
        std::future::pending().await
    }
}
