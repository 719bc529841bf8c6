//! The switch for planted bugs: a test enables one known bug in the product to prove that the tests
//! would find it. Outside unit tests and without the cargo feature `mutants`, the switch is a
//! constant and every planted bug compiles to nothing. The bugs themselves are located where they
//! would really occur, behind `mutants::planted!("its-name")`.
//!
//! A bug is planted for one thread, so tests that run side by side do not see each other's bugs. A
//! test that runs the product on more threads lets each of them inherit its switch.

#[cfg(any(test, feature = "mutants"))]
pub use switch::{Planted, inherit, plant};

/// Returns whether the named bug is planted. Always use this macro, so that a search for it lists
/// all planted bugs.
macro_rules! planted {
    ($name:literal) => {
        $crate::mutants::is_active($name)
    };
}
pub(crate) use planted;

/// Implements `planted!`. Always returns `false` in a build without the feature `mutants`.
#[cfg(not(any(test, feature = "mutants")))]
#[inline]
#[must_use]
pub const fn is_active(name: &str) -> bool {
    let _ = name;
    false
}

/// Implements `planted!`: returns whether a test has planted the named bug.
#[cfg(any(test, feature = "mutants"))]
#[must_use]
pub fn is_active(name: &str) -> bool {
    switch::is_planted(name)
}

#[cfg(any(test, feature = "mutants"))]
mod switch {
    use std::cell::RefCell;
    use std::sync::Arc;

    use parking_lot::RwLock;

    /// The name of the planted bug, if there is one.
    type Switch = Arc<RwLock<Option<&'static str>>>;

    thread_local! {
        static SWITCH: RefCell<Switch> = RefCell::default();
    }

    /// Plants a bug on this thread, and on those that inherit from it, until the guard is dropped.
    pub fn plant(name: &'static str) -> Planted {
        let planted = Planted { name, switch: SWITCH.with_borrow(Arc::clone) };
        planted.set_active(true);
        planted
    }

    /// Returns a function that makes the thread which calls it see the bugs of this thread, now and
    /// later.
    pub fn inherit() -> impl Fn() + Send + Sync + 'static {
        let switch = SWITCH.with_borrow(Arc::clone);
        move || SWITCH.set(Arc::clone(&switch))
    }

    pub(super) fn is_planted(name: &str) -> bool {
        // A destructor may ask while its thread ends.
        SWITCH.try_with(|switch| *switch.borrow().read() == Some(name)).unwrap_or(false)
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
}
