//! One life of a simulated machine: its disk, clocks, randomness, sockets and tasks. All of them end in a crash.
//!
//! The machine decides when its tasks run. Their order is drawn from its seed, they wait while the machine is frozen,
//! and what they do on a slow disk takes longer. On a hung disk it never ends.

use std::future::Future;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use quorate_base::host::{Host, Random, Spawn, Task, WallClock};
use quorate_base::panics::OrAbort as _;
use quorate_fakes::{FaultyDisk, MemoryNetwork};
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep};

/// One life of a machine, from a start to a crash.
pub struct Life {
    scheduler: Arc<Scheduler>,
    wall: Arc<SkewedClock>,
    /// How fast its clocks run, in per cent.
    clock_rate: u64,
    network: MemoryNetwork,
    address: IpAddr,
    /// The machine, as the node gets it.
    pub host: Host,
}

/// How far a wall clock may be off, in milliseconds.
const SKEW_MS_MAX: i64 = 60_000;
/// How fast clocks may run, in per cent.
const CLOCK_RATES: RangeInclusive<u64> = 90..=110;
/// When the simulation begins, in milliseconds since the Unix epoch.
const EPOCH_MS: u64 = 1_700_000_000_000;

impl Life {
    /// Starts a life on a disk and at an address. `started` is when the simulation began.
    pub fn new(seed: u64, disk: &FaultyDisk, network: &MemoryNetwork, address: IpAddr, started: Instant) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let alive = disk.switch_on();
        let skew_ms = AtomicI64::new(random.i64(-SKEW_MS_MAX..=SKEW_MS_MAX));
        let clock_rate = random.u64(CLOCK_RATES);
        let wall = Arc::new(SkewedClock { started, skew_ms });
        let scheduler = Arc::new(Scheduler {
            alive: alive.clone(),
            frozen: Mutex::default(),
            disk_delay_ms_max: AtomicU64::new(0),
            is_disk_hung: watch::Sender::new(false),
            random: Mutex::new(random.fork()),
            handles: Mutex::default(),
        });
        let host = Host {
            disk: Arc::new(disk.clone()),
            network: network.switch_on(address, alive),
            wall: wall.clone(),
            random: Arc::new(SeededRandom(Mutex::new(random))),
            tasks: Arc::new(Tasks(scheduler.clone())),
        };
        Self { scheduler, wall, clock_rate, network: network.clone(), address, host }
    }

    /// Steps the wall clock forwards or backwards.
    pub fn step_clock(&self, by_ms: i64) {
        self.wall.skew_ms.fetch_add(by_ms, Ordering::Relaxed);
    }

    /// Converts a duration on the machine's own clock to simulated time.
    pub fn by_its_clock(&self, ms: u64) -> u64 {
        ms * 100 / self.clock_rate
    }

    /// What turns the machine off.
    pub fn power(&self) -> Arc<AtomicBool> {
        self.scheduler.alive.clone()
    }

    /// Whether its power is still on.
    pub fn is_alive(&self) -> bool {
        self.scheduler.alive.load(Ordering::Acquire)
    }

    /// Whether all its tasks are waiting.
    pub fn is_frozen(&self) -> bool {
        lock(&self.scheduler.frozen).is_some()
    }

    /// Suspends all tasks for a while, as if the processes were stopped. Their sockets stay open.
    #[allow(clippy::disallowed_methods, reason = "the machine's own tasks are frozen")]
    pub fn freeze(&self, time: Duration) {
        lock(&self.scheduler.frozen).get_or_insert_default();
        let scheduler = self.scheduler.clone();
        tokio::spawn(async move {
            sleep(time).await;
            scheduler.thaw();
        });
    }

    /// Lets the tasks run again.
    pub fn thaw(&self) {
        self.scheduler.thaw();
    }

    /// Makes each piece of work on the disk take up to this long; 0 for no time at all.
    pub fn slow_disk(&self, ms_max: u64) {
        self.scheduler.disk_delay_ms_max.store(ms_max, Ordering::Relaxed);
    }

    /// Holds up all work on the disk, until it is [repaired](Self::repair_disk).
    pub fn hang_disk(&self) {
        self.scheduler.is_disk_hung.send_replace(true);
    }

    /// Whether its disk hangs.
    pub fn is_disk_hung(&self) -> bool {
        *self.scheduler.is_disk_hung.borrow()
    }

    /// Makes work on the disk take no time again.
    pub fn repair_disk(&self) {
        self.slow_disk(0);
        self.scheduler.is_disk_hung.send_replace(false);
    }

    /// Ends all its sockets and tasks, whatever they are doing.
    pub fn end(&self) {
        self.scheduler.alive.store(false, Ordering::Release);
        self.network.crash(self.address);
        for handle in lock(&self.scheduler.handles).drain(..) {
            handle.abort();
        }
    }
}

