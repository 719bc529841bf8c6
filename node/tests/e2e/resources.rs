//! Shares the cores and the ports of a machine between the tests of one program.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::thread;

use parking_lot::{Mutex, MutexGuard};

use crate::cluster::POLL_INTERVAL;

/// Two debug-build clusters, which mostly wait, saturate two cores. More clusters would only slow
/// each other down.
static TURNS: [Mutex<()>; 2] = [Mutex::new(()), Mutex::new(())];
/// All ports handed out so far. A port is briefly unbound until its node starts, and must not be
/// handed out again.
static GIVEN: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

/// A permit to run a cluster, released on drop.
pub(crate) struct Turn(
    #[allow(dead_code, reason = "it is there to be held")] MutexGuard<'static, ()>,
);

impl Turn {
    /// Waits until fewer than two clusters run.
    #[allow(
        clippy::disallowed_methods,
        reason = "nothing else waits on the runtime of a test that has not begun"
    )]
    pub(crate) fn wait() -> Self {
        loop {
            for turn in &TURNS {
                if let Some(held) = turn.try_lock() {
                    return Self(held);
                }
            }
            thread::sleep(POLL_INTERVAL);
        }
    }
}

/// Serializes development clusters. They all prefer Kafka's ports, so one could take the port of a
/// node that another is about to start.
pub(crate) fn only_development_cluster() -> Turn {
    static KAFKA_PORTS: Mutex<()> = Mutex::new(());
    Turn(KAFKA_PORTS.lock())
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
