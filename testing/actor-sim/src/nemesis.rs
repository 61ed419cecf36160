//! Makes things go wrong. Faults overlap, and each mends itself after a while.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_fakes::Weather;
use tokio::time::{Instant, sleep_until};

use crate::history::Event;
use crate::machines::Machines;
use crate::network::{Damage, Link};
use crate::plan::Trouble;
use crate::spawn;
use crate::world::{Health, MEMBERS_MAX, PROVIDER};

/// The longest pause between two faults, in milliseconds. Each run has one of these: from a storm to single faults.
const PAUSES_MS_MAX: [u64; 3] = [600, 2000, 5000];

/// How long a fault may last, in milliseconds: less than a suspicion takes, about a lease, or well beyond an eviction.
const LENGTHS_MS: [RangeInclusive<u64>; 3] = [0..=1000, 1000..=3500, 3500..=8000];

/// How many kinds of fault a rough run draws. With few, they meet each other again and again.
const KINDS: [usize; 3] = [2, 5, 20];

/// How long a task of a slow process may wait each time. Longer pauses are freezes.
const SLOW_MS_MAX: u64 = 30;

/// For how long connections keep breaking.
const RESETS: Duration = Duration::from_millis(100);

const BAD_WEATHER: Weather = Weather { lost_per_mille: 50, repeated_per_mille: 0, slow_per_mille: 50, slow_ms: 900 };

#[derive(Clone, Copy, Debug)]
enum Fault {
    /// A member starts, if its machine is free.
    Join,
    /// A member leaves gracefully. A new one starts on its machine later.
    Leave,
    /// A process is killed, and starts again later. Its machine refuses connections meanwhile.
    Kill,
    /// A process is killed, and starts again later. Its machine is silent meanwhile.
    PowerOff,
    Freeze,
    Slow,
    /// The way from a machine to all others is damaged.
    Isolate(Damage),
    /// The way from all others to a machine is damaged.
    Surround(Damage),
    /// The machines fall into two groups.
    Split(Damage),
    /// The way from a machine to one other is damaged.
    Link(Damage),
    /// A machine is cut off from the provider's.
    LoseProvider,
    /// The connections to a machine break, too briefly for an eviction.
    Resets,
    /// The network delays and loses packets.
    BadWeather,
    /// The register is in this health. A support node has the faults of any process instead.
    Register(Health),
    Journal(Health),
}

const CALM: &[Fault] = &[Fault::Join, Fault::Leave];

const ROUGH: &[Fault] = &[
    Fault::Join,
    Fault::Join,
    Fault::Leave,
    Fault::Leave,
    Fault::Kill,
    Fault::Kill,
    Fault::PowerOff,
    Fault::Freeze,
    Fault::Freeze,
    Fault::Slow,
    Fault::Isolate(Damage::Cut),
    Fault::Isolate(Damage::Cut),
    Fault::Isolate(Damage::OneWay),
    Fault::Isolate(Damage::NoDials),
    Fault::Surround(Damage::OneWay),
    Fault::Surround(Damage::NoDials),
    Fault::Split(Damage::Cut),
    Fault::Split(Damage::OneWay),
    Fault::Link(Damage::Cut),
    Fault::Link(Damage::OneWay),
    Fault::Resets,
    Fault::BadWeather,
    Fault::Register(Health::Flaky),
    Fault::Register(Health::Down),
    Fault::Journal(Health::Flaky),
    Fault::Journal(Health::Down),
];

/// Causes faults for this long. All are mended when it returns.
pub(crate) async fn rage(machines: &Arc<Machines>, time: Duration) {
    let (world, end) = (&machines.world, Instant::now() + time);
    let pause_ms_max = world.pick(PAUSES_MS_MAX);
    let (members, all) = (0..MEMBERS_MAX, 0..PROVIDER + 1);
    let (kinds, targets) = match world.plan.only_trouble() {
        Some(Trouble::Journal) => ([CALM, &[Health::Down, Health::Flaky].map(Fault::Journal)].concat(), members),
        Some(Trouble::Resets) => ([CALM, &[Fault::Resets; 6]].concat(), members),
        // The first machine is spared, so that there always is a host.
        Some(Trouble::Evictions) => (vec![Fault::LoseProvider], 1..MEMBERS_MAX),
        Some(Trouble::Outages) => (vec![Fault::Register(Health::Down), Fault::Journal(Health::Down)], members),
        None if world.plan.is_calm() => (CALM.to_vec(), members),
        None if world.plan.has_only_cuts() => (vec![Fault::Isolate(Damage::Cut)], all),
        None => ((0..world.pick(KINDS)).map(|_| *world.pick(ROUGH)).collect(), all),
    };
    let mut faults = Vec::new();
    while Instant::now() < end {
        let (fault, machine) = (*world.pick(&kinds), world.pick(targets.clone()));
        let until = end.min(Instant::now() + world.time(world.pick(LENGTHS_MS)));
        faults.push(spawn(Strike { machines: machines.clone(), fault, machine, until }.run()));
        sleep_until(end.min(Instant::now() + world.time(0..=pause_ms_max))).await;
    }
    join_all(faults).await;
}

