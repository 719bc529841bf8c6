//! Shares the cores and the ports of a machine between the tests of one program.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::thread;

use parking_lot::{Mutex, MutexGuard};

use crate::cluster::LOOK_AGAIN;

/// Two clusters of a debug build fill two cores, because each mostly waits: more of them would only
/// measure each other.
static TURNS: [Mutex<()>; 2] = [Mutex::new(()), Mutex::new(())];
/// Every port that was given to a node. Between here and there it is free for a moment, and nobody
/// else may be given it.
static GIVEN: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());

/// Keeps another cluster away for as long as it is held.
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
            thread::sleep(LOOK_AGAIN);
        }
    }
}

/// Keeps other development clusters away. They all want Kafka's ports, and one would take the port
/// of a node that the other is about to start.
pub(crate) fn only_development_cluster() -> Turn {
    static KAFKA_PORTS: Mutex<()> = Mutex::new(());
    Turn(KAFKA_PORTS.lock())
}

/// Ports that nobody has, and that no other test is given.
pub(crate) fn free_ports<const N: usize>() -> [u16; N] {
    let mut given = GIVEN.lock();
    // All are held until all are chosen: the system might choose one twice.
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
