//! The switch for planted bugs: a test enables one known bug in the product to prove that the tests
//! would find it. In a build without debug assertions, such as every shipped program, the switch is
//! a constant and every planted bug compiles to nothing. The bugs themselves are located where they
//! would really occur, behind `mutants::planted!("its-name")`.
//!
//! A bug is planted for one thread, so tests that run side by side do not see each other's bugs. A
//! test that runs the product on more threads lets each of them inherit its switch.

use std::cell::RefCell;
use std::sync::Arc;

use parking_lot::RwLock;

/// Whether this build contains the planted bugs.
const IS_COMPILED_IN: bool = cfg!(debug_assertions);

/// The name of the planted bug, if there is one.
type Switch = Arc<RwLock<Option<&'static str>>>;

thread_local! {
    static SWITCH: RefCell<Switch> = RefCell::default();
}

/// Returns whether the named bug is planted. Always use this macro, so that a search for it lists
/// all planted bugs.
#[macro_export]
macro_rules! planted {
    ($name:literal) => {
        $crate::mutants::is_active($name)
    };
}
pub use planted;

/// Implements `planted!`: returns whether a test has planted the named bug.
#[inline]
#[must_use]
pub fn is_active(name: &str) -> bool {
    IS_COMPILED_IN && is_planted(name)
}

fn is_planted(name: &str) -> bool {
    // A destructor may ask while its thread ends.
    SWITCH.try_with(|switch| *switch.borrow().read() == Some(name)).unwrap_or(false)
}

/// Plants a bug on this thread, and on those that inherit from it, until the guard is dropped.
///
/// # Panics
/// In a build without planted bugs, where a test would pass without having tried anything.
#[allow(clippy::assertions_on_constants, reason = "such a build must compile; only tests plant")]
pub fn plant(name: &'static str) -> Planted {
    assert!(IS_COMPILED_IN, "`{name}` is not in this build: use `--profile sim`, not `--release`");
    let planted = Planted { name, switch: SWITCH.with_borrow(Arc::clone) };
    planted.set_active(true);
    planted
}

/// Asserts that a rule holds, and that it no longer does with the bug.
///
/// # Panics
/// If either is not so.
pub fn holds_unless(bug: &'static str, rule: impl Fn() -> bool) {
    assert!(rule(), "the rule is broken without {bug}");
    let _planted = plant(bug);
    assert!(!rule(), "{bug} goes unnoticed");
}

/// Returns a function that makes the thread which calls it see the bugs of this thread, now and
/// later.
pub fn inherit() -> impl Fn() + Send + Sync + 'static {
    let switch = SWITCH.with_borrow(Arc::clone);
    move || SWITCH.set(Arc::clone(&switch))
}

/// A guard that removes the planted bug when dropped.
#[derive(Debug)]
#[must_use = "the bug is planted only while this lives"]
pub struct Planted {
    name: &'static str,
    switch: Switch,
}

impl Planted {
    /// Enables or disables the bug.
    pub fn set_active(&self, active: bool) {
        *self.switch.write() = active.then_some(self.name);
    }
}

impl Drop for Planted {
    fn drop(&mut self) {
        self.set_active(false);
    }
}