/// One fault, from its start until it is mended.
struct Strike {
    machines: Arc<Machines>,
    fault: Fault,
    machine: usize,
    until: Instant,
}

impl Strike {
    async fn run(self) {
        let Self { machines, fault, machine, until } = &self;
        tracing::info!("{fault:?} at m{machine} for {:?}", *until - Instant::now());
        let wires = &machines.world.wires;
        match *fault {
            Fault::Join => machines.start(*machine),
            Fault::Leave => self.leave().await,
            Fault::Kill => self.crash(Vec::new()).await,
            Fault::PowerOff => self.crash(links(Damage::Cut, &[*machine])).await,
            Fault::Freeze => self.freeze().await,
            Fault::Slow => self.slow_down().await,
            Fault::Isolate(damage) => self.damage(links(damage, &[*machine])).await,
            Fault::Surround(damage) => self.damage(links(damage, &others(&[*machine]))).await,
            Fault::Split(damage) => {
                let group: Vec<_> = (0..=PROVIDER).filter(|_| machines.world.one_in(2)).collect();
                self.damage(links(damage, &group)).await;
            }
            Fault::Link(damage) => {
                self.damage(vec![(damage, *machine, machines.world.pick(others(&[*machine])))]).await
            }
            Fault::LoseProvider => self.damage(vec![(Damage::Cut, *machine, PROVIDER)]).await,
            Fault::Resets => {
                let brief = Self { machines: machines.clone(), until: (*until).min(Instant::now() + RESETS), ..self };
                brief.damage(links(Damage::Resets, &others(&[*machine]))).await;
            }
            Fault::BadWeather => self.switch(|it| wires.set_weather(it), BAD_WEATHER, Weather::FAIR).await,
            Fault::Register(health) => self.switch(|it| machines.register.set_health(it), health, Health::Good).await,
            Fault::Journal(health) => self.switch(|it| machines.store.set_health(it), health, Health::Good).await,
        }
    }

    async fn switch<T>(&self, set: impl Fn(T), bad: T, good: T) {
        set(bad);
        sleep_until(self.until).await;
        set(good);
    }

    async fn damage(&self, links: Vec<Link>) {
        let world = &self.machines.world;
        let number = world.next_number();
        tracing::debug!("{links:?}");
        world.wires.damage(number, links);
        sleep_until(self.until).await;
        world.wires.mend(number);
    }

    async fn leave(&self) {
        if self.machines.ask_to_leave(self.machine) {
            sleep_until(self.until).await;
            self.machines.start(self.machine);
        }
    }

    async fn crash(&self, links: Vec<Link>) {
        let Some(process) = self.machines.running(self.machine) else { return };
        process.kill();
        self.damage(links).await;
        self.machines.start(self.machine);
    }

    async fn freeze(&self) {
        let Some(process) = self.machines.running(self.machine).filter(|it| it.scheduler.freeze()) else { return };
        let history = &self.machines.world.history;
        history.record(Event::Frozen(process.id));
        sleep_until(self.until).await;
        history.record(Event::Thawed(process.id));
        process.scheduler.thaw();
    }

    async fn slow_down(&self) {
        if let Some(process) = self.machines.running(self.machine) {
            self.switch(|ms| process.scheduler.slow_down(ms), SLOW_MS_MAX, 0).await;
        }
    }
}

/// The machines that are not in a group.
fn others(group: &[usize]) -> Vec<usize> {
    (0..=PROVIDER).filter(|machine| !group.contains(machine)).collect()
}

/// The links from a group to all other machines.
fn links(damage: Damage, group: &[usize]) -> Vec<Link> {
    group.iter().flat_map(|from| others(group).into_iter().map(move |to| (damage, *from, to))).collect()
}
