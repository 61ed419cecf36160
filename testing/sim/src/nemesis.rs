//! Injects faults, chosen by the seed: crashes, power failures, partitions, bad weather, failing, full, slow and hung
//! disks, frozen processes, stepped clocks, and operators who replace machines or start them on old disks. At the end it repairs everything.
//!
//! Each run has only some kinds of faults, so that rare ones meet in all combinations. Now and then the nemesis pauses
//! and lets the current faults persist, because a cluster must make progress with them, too.

use std::time::Duration;

use quorate_fakes::Weather;
use tokio::time::Instant;

use crate::cluster::Cluster;
use crate::faults::DiskFault;
use crate::topology::Topology;

/// Chooses the faults.
pub struct Nemesis {
    random: fastrand::Rng,
    /// What it may do in this run, each as often as its weight says.
    acts: Vec<Act>,
    /// Until when it lets the current faults persist.
    rests_until: Instant,
}

/// What the nemesis does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Act {
    LosePower,
    BreakDisk,
    Kill,
    Freeze,
    Divide,
    WorsenWeather,
    StepClock,
    Stop,
    Leave,
    Replace,
    RewindDisk,
    Rest,
    RepairDisk,
    Mend,
    ImproveWeather,
    Start,
}

/// The relative weights of the faults.
const HARM: [(Act, usize); 10] = [
    (Act::LosePower, 2),
    (Act::BreakDisk, 7),
    (Act::Kill, 2),
    (Act::Freeze, 3),
    (Act::Divide, 4),
    (Act::WorsenWeather, 3),
    (Act::StepClock, 5),
    (Act::Stop, 1),
    (Act::Leave, 1),
    (Act::Replace, 1),
];

/// The relative weights of the repairs.
const HELP: [(Act, usize); 5] =
    [(Act::Rest, 2), (Act::RepairDisk, 4), (Act::Mend, 5), (Act::ImproveWeather, 1), (Act::Start, 16)];

/// The weight of starting a server on an old disk, in the runs that have one.
const REWIND_WEIGHT: usize = 6;

/// One in this many steps does something.
const ACTS_EVERY: u32 = 5;
/// After at most this many more changes, a disk loses power.
const CHANGES_BEFORE_POWER_CUT: u64 = 40;
/// A disk that fills up has at most this much space left.
const ROOM_ON_FULL_DISK_BYTES: u64 = 256 << 10;
/// The longest time that work on a slow disk takes, in milliseconds.
const DISK_DELAY_MS_MAX: u64 = 300;
/// How long a machine may be frozen, in milliseconds.
const FROZEN_MS: std::ops::Range<u64> = 100..5_000;
/// How long the nemesis may pause, in milliseconds.
const REST_MS: std::ops::Range<u64> = 1_000..4_000;
/// The largest step of a clock, in milliseconds. No time zone or dead mainboard battery causes a larger one.
const CLOCK_STEP_MS_MAX: i64 = 5 * 3_600_000;

impl Nemesis {
    /// A nemesis whose choices follow from `seed`.
    pub fn new(seed: u64) -> Self {
        let mut random = fastrand::Rng::with_seed(seed);
        let harm = HARM.into_iter().filter(|_| random.bool()).collect::<Vec<_>>();
        let acts = harm.into_iter().chain(HELP).flat_map(|(act, weight)| std::iter::repeat_n(act, weight)).collect();
        Self { random, acts, rests_until: Instant::now() }
    }

    /// Lets it also put the cluster's old disk back.
    pub fn allow_rewinds(&mut self) {
        self.acts.extend([Act::RewindDisk; REWIND_WEIGHT]);
    }

    /// The time until the next step.
    pub fn pause(&mut self) -> Duration {
        Duration::from_millis(self.random.u64(2..60))
    }

    /// May inject a fault or repair one. An error means that a server refuses to start.
    pub async fn act(&mut self, cluster: &mut Cluster) -> Result<(), String> {
        if Instant::now() < self.rests_until || self.random.u32(..ACTS_EVERY) > 0 {
            return Ok(());
        }
        let Some(act) = self.random.choice(self.acts.iter().copied()) else { return Ok(()) };
        let position = self.random.usize(..cluster.machines.len());
        tracing::debug!(machine = cluster.machines[position].name, "nemesis: {act:?}");
        match act {
            Act::LosePower => cluster.lose_power(position).await,
            Act::BreakDisk => cluster.break_disk(position, self.disk_fault()),
            Act::Kill => cluster.kill(position).await,
            Act::Freeze => cluster.freeze(position, Duration::from_millis(self.random.u64(FROZEN_MS))),
            Act::Divide => self.divide(cluster),
            Act::WorsenWeather => cluster.set_weather(self.weather()),
            Act::StepClock => self.step_clock(cluster, position),
            Act::Stop => cluster.stop(position, false),
            Act::Leave => cluster.stop(position, true),
            Act::Replace => cluster.replace(position).await,
            Act::RewindDisk if cluster.can_rewind_disk() => cluster.rewind_disk().await,
            Act::RewindDisk => {}
            Act::Rest => self.rests_until = Instant::now() + Duration::from_millis(self.random.u64(REST_MS)),
            Act::RepairDisk => cluster.repair_disk(position),
            Act::Mend => cluster.mend(),
            Act::ImproveWeather => cluster.set_weather(Weather::FAIR),
            Act::Start => {
                if let Some(position) = self.random.choice(cluster.down()) {
                    cluster.start(position).await?;
                }
            }
        }
        Ok(())
    }

    /// Steps a clock. Mostly by seconds, which matters to lock delays; sometimes by hours.
    fn step_clock(&mut self, cluster: &Cluster, position: usize) {
        let farthest_ms = if self.random.bool() { CLOCK_STEP_MS_MAX } else { 5_000 };
        let step_ms = self.random.i64(-farthest_ms..=farthest_ms);
        if let Some(life) = cluster.machines[position].life() {
            life.step_clock(step_ms);
        }
    }

    fn disk_fault(&mut self) -> DiskFault {
        match self.random.u32(..7) {
            0..3 => DiskFault::LosesPower(self.random.u64(..CHANGES_BEFORE_POWER_CUT)),
            3 => DiskFault::FailsToSync,
            4 => DiskFault::IsFull(self.random.u64(..ROOM_ON_FULL_DISK_BYTES)),
            _ => match self.random.u64(1..DISK_DELAY_MS_MAX) {
                ms if ms.is_multiple_of(3) => DiskFault::Hangs,
                ms => DiskFault::IsSlow(ms),
            },
        }
    }

    fn weather(&mut self) -> Weather {
        Weather {
            lost_per_mille: self.random.u32(..150),
            repeated_per_mille: self.random.u32(..100),
            slow_per_mille: self.random.u32(..300),
            slow_ms: self.random.u64(..600),
        }
    }

    fn divide(&mut self, cluster: &mut Cluster) {
        let mut machines: Vec<usize> = (0..cluster.machines.len()).collect();
        self.random.shuffle(&mut machines);
        if let Some(topology) = self.random.choice(Topology::ALL) {
            cluster.cut(&topology.cuts(&machines));
        }
    }

    /// Repairs everything and starts all machines that are down.
    pub async fn repair(cluster: &mut Cluster) -> Result<(), String> {
        cluster.mend();
        cluster.set_weather(Weather::FAIR);
        for position in 0..cluster.machines.len() {
            cluster.repair_disk(position);
            cluster.thaw(position);
        }
        cluster.finish_stops().await;
        for position in cluster.down() {
            cluster.start(position).await?;
        }
        Ok(())
    }
}
