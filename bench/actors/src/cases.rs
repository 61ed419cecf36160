//! What is measured in one process. Each case checks that the work was done.

use std::sync::mpsc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use rustix::time::{ClockId, clock_gettime};

use crate::libraries::{Library, started};

/// One thing to measure, and how often it is done: long enough to measure, short enough to repeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    Tell,
    TellAcross,
    Ask,
    Spawn,
    Million,
}

/// The cost of one operation.
#[derive(Clone, Copy)]
pub struct Cost {
    /// Of all threads. Other programs on the machine hardly change it.
    pub cpu_ns: f64,
    pub wall_ns: f64,
    /// The growth of resident memory, so with the allocator's overhead.
    pub bytes: f64,
}

impl Case {
    pub const ALL: [Self; 5] = [Self::Tell, Self::TellAcross, Self::Ask, Self::Spawn, Self::Million];

    pub fn operations(self) -> u64 {
        match self {
            Self::Tell | Self::TellAcross => 2_000_000,
            Self::Ask => 300_000,
            Self::Spawn => 50_000,
            Self::Million => 1_000_000,
        }
    }

    pub fn run<L: Library>(self) -> Cost {
        let count = self.operations();
        L::run(async {
            let library = L::default();
            match self {
                Self::Tell => measure(count, tell::<L>(library.spawn().await, count)).await,
                Self::TellAcross => measure(count, tell::<L>(on_another_thread::<L>(), count)).await,
                Self::Ask => measure(count, ask::<L>(library.spawn().await, count)).await,
                Self::Spawn | Self::Million => measure(count, spawn(&library, count)).await,
            }
        })
    }
}

async fn tell<L: Library>(counter: L::Counter, count: u64) {
    for _ in 0..count {
        L::tell(&counter).await;
    }
    assert_eq!(L::ask(&counter).await, count);
}

async fn ask<L: Library>(counter: L::Counter, count: u64) {
    for _ in 0..count {
        assert_eq!(L::ask(&counter).await, 0);
    }
}

/// Ends when all have started and are idle.
async fn spawn<L: Library>(library: &L, count: u64) {
    for _ in 0..count {
        // Some libraries stop an actor when its last address is dropped.
        std::mem::forget(library.spawn().await);
    }
    while started() < count {
        tokio::task::yield_now().await;
    }
}

fn on_another_thread<L: Library>() -> L::Counter {
    let (sender, counter) = mpsc::channel();
    thread::spawn(move || {
        L::run(async {
            let library = L::default();
            sender.send(library.spawn().await).expect("the main thread waits");
            std::future::pending::<()>().await;
        });
    });
    counter.recv().expect("a counter")
}

async fn measure(count: u64, work: impl Future<Output = ()>) -> Cost {
    let (bytes, cpu, wall) = (resident_bytes(), cpu_time(), Instant::now());
    work.await;
    let each = |time: Duration| time.as_nanos() as f64 / count as f64;
    let (cpu_ns, wall_ns) = (each(cpu_time() - cpu), each(wall.elapsed()));
    Cost { cpu_ns, wall_ns, bytes: (resident_bytes() - bytes) / count as f64 }
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().expect("a positive time")
}

fn resident_bytes() -> f64 {
    let status = fs::read_to_string("/proc/self/status").expect("Linux");
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.strip_suffix("kB"));
    line.and_then(|kilobytes| kilobytes.trim().parse::<f64>().ok()).expect("the resident size") * 1024.0
}
