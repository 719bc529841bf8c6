//! The requests and responses of a client-assigned group's members, in domain types.

use std::collections::BTreeMap;

use bytes::Bytes;
use waymark_node_state::groups::{
    Actor, ClientAssigned, Group, GroupProtocol, MemberId, RebalancePhase,
};

/// Who assigns the partitions if a member joins a group now.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Assigner {
    /// The group is empty, so the member's protocols decide.
    Undecided,
    /// The cluster, because it does for the present members.
    Cluster,
    /// The cluster, because the feature for the other kind is not active.
    ClusterUntilUpgrade,
    /// A member.
    Member,
}

/// The state of a client-assigned group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RebalanceView {
    /// The kind of program, such as `consumer` or `connect`.
    pub protocol_type: String,
    /// The protocol of the last generation.
    pub protocol: String,
    /// How far the rebalance is.
    pub phase: RebalancePhase,
    /// The generation that members were told.
    pub generation: i32,
    /// The member that assigns in that generation.
    pub leader: Option<MemberId>,
}

impl RebalanceView {
    pub(super) fn of(group: &Group) -> Option<Self> {
        Self::new(group.client_assigned.as_ref(), group.protocol.as_ref())
    }

    pub(super) fn new(
        state: Option<&ClientAssigned>,
        protocol: Option<&GroupProtocol>,
    ) -> Option<Self> {
        state.map(|state| Self {
            protocol_type: state.protocol_type.clone(),
            protocol: protocol.map(|protocol| protocol.assignor.clone()).unwrap_or_default(),
            phase: state.phase,
            generation: state.generation,
            leader: state.leader.clone(),
        })
    }
}

/// What a member of a client-assigned group is told when it has joined.
#[derive(Debug, Clone)]
pub struct JoinedGeneration {
    /// The generation.
    pub generation: i32,
    /// The protocol that the members have voted for.
    pub protocol: String,
    /// The member that assigns.
    pub leader: MemberId,
    /// For the leader all members; for any other member none.
    pub members: Vec<GenerationMember>,
    /// Whether the generation has its assignment already.
    pub is_assigned: bool,
}

/// A member as its leader sees it.
#[derive(Debug, Clone)]
pub struct GenerationMember {
    /// Its id.
    pub id: MemberId,
    /// The instance id of a static member.
    pub instance: Option<String>,
    /// Its metadata for the generation's protocol.
    pub metadata: Bytes,
}

/// The request of a client-assigned group's member for its assignment.
#[derive(Debug, Clone)]
pub struct ClassicSync {
    /// The group.
    pub group: String,
    /// The member id.
    pub member: MemberId,
    /// The instance id of a static member.
    pub instance: Option<String>,
    /// The generation that the member has joined.
    pub generation: i32,
    /// The assignment, by member. Only the leader's counts.
    pub shares: BTreeMap<MemberId, SentShare>,
    /// The caller.
    pub actor: Actor,
}

/// What the leader sends for one member.
#[derive(Debug, Clone)]
pub struct SentShare {
    /// The bytes that the member gets.
    pub assignment: Bytes,
    /// The partitions in them, by topic name, if the member is a consumer.
    pub partitions: Vec<(String, Vec<i32>)>,
}
