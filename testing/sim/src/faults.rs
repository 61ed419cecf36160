//! What can go wrong with machines and the network between them. The cluster notes when that changes, because progress
//! is expected of it only some time later.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_fakes::Weather;
use quorate_protocol::{NodeId, Status};
use tokio::time::Instant;

use crate::cluster::Cluster;
use crate::host::Life;
use crate::machine::{DISK_BYTES, Machine};

/// A fault of a machine's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// It loses power after this many more changes.
    LosesPower(u64),
    /// The next sync fails.
    FailsToSync,
    /// It has this many bytes left.
    IsFull(u64),
    /// Work on it takes up to this many milliseconds.
    IsSlow(u64),
    /// Work on it never ends.
    Hangs,
}

impl Cluster {
    /// Notes that a fault begins or ends.
    pub(crate) fn disturb(&mut self) {
        self.disturbed = Instant::now();
    }

    /// When a fault last began or ended.
    pub fn last_disturbed(&self) -> Instant {
        let now = Instant::now();
        let thaws = self.machines.iter().filter_map(|machine| machine.thaws_at).filter(|thaw| *thaw <= now);
        thaws.chain([self.disturbed]).max().unwrap_or(now)
    }

    pub fn break_disk(&mut self, position: usize, fault: DiskFault) {
        self.disturb();
        let machine = &mut self.machines[position];
        machine.is_disk_sound = false;
        match fault {
            DiskFault::LosesPower(changes) => machine.disk.cut_power_after(changes),
            DiskFault::FailsToSync => machine.disk.fail_next_sync(),
            DiskFault::IsFull(left) => machine.disk.set_capacity(machine.disk.used_bytes() + left),
            DiskFault::IsSlow(ms_max) => machine.life().into_iter().for_each(|life| life.slow_disk(ms_max)),
            // A server that writes its log itself would be frozen, which is a different fault.
            DiskFault::Hangs => machine.life().filter(|_| machine.offloads_log).into_iter().for_each(Life::hang_disk),
        }
    }

    pub fn repair_disk(&mut self, position: usize) {
        let machine = &mut self.machines[position];
        if std::mem::replace(&mut machine.is_disk_sound, true) {
            return;
        }
        machine.disk.set_capacity(DISK_BYTES);
        machine.disk.mend();
        machine.life().into_iter().for_each(Life::repair_disk);
        self.disturb();
    }

    /// Freezes all processes on a machine for a while.
    pub fn freeze(&mut self, position: usize, time: Duration) {
        let machine = &mut self.machines[position];
        if let Some(life) = machine.life().filter(|life| !life.is_frozen()) {
            life.freeze(time);
            machine.thaws_at = Some(Instant::now() + time);
            self.disturb();
        }
    }

    /// Lets them continue.
    pub fn thaw(&mut self, position: usize) {
        if let Some(life) = self.machines[position].life().filter(|life| life.is_frozen()) {
            life.thaw();
            self.disturb();
        }
    }

    /// Cuts directions, each from one machine to another.
    pub fn cut(&mut self, directions: &[(usize, usize)]) {
        self.disturb();
        self.is_divided = true;
        for (from, to) in directions {
            self.network.cut(self.machines[*from].address, self.machines[*to].address);
        }
    }

    /// Heals all partitions.
    pub fn mend(&mut self) {
        if std::mem::take(&mut self.is_divided) {
            self.network.mend();
            self.disturb();
        }
    }

    /// Changes the network conditions.
    pub fn set_weather(&mut self, weather: Weather) {
        if self.weather != weather {
            self.weather = weather;
            self.network.set_weather(weather);
            self.disturb();
        }
    }

    /// Whether two machines reach each other.
    fn are_connected(&self, one: &Machine, other: &Machine) -> bool {
        !self.network.is_cut_either_way(one.address, other.address)
    }

    /// Whether the machine is cut off from all other running servers.
    pub fn is_cut_off(&self, machine: &Machine) -> bool {
        let mut others = self.servers().filter(|other| other.id != machine.id && other.node().is_some());
        !others.any(|other| self.are_connected(machine, other))
    }

    /// Brings the roster up to date, given the removals that the operator has asked for since the last time.
    pub fn follow_voters(&mut self, removals: Vec<NodeId>) {
        removals.into_iter().for_each(|server| self.roster.allow_removal(server));
        let statuses = self.servers().filter_map(|server| Some(server.node()?.status()));
        if let Some(newest) = statuses.max_by_key(|status| (status.term, status.leads())).filter(Status::leads) {
            self.roster.observe(voters(&newest));
        }
    }

    /// Whether clients can expect progress: network conditions are good, and enough servers are healthy and reach each
    /// other. They are a majority of the [servers that count](crate::roster), whichever server is asked who votes.
    pub fn has_majority(&self) -> bool {
        let well: Vec<&Machine> = self.servers().filter(|server| server.is_well()).collect();
        let statuses: Vec<_> = self.servers().filter_map(|server| Some(server.node()?.status())).collect();
        let is_majority = |group: &[&Machine]| {
            let is_in_group = |voter: &&NodeId| group.iter().any(|machine| machine.id == **voter);
            let memberships = statuses.iter().map(voters).filter(|voters| !voters.is_empty());
            let mut memberships = memberships.map(|voters| self.roster.servers(voters));
            let is_founded =
                statuses.iter().any(|status| !status.servers.is_empty() && group.iter().any(|it| it.id == status.id));
            // Servers without any cluster state need all the initial servers.
            (is_founded
                || self.machines[..self.initial_servers]
                    .iter()
                    .all(|initial| group.iter().any(|it| it.id == initial.id)))
                && memberships.all(|voters| voters.iter().filter(is_in_group).count() > voters.len() / 2)
        };
        let is_connected = |group: &[&Machine]| {
            group.iter().enumerate().all(|(at, one)| group[at + 1..].iter().all(|other| self.are_connected(one, other)))
        };
        self.weather == Weather::FAIR && subsets(&well).any(|group| is_majority(&group) && is_connected(&group))
    }
}

fn voters(status: &Status) -> BTreeSet<NodeId> {
    status.servers.iter().filter(|server| server.voter).map(|server| server.id).collect()
}

/// All subsets of a few things.
fn subsets<'a, T>(things: &'a [&'a T]) -> impl Iterator<Item = Vec<&'a T>> {
    (0..1_usize << things.len()).map(move |subset| {
        let chosen = things.iter().enumerate().filter(|(at, _)| subset >> at & 1 == 1);
        chosen.map(|(_, thing)| *thing).collect()
    })
}
