//! What a coordinator remembers of a member's joins. `eager` draws the conclusions.

/// What this coordinator has heard from a member about its joins.
#[derive(Debug, Clone, Default)]
pub(super) struct Joins {
    /// A member counts as eager until it shows otherwise, for a new coordinator has seen no join.
    pub(super) is_incremental: bool,
    /// The newest generation whose partitions the member has, or gets with a held response.
    pub(super) adopted: Option<i32>,
    /// No heartbeat has found the group settled since the member's last join.
    pub(super) is_unconfirmed: bool,
}
