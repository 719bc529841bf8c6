//! The features that a caller may require by name, one for each field whose loss would weaken a
//! guarantee. Owns the list. They change no entry, so each is active on every node that knows it,
//! and an older node refuses the call.

/// The header `waymark-lock-epoch`.
pub(super) const LOCK_EPOCH: &str = "lock-epoch";
/// The header `waymark-fingerprint`.
pub(super) const WRITE_FINGERPRINT: &str = "write-fingerprint";

/// Names, sorted.
pub(super) const ACTIVE: [&str; 10] = [
    "commit-seq",
    "conditional-append",
    "conditional-commit",
    "fencing-epoch",
    "idempotent-produce",
    "leader-epoch-fence",
    LOCK_EPOCH,
    "reset-generation",
    "topic-version",
    WRITE_FINGERPRINT,
];

pub(super) fn is_active(name: &str) -> bool {
    ACTIVE.binary_search(&name).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_is_sorted_so_that_every_name_is_found() {
        assert!(ACTIVE.is_sorted());
        assert!(ACTIVE.iter().all(|name| is_active(name)));
        assert!(!is_active("transactions"));
    }
}
