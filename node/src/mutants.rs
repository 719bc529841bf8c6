//! The switch for planted bugs: a test enables one known bug in the product to prove that the tests
//! would find it. Outside unit tests and without the cargo feature `mutants`, the switch is a
//! constant and every planted bug compiles to nothing. The bugs themselves are located where they
//! would really occur, behind `mutants::planted!("its-name")`.
//!
//! One bug at a time is active, for the whole process. A test that plants one must therefore not
//! run concurrently with others in its process: hold the guard `Planted`, which serialises all
//! planting tests.

#[cfg(any(test, feature = "mutants"))]
pub use switch::{Disabled, Planted, disabled, plant};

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
    use std::sync::atomic::{AtomicBool, Ordering};

    use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};

    /// Whether any bug is planted. The check runs on every write, so this fast path avoids a lock.
    static ANY: AtomicBool = AtomicBool::new(false);
    /// The bug planted now; written only by the holder of [`TURN`]'s write half.
    static NAME: RwLock<Option<&'static str>> = RwLock::new(None);
    /// Held exclusively by a planting test, and shared by tests that need all bugs disabled.
    static TURN: RwLock<()> = RwLock::new(());

    /// Plants a bug until the guard is dropped. Waits for other tests that plant or disable bugs.
    pub fn plant(name: &'static str) -> Planted {
        let turn = TURN.write();
        set(Some(name));
        Planted { _turn: turn }
    }

    /// Keeps all bugs disabled until the guard is dropped, for tests that share a process with
    /// planting tests.
    pub fn disabled() -> Disabled {
        Disabled { _turn: TURN.read() }
    }

    /// A guard that keeps all bugs disabled. Tests hold it across awaits on purpose.
    #[derive(Debug)]
    #[must_use = "bugs are disabled only while this lives"]
    pub struct Disabled {
        _turn: RwLockReadGuard<'static, ()>,
    }

    pub(super) fn is_planted(name: &str) -> bool {
        ANY.load(Ordering::Relaxed) && *NAME.read() == Some(name)
    }

    fn set(name: Option<&'static str>) {
        *NAME.write() = name;
        ANY.store(name.is_some(), Ordering::SeqCst);
    }

    /// A guard that removes the planted bug when dropped.
    #[derive(Debug)]
    #[must_use = "the bug is planted only while this lives"]
    pub struct Planted {
        _turn: RwLockWriteGuard<'static, ()>,
    }

    impl Planted {
        /// Enables or disables the bug without releasing the guard.
        pub fn set_active(&self, active: bool) {
            ANY.store(active, Ordering::SeqCst);
        }
    }

    impl Drop for Planted {
        fn drop(&mut self) {
            set(None);
        }
    }
}
