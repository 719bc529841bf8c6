//! Shares the cores and the ports of a machine between the tests of one program.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io::Write as _;
use std::net::TcpListener;
use std::rc::{Rc, Weak};
use std::thread;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use crate::cluster::POLL_INTERVAL;

/// A cluster mostly waits, so it takes four to keep two cores busy. More would only slow each other
/// down.
static TURNS: [Mutex<()>; 4] = [const { Mutex::new(()) }; 4];
/// All ports handed out so far. A port is briefly unbound until its node starts, and must not be
/// handed out again.
static GIVEN: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

thread_local! {
    /// The permit of the test on this thread. Its clusters share it: two tests that each waited for
    /// a second one would wait for ever.
    static OWN_TURN: RefCell<Weak<Permit>> = const { RefCell::new(Weak::new()) };
}

/// Adds its seconds and its test's name to the file that `WAYMARK_TEST_TIMES` names.
struct Permit {
    _lock: MutexGuard<'static, ()>,
    taken_at: Instant,
}

impl Permit {
    fn new(lock: MutexGuard<'static, ()>) -> Self {
        Self { _lock: lock, taken_at: Instant::now() }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let Some(path) = std::env::var_os("WAYMARK_TEST_TIMES") else { return };
        let seconds = self.taken_at.elapsed().as_secs();
        let line = format!("{seconds} {}\n", thread::current().name().unwrap_or_default());
        let file = OpenOptions::new().create(true).append(true).open(path);
        // A panic here would hide the failure of the test.
        let _ = file.and_then(|mut file| file.write_all(line.as_bytes()));
    }
}

/// A test's permit to run clusters, released when the last of them drops it.
pub(crate) struct Turn(#[allow(dead_code, reason = "it is there to be held")] Rc<Permit>);

impl Turn {
    /// Waits until few enough other tests run clusters.
    pub(crate) fn wait() -> Self {
        let permit = OWN_TURN.with_borrow(Weak::upgrade).unwrap_or_else(|| Rc::new(free_permit()));
        OWN_TURN.set(Rc::downgrade(&permit));
        Self(permit)
    }
}

#[allow(
    clippy::disallowed_methods,
    reason = "nothing else waits on the runtime of a test that has not begun"
)]
fn free_permit() -> Permit {
    loop {
        if let Some(lock) = TURNS.iter().find_map(Mutex::try_lock) {
            return Permit::new(lock);
        }
        thread::sleep(POLL_INTERVAL);
    }
}

/// Serializes development clusters. They all prefer Kafka's ports, which an earlier release does
/// not reserve before its nodes start.
pub(crate) fn only_development_cluster() -> Turn {
    static KAFKA_PORTS: Mutex<()> = Mutex::new(());
    Turn(Rc::new(Permit::new(KAFKA_PORTS.lock())))
}

/// Returns free ports that no other test will receive.
pub(crate) fn free_ports<const N: usize>() -> [u16; N] {
    let mut given = GIVEN.lock();
    // Keep the listeners open until all ports are chosen, or the system might choose one twice.
    let mut held = Vec::new();
    std::array::from_fn(|_| {
        loop {
            let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
            let port = listener.local_addr().unwrap().port();
            held.push(listener);
            if given.insert(port) {
                return port;
            }
        }
    })
}

#[test]
fn the_clusters_of_one_test_share_a_permit() {
    let turns = [Turn::wait(), Turn::wait(), Turn::wait()];
    assert!(turns.iter().all(|turn| Rc::ptr_eq(&turn.0, &turns[0].0)));
    drop(turns);
    assert!(OWN_TURN.with_borrow(Weak::upgrade).is_none(), "the permit is free again");
}
