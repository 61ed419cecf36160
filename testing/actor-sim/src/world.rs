//! What all parts of a run share: the plan, the dice, the history and the network.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::history::History;
use crate::lock;
use crate::network::Wires;
use crate::plan::{Plan, ProviderKind};

/// How many machines can run a member. They are numbered from 0.
pub(crate) const MEMBERS_MAX: usize = 5;

/// The first three machines start with the run, and always host counters.
pub(crate) const FOUNDERS: usize = 3;

/// The machine of the register, or of the support node that only serves.
pub(crate) const PROVIDER: usize = MEMBERS_MAX;

pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) history: History,
    pub(crate) wires: Arc<Wires>,
    /// The machines of the support nodes; none with the register.
    pub(crate) supports: Vec<usize>,
    random: Mutex<fastrand::Rng>,
    last_number: AtomicU64,
}

impl World {
    pub(crate) fn new(plan: Plan) -> Arc<Self> {
        let mut random = fastrand::Rng::with_seed(plan.seed);
        let (history, wires) = (History::new(), Wires::new(random.u64(..)));
        let supports = match plan.provider {
            ProviderKind::Register => Vec::new(),
            ProviderKind::SupportNode if random.bool() => vec![PROVIDER],
            ProviderKind::SupportNode => (0..FOUNDERS).collect(),
        };
        tracing::info!(?supports, is_calm = plan.is_calm(), "the run begins");
        Arc::new(Self { plan, history, wires, supports, random: Mutex::new(random), last_number: AtomicU64::new(0) })
    }

    /// A number that was not given out before, and is higher than all that were.
    pub(crate) fn next_number(&self) -> u64 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }

    pub(crate) fn seed(&self) -> u64 {
        lock(&self.random).u64(..)
    }

    pub(crate) fn one_in(&self, cases: u32) -> bool {
        lock(&self.random).u32(..cases) == 0
    }

    /// A time in this range of milliseconds.
    pub(crate) fn time(&self, ms: RangeInclusive<u64>) -> Duration {
        Duration::from_millis(lock(&self.random).u64(ms))
    }

    /// One of these, of which there must be some.
    pub(crate) fn pick<T>(&self, choices: impl IntoIterator<Item = T, IntoIter: ExactSizeIterator>) -> T {
        lock(&self.random).choice(choices).expect("there is a choice")
    }
}

/// The health of a service that is outside the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Health {
    /// It answers within milliseconds.
    #[default]
    Good,
    /// Some requests and answers take long, and some are lost.
    Flaky,
    /// All requests fail.
    Down,
}

impl Health {
    /// How long a request or an answer travels; `None` if it is lost.
    pub(crate) fn latency(self, world: &World) -> Option<Duration> {
        match self {
            Self::Down => None,
            Self::Flaky if world.one_in(8) => None,
            // Longer than a lease, so that a write can arrive after its author was replaced.
            Self::Flaky if world.one_in(8) => Some(world.time(0..=4000)),
            Self::Flaky => Some(world.time(0..=150)),
            Self::Good => Some(world.time(0..=4)),
        }
    }
}
