//! Majorities: more than half, so that any two intersect. All counts of nodes, replicas, disks or
//! clocks use this module, because a wrong rule is easy to miss: it works for odd sizes and only
//! fails for even ones, such as four. Never knows what is being counted.

/// Returns the size of the smallest majority.
#[must_use]
pub fn least(of: usize) -> usize {
    of / 2 + 1
}

/// Returns whether `some` is a majority of `of`.
#[must_use]
pub fn is_majority(some: usize, of: usize) -> bool {
    some >= least(of)
}

/// Returns whether a majority of every set satisfies `fits`. There are two voter sets during a
/// membership change.
pub fn in_each<'a, S, T>(sets: &'a [S], fits: impl Fn(&T) -> bool) -> bool
where
    &'a S: IntoIterator<Item = &'a T>,
    T: 'a,
{
    sets.iter().all(|set| {
        let (mut some, mut of) = (0, 0);
        for member in set {
            of += 1;
            some += usize::from(fits(member));
        }
        is_majority(some, of)
    })
}

/// Asserts that `rule` requires a majority at every size. The tests of every layer that counts
/// majorities call this.
///
/// # Panics
/// If it does not.
pub fn judge(rule: impl Fn(usize, usize) -> bool) {
    let mut sizes = (1..=7).flat_map(|of| (0..=of).map(move |some| (some, of)));
    let wrong = sizes.find(|(some, of)| rule(*some, *of) != (2 * some > *of));
    assert_eq!(wrong, None, "so many, of so many");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_is_more_than_half_of_any_number() {
        judge(is_majority);
        judge(|some, of| some >= least(of));
        judge(|some, of| in_each(&[Vec::from_iter(0..of)], |member| *member < some));
    }

    #[test]
    fn while_a_membership_changes_both_sets_need_a_majority() {
        let (old, new) = (vec![1, 2, 3], vec![1, 2, 4]);
        assert!(in_each(&[old.clone(), new.clone()], |member| *member < 3));
        assert!(!in_each(&[old, new], |member| [1, 3].contains(member)));
    }
}