struct SkewedClock {
    started: Instant,
    skew_ms: AtomicI64,
}

impl WallClock for SkewedClock {
    fn now_ms(&self) -> u64 {
        (EPOCH_MS + self.started.elapsed().as_millis() as u64)
            .saturating_add_signed(self.skew_ms.load(Ordering::Relaxed))
    }
}

struct SeededRandom(Mutex<fastrand::Rng>);

impl Random for SeededRandom {
    fn fill(&self, bytes: &mut [u8]) {
        lock(&self.0).fill(bytes);
    }
}

/// Decides when the tasks of a machine run.
struct Scheduler {
    alive: Arc<AtomicBool>,
    /// While the machine is frozen: the tasks to wake when it resumes.
    frozen: Mutex<Option<Vec<Waker>>>,
    disk_delay_ms_max: AtomicU64,
    is_disk_hung: watch::Sender<bool>,
    random: Mutex<fastrand::Rng>,
    handles: Mutex<Vec<AbortHandle>>,
}

/// One in this many times, a task that could run lets all others go first.
const OVERTAKEN_EVERY: u32 = 8;

impl Scheduler {
    /// Whether a task has to wait. It will be woken.
    fn holds(&self, task: &Waker) -> bool {
        if let Some(waiting) = &mut *lock(&self.frozen) {
            waiting.push(task.clone());
            return true;
        }
        let is_overtaken = lock(&self.random).u32(..OVERTAKEN_EVERY) == 0;
        if is_overtaken {
            task.wake_by_ref();
        }
        is_overtaken
    }

    fn thaw(&self) {
        let waiting = lock(&self.frozen).take();
        waiting.into_iter().flatten().for_each(Waker::wake);
    }

    /// How long the next piece of work on the disk takes.
    fn disk_delay(&self) -> Duration {
        match self.disk_delay_ms_max.load(Ordering::Relaxed) {
            0 => Duration::ZERO,
            max => Duration::from_millis(lock(&self.random).u64(..=max)),
        }
    }
}

struct Tasks(Arc<Scheduler>);

impl Spawn for Tasks {
    #[allow(clippy::disallowed_methods, reason = "this is the simulator's side of the seam")]
    fn spawn(&self, task: Task) {
        let task = tokio::spawn(Scheduled { scheduler: self.0.clone(), task });
        let mut handles = lock(&self.0.handles);
        if handles.len() == handles.capacity() {
            // Drop the handles of finished tasks.
            handles.retain(|handle| !handle.is_finished());
        }
        handles.push(task.abort_handle());
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send + 'static>) {
        let delay = self.0.disk_delay();
        let mut is_hung = self.0.is_disk_hung.subscribe();
        // Runs in a separate task, so that the caller continues first, as on a real machine.
        self.spawn(Box::pin(async move {
            if !delay.is_zero() {
                sleep(delay).await;
            }
            if is_hung.wait_for(|is_hung| !is_hung).await.is_ok() {
                work();
            }
        }));
    }
}

/// A task that runs when its machine lets it, and never again once the machine loses power.
struct Scheduled {
    scheduler: Arc<Scheduler>,
    task: Task,
}

impl Future for Scheduled {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if !self.scheduler.alive.load(Ordering::Acquire) {
            return Poll::Ready(());
        }
        if self.scheduler.holds(context.waker()) { Poll::Pending } else { self.task.as_mut().poll(context) }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().or_abort()
}
