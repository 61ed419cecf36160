//! What the actors of one program share: a runtime, a directory of names, an event stream and counters.

mod dead_letters;
mod directory;
mod inside;
mod metrics;
mod prometheus;
pub(crate) mod recent_cycles;
pub(crate) mod shutdown;
mod throttle;
mod traces;

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::AbortHandle;

pub use self::dead_letters::DeadLetter;
use self::directory::Directory;
#[cfg(feature = "cluster")]
pub(crate) use self::directory::NAME_BYTES_MAX;
pub(crate) use self::directory::Name;
pub use self::directory::SpawnError;
use self::inside::{ActorTask, OwnTask};
pub(crate) use self::inside::{Inside, is_in_actor};
use self::metrics::Counters;
pub use self::metrics::Metrics;
pub use self::prometheus::PrometheusText;
use self::shutdown::Shutdown;
pub use self::shutdown::ShutdownError;
pub use self::throttle::Throttle;
use crate::causes::Causes;
#[cfg(any(feature = "persistence", feature = "remote"))]
use crate::encoding;
use crate::events::EventStream;
use crate::lock;
use crate::pid::Pid;
use crate::trace::Propagator;

/// A moment that is far enough away to stand for a delay that overflows the clock.
pub(crate) const NEVER: Duration = Duration::from_secs(30 * 365 * 24 * 3_600);

/// The home of actors. It is cheap to clone, and a program usually has one.
///
/// Each actor is one task on the system's tokio runtime, which needs its timer enabled. Actors run until they are
/// stopped, whether or not anybody holds the system or their addresses.
#[derive(Clone)]
pub struct System(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub(crate) id: u64,
    runtime: Handle,
    wrap_task: Option<WrapTask>,
    pub(crate) on_spawn: Vec<OnSpawn>,
    pub(crate) propagator: Option<Box<dyn Propagator>>,
    pub(crate) directory: Directory,
    events: EventStream,
    pub(crate) counters: Counters,
    dead_letter_log: Throttle,
    pub(crate) failure_log: Throttle,
    pub(crate) ask_log: Throttle,
    pub(crate) wait_log: Throttle,
    pub(crate) recent_cycles: recent_cycles::RecentCycles,
    #[cfg(feature = "persistence")]
    pub(crate) journal_log: Throttle,
    pub(crate) causes: Causes,
    random: Mutex<fastrand::Rng>,
    shutdown: Shutdown,
    #[cfg(any(feature = "persistence", feature = "remote"))]
    encoding: encoding::Settings,
}

