//! Checks that the threads of the blocking pool do not retain freed memory. The test has a program
//! of its own, because it needs the node's allocator and measures the whole process.
#![cfg(test)]
#![cfg(target_os = "linux")]
#![allow(clippy::disallowed_methods, reason = "the test needs real threads")]

use std::sync::{Arc, Barrier};

use waymark_node_base::compute::{on_blocking_pool, set_collector};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const THREADS: usize = 64;

fn resident_mib() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<usize>().unwrap() >> 10
}

#[tokio::test]
async fn buffers_that_another_thread_frees_do_not_pile_up_in_the_blocking_pool() {
    set_collector(|| mimalloc::collect(false));
    let before = resident_mib();
    // The allocator keeps buffers of different sizes apart, so these vary from 4 to 127 KiB.
    for size in (0..200).map(|round| (4 + round * 37 % 124) << 10) {
        // The barrier makes every thread take part, as they do when a disk stalls.
        let barrier = Arc::new(Barrier::new(THREADS));
        let calls = Vec::from_iter((0..THREADS).map(|_| {
            let barrier = Arc::clone(&barrier);
            on_blocking_pool(move || {
                barrier.wait();
                vec![1_u8; size]
            })
        }));
        for call in calls {
            assert_eq!(call.await.unwrap().len(), size);
        }
    }
    let growth = resident_mib().saturating_sub(before);
    // Without a collection, the process grows by about 120 MiB instead of 30.
    assert!(growth < 70, "the process grew by {growth} MiB");
}
