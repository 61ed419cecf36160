//! The machine that a node runs on, as the node sees it: disk, network, wall clock, randomness and tasks.

use std::future::Future;
use std::io::{self, Write as _};
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tokio::sync::oneshot;

use crate::disk::{Disk, RealDisk};
use crate::network::{Network, RealNetwork};
use crate::panics::{self, OrAbort as _};
use crate::split_mix::SplitMix64;

/// Wall-clock time, which may jump either way. Only the replicated state's own clock, which is fed from it, never goes
/// back.
pub trait WallClock: Send + Sync + 'static {
    /// Milliseconds since the Unix epoch.
    fn now_ms(&self) -> u64;
}

/// Randomness for ids, jitter and election time-outs.
pub trait Random: Send + Sync + 'static {
    /// Fills `bytes` with random bytes.
    fn fill(&self, bytes: &mut [u8]);
}

impl dyn Random {
    /// A random number from the whole range of `u64`.
    pub fn number(&self) -> u64 {
        let mut bytes = [0; 8];
        self.fill(&mut bytes);
        u64::from_le_bytes(bytes)
    }

    /// A random number below `limit`, which must not be 0. The bias is below 2⁻³² for limits below 2³².
    pub fn below(&self, limit: u64) -> u64 {
        self.number() % limit
    }

    /// Between half of `pause` and all of it, so that nodes that failed together don't retry together.
    pub fn jittered(&self, pause: Duration) -> Duration {
        pause - Duration::from_millis(self.below(pause.as_millis() as u64 / 2 + 1))
    }

    /// A random (version 4) UUID.
    pub fn uuid(&self) -> uuid::Uuid {
        let mut bytes = [0; 16];
        self.fill(&mut bytes);
        uuid::Builder::from_random_bytes(bytes).into_uuid()
    }
}

/// A task that runs to its end, or until its host stops.
pub type Task = Pin<Box<dyn Future<Output = ()> + Send + 'static>>;

/// Starts tasks. It is a seam so that the simulator can end all tasks of a host when it crashes.
pub trait Spawn: Send + Sync + 'static {
    /// Starts a task. It ends when it returns, or silently when its host stops.
    fn spawn(&self, task: Task);
    /// Runs work that would block the caller's thread (a large file, a long encoding) on a different one. Nobody is
    /// called back: the work sends its own result.
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send + 'static>);
}

/// All seams of one machine. Cheap to clone.
#[derive(Clone)]
pub struct Host {
    /// Its file system.
    pub disk: Arc<dyn Disk>,
    /// Its end of the network.
    pub network: Arc<dyn Network>,
    pub wall: Arc<dyn WallClock>,
    pub random: Arc<dyn Random>,
    pub tasks: Arc<dyn Spawn>,
}

impl Host {
    /// The machine that this process runs on. Tasks go to the tokio runtime that is current at each spawn.
    pub fn real() -> Self {
        Self {
            disk: Arc::new(RealDisk),
            network: Arc::new(RealNetwork),
            wall: Arc::new(RealWallClock),
            random: Arc::new(RealRandom),
            tasks: Arc::new(RealSpawn),
        }
    }

    /// The real machine, with random numbers that follow from `seed`. Only for tests: anybody can guess them.
    pub fn seeded(seed: u64) -> Self {
        Self { random: Arc::new(SeededRandom(Mutex::new(SplitMix64::new(seed)))), ..Self::real() }
    }

    /// Runs `work`, which would otherwise block the runtime's thread, on a different one. Work that nobody waits for
    /// any more is not started. `None` if the process is ending. A panic in it counts as one of the caller.
    pub async fn offload<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Option<T> {
        let result = self.offload_erased(Box::new(|| Box::new(work()))).await.ok()?;
        Some(*panics::resume(result).downcast().expect("the work returns a T"))
    }

    /// Has no type parameters, so that the channel and the handling of panics are compiled only once.
    fn offload_erased(
        &self,
        work: Box<dyn FnOnce() -> Erased + Send>,
    ) -> oneshot::Receiver<Result<Erased, panics::Panicked>> {
        let work = panics::inherit(work);
        let (sender, receiver) = oneshot::channel();
        self.tasks.spawn_blocking(Box::new(move || {
            if !sender.is_closed() {
                let _ = sender.send(work());
            }
        }));
        receiver
    }
}

type Erased = Box<dyn std::any::Any + Send>;

/// The machine's clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealWallClock;

impl WallClock for RealWallClock {
    #[allow(clippy::disallowed_methods, reason = "this is the seam that everything else is asked to use")]
    fn now_ms(&self) -> u64 {
        // A clock set before 1970 reads as 1970. The state's clock then stands still, which is safe.
        SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64)
    }
}

/// The machine's randomness.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealRandom;

impl Random for RealRandom {
    fn fill(&self, bytes: &mut [u8]) {
        getrandom::fill(bytes).expect("the operating system provides randomness");
    }
}

struct SeededRandom(Mutex<SplitMix64>);

impl Random for SeededRandom {
    fn fill(&self, bytes: &mut [u8]) {
        let mut random = self.0.lock().or_abort();
        bytes.fill_with(|| random.index(256) as u8);
    }
}

/// Tasks on the current tokio runtime.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealSpawn;

impl Spawn for RealSpawn {
    #[allow(clippy::disallowed_methods, reason = "this is the seam that everything else is asked to use")]
    fn spawn(&self, task: Task) {
        tokio::spawn(fatal(task));
    }

    #[allow(clippy::disallowed_methods, reason = "this is the seam that everything else is asked to use")]
    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send + 'static>) {
        tokio::task::spawn_blocking(move || {
            let _fatal = Fatal;
            work();
        });
    }
}

/// Runs a task, and ends the process if it panics.
async fn fatal(mut task: Task) {
    std::future::poll_fn(|context| {
        let _fatal = Fatal;
        task.as_mut().poll(context)
    })
    .await;
}

/// Ends the process if a panic drops it, even without the hook of [`panics`]. Nobody waits for most tasks, so a test
/// would otherwise carry on without the one that panicked, and pass.
struct Fatal;

impl Drop for Fatal {
    fn drop(&mut self) {
        if std::thread::panicking() {
            // Not `eprintln!`: the test harness captures that, and won't be there to show it.
            let _ = io::stderr().write_all(b"a task panicked, which ends the process; --nocapture shows why\n");
            std::process::abort();
        }
    }
}