type WrapTask = Box<dyn Fn(BoxFuture<'static, ()>) -> BoxFuture<'static, ()> + Send + Sync>;
type OnSpawn = Box<dyn Fn(&mut Spawning<'_>) -> Result<(), String> + Send + Sync>;

/// What [spawn middleware](SystemBuilder::on_spawn) sees of an actor that is about to be spawned.
#[derive(Debug)]
#[non_exhaustive]
pub struct Spawning<'a> {
    /// The name of its Rust type.
    pub actor_type: &'static str,
    /// The actor that spawns it, if one does.
    pub parent: Option<&'a Pid>,
    /// Its name, or the prefix of its name; empty if it is anonymous. Middleware may change it.
    pub name: String,
    /// Whether it is [traced](crate::Props::traced). Middleware may change it.
    pub is_traced: bool,
}

/// The settings of a [`System`].
#[derive(Default)]
#[must_use]
pub struct SystemBuilder {
    runtime: Option<Handle>,
    seed: Option<u64>,
    wrap_task: Option<WrapTask>,
    propagator: Option<Box<dyn Propagator>>,
    on_spawn: Vec<OnSpawn>,
    #[cfg(any(feature = "persistence", feature = "remote"))]
    encoding: encoding::Settings,
}

impl SystemBuilder {
    /// Runs the actors on this runtime, and not on the current one.
    pub fn runtime(self, runtime: Handle) -> Self {
        Self { runtime: Some(runtime), ..self }
    }

    /// Makes all random choices repeatable, for tests. No two systems that talk to each other may have the same seed,
    /// and neither may two runs of one node.
    pub fn seed(self, seed: u64) -> Self {
        Self { seed: Some(seed), ..self }
    }

    /// Passes every task through `wrap` before it is spawned. A simulator freezes and crashes a node this way.
    pub fn wrap_tasks(
        self,
        wrap: impl Fn(BoxFuture<'static, ()>) -> BoxFuture<'static, ()> + Send + Sync + 'static,
    ) -> Self {
        Self { wrap_task: Some(Box::new(wrap)), ..self }
    }

    /// Adds spawn middleware. It sees each actor before it is spawned, in the order in which it was added, and can
    /// rename it, trace it, or refuse it with a reason.
    ///
    /// ```
    /// # #[tokio::main] async fn main() {
    /// let system = quorate_actor::System::builder()
    ///     .on_spawn(|spawning| {
    ///         spawning.is_traced |= spawning.name.starts_with("billing");
    ///         Ok(())
    ///     })
    ///     .build();
    /// # }
    /// ```
    pub fn on_spawn(mut self, check: impl Fn(&mut Spawning<'_>) -> Result<(), String> + Send + Sync + 'static) -> Self {
        self.on_spawn.push(Box::new(check));
        self
    }

    /// Lets [traces](crate::trace) follow the messages of all actors, also to other nodes.
    pub fn propagator(self, propagator: impl Propagator) -> Self {
        Self { propagator: Some(Box::new(propagator)), ..self }
    }

    /// Sets how the system writes the values that it sends and stores.
    #[cfg(any(feature = "persistence", feature = "remote"))]
    pub fn encoding(self, settings: encoding::Settings) -> Self {
        Self { encoding: settings, ..self }
    }

    /// What wraps each task. Those of a system with default settings need no scope.
    fn take_wrap_task(&mut self) -> Option<WrapTask> {
        let wrap = self.wrap_task.take();
        #[cfg(any(feature = "persistence", feature = "remote"))]
        if self.encoding != encoding::Settings::new() {
            let settings = self.encoding.clone();
            let wrap = wrap.unwrap_or_else(|| Box::new(|task| task));
            return Some(Box::new(move |task| wrap(Box::pin(settings.clone().scope(task)))));
        }
        wrap
    }

    /// Makes the system.
    ///
    /// # Panics
    /// If no runtime was given and this is not called within one.
    pub fn build(mut self) -> System {
        if cfg!(panic = "abort") {
            tracing::warn!("this program was built with panic = \"abort\", so a panic in an actor ends the process");
        }
        let mut random = self.seed.map_or_else(|| fastrand::Rng::with_seed(entropy()), fastrand::Rng::with_seed);
        System(Arc::new(Shared {
            id: random.u64(1..),
            wrap_task: self.take_wrap_task(),
            runtime: self.runtime.unwrap_or_else(Handle::current),
            on_spawn: self.on_spawn,
            propagator: self.propagator,
            directory: Directory::new(random.u32(..u32::MAX / 2)),
            events: EventStream::default(),
            counters: Counters::default(),
            dead_letter_log: Throttle::default(),
            failure_log: Throttle::default(),
            ask_log: Throttle::default(),
            wait_log: Throttle::default(),
            recent_cycles: Default::default(),
            #[cfg(feature = "persistence")]
            journal_log: Throttle::default(),
            causes: Causes::default(),
            random: Mutex::new(random),
            shutdown: Shutdown::default(),
            #[cfg(any(feature = "persistence", feature = "remote"))]
            encoding: self.encoding,
        }))
    }
}

/// The standard library seeds its hashers from the operating system.
fn entropy() -> u64 {
    std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), ())
}

impl System {
    /// A system on the current runtime.
    ///
    /// # Panics
    /// If this is not called within a tokio runtime.
    #[expect(clippy::new_without_default, reason = "a default should not panic outside a runtime")]
    pub fn new() -> Self {
        Self::builder().build()
    }

    /// Starts the settings of a system.
    pub fn builder() -> SystemBuilder {
        SystemBuilder::default()
    }

    /// A random number that tells this system from all others. It is never 0.
    pub fn id(&self) -> u64 {
        self.0.id
    }

    /// How it writes values.
    #[cfg(any(feature = "persistence", feature = "remote"))]
    pub fn encoding(&self) -> &encoding::Settings {
        &self.0.encoding
    }

    /// Its event stream.
    pub fn events(&self) -> &EventStream {
        &self.0.events
    }

    /// The running actor with this [name](Pid::name). [`Pid::address`] then gives its address.
    pub fn lookup(&self, name: &str) -> Option<Pid> {
        self.0.directory.lookup(name)
    }

    /// All running actors. With many actors this is slow, and spawning waits meanwhile.
    pub fn actors(&self) -> Vec<Pid> {
        self.0.directory.all()
    }

    /// A random number, which follows the [seed](SystemBuilder::seed). It is not fit for secrets.
    pub fn random(&self) -> u64 {
        lock(&self.0.random).u64(..)
    }

    /// Runs a future on the system's runtime, beside the actors.
    pub fn spawn_task(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        self.spawn_task_on(None, Box::pin(task))
    }

    /// Runs a future on `runtime`, or on the system's runtime if that is `None`. It is boxed, because tokio
    /// compiles its code for tasks once for each type of future.
    pub(crate) fn spawn_task_on(&self, runtime: Option<&Handle>, task: BoxFuture<'static, ()>) -> AbortHandle {
        self.spawn_wrapped(runtime.unwrap_or(&self.0.runtime), OwnTask { task })
    }

    pub(crate) fn spawn_actor_task(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        self.spawn_wrapped(&self.0.runtime, ActorTask { task })
    }

    fn spawn_wrapped(&self, runtime: &Handle, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        match &self.0.wrap_task {
            None => runtime.spawn(task).abort_handle(),
            Some(wrap) => runtime.spawn(wrap(Box::pin(task))).abort_handle(),
        }
    }

    #[inline]
    pub(crate) fn has_one_thread(&self) -> bool {
        self.0.runtime.runtime_flavor() == RuntimeFlavor::CurrentThread
    }
}

impl fmt::Debug for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "System({:016x})", self.0.id)
    }
}

impl fmt::Debug for SystemBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SystemBuilder").field("seed", &self.seed).finish_non_exhaustive()
    }
}

/// A [task](System::spawn_task) that ends when this is dropped.
#[derive(Debug)]
#[must_use = "dropping it ends the task"]
pub struct Task(AbortHandle);

impl Task {
    /// Whether it has ended by itself.
    pub fn is_finished(&self) -> bool {
        self.0.is_finished()
    }
}

impl From<AbortHandle> for Task {
    fn from(handle: AbortHandle) -> Self {
        Self(handle)
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}
