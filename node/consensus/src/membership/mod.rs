//! Changes the members of the shards that this node leads, until they are those that the catalog
//! assigns. One mechanism replaces lost replicas (S10, S11) and moves sound ones (S26).

mod next_step;
pub(crate) mod reconciler;
#[cfg(test)]
mod tests;
