//! What goes wrong: members die and later start again, pause for a moment, or are absent for so long that the others
//! must call them dead.

use std::time::Duration;

use quorate_gossip::swim::Swim;
use quorate_gossip::wire::message::Condition;

use crate::simulated::world::{Host, World, name};

/// Members may pause for this long without being called dead.
const PAUSE_MAX: Duration = Duration::from_secs(4);

/// Everyone who runs knows of a death after this time.
pub(crate) const DEATH_KNOWN_WITHIN: Duration = Duration::from_secs(10);

/// A dead member starts again after this time, with an empty memory.
const STARTS_AGAIN_AFTER: Duration = Duration::from_secs(25);

/// Absences take as long as this, and up to twice that.
const ABSENCE_MIN: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Faults {
    /// The part of datagrams that are lost.
    pub(crate) loss: f64,
    /// The part of pings over streams that fail.
    pub(crate) stream_loss: f64,
    /// The time between deaths, between pauses, and between absences.
    pub(crate) every: Duration,
}

impl Faults {
    pub(crate) fn loss_only(loss: f64) -> Self {
        Self { loss, stream_loss: 0.0, every: Duration::MAX }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    Death,
    /// Everyone should know by now that this one is dead.
    MustBeKnown(usize),
    Start(usize),
    Pause,
    Absence,
    Resume(usize),
    /// Everyone should know by now that this one is not dead.
    MustBeBack(usize),
}

impl World {
    pub(crate) fn plan_faults(&mut self) {
        let every = self.faults.every;
        if every < Duration::MAX {
            self.plan(every / 3, Fault::Death);
            self.plan(every / 2, Fault::Pause);
            self.plan(every, Fault::Absence);
        }
    }

    pub(crate) fn happen(&mut self, fault: Fault) {
        match fault {
            Fault::Death | Fault::Pause | Fault::Absence => {
                self.plan(self.faults.every, fault);
                if let Some(host) = self.anybody() {
                    self.harm(host, fault);
                }
            }
            Fault::MustBeKnown(host) => self.check_death(host),
            Fault::Start(host) => self.start_again(host),
            Fault::Resume(host) => {
                self.resume(host);
                self.plan(DEATH_KNOWN_WITHIN, Fault::MustBeBack(host));
            }
            Fault::MustBeBack(host) => self.check_return(host),
        }
    }

    fn harm(&mut self, host: usize, fault: Fault) {
        let time = match fault {
            Fault::Pause => self.random.between(Duration::from_millis(100), PAUSE_MAX),
            Fault::Absence => self.random.between(ABSENCE_MIN, 2 * ABSENCE_MIN),
            _ => return self.die(host),
        };
        self.report.pauses += 1;
        self.hosts[host].is_paused = true;
        self.hosts[host].paused = self.now;
        self.hosts[host].is_absent = time > PAUSE_MAX;
        self.plan(time, Fault::Resume(host));
    }

    /// A random member that runs.
    fn anybody(&mut self) -> Option<usize> {
        let host = self.random.below(self.hosts.len() as u64) as usize;
        Some(host).filter(|&host| self.hosts[host].swim.is_some() && !self.hosts[host].is_paused)
    }

    fn die(&mut self, host: usize) {
        self.report.deaths += 1;
        self.report.suspicions += self.hosts[host].swim.take().map_or(0, |swim| swim.counters().suspected);
        self.hosts[host].died = self.now;
        self.hosts[host].first_heard = None;
        self.hosts[host].last_heard = None;
        self.plan(DEATH_KNOWN_WITHIN, Fault::MustBeKnown(host));
        self.plan(STARTS_AGAIN_AFTER, Fault::Start(host));
    }

    /// A member has heard that somebody is dead.
    pub(crate) fn heard_of_death(&mut self, listener: usize, host: usize) {
        if host < self.restarted {
            self.report.late_deaths += u64::from(self.hosts[host].swim.is_some());
            return;
        }
        let [about, by] = [host, listener].map(|host| &self.hosts[host]);
        // Whoever resumes after a pause hears the news of that time, which may be over.
        let was_gone = about.back >= by.paused && by.resumed + Duration::from_secs(1) >= self.now;
        if about.is_absent || about.swim.is_some() && was_gone {
            return;
        }
        if about.swim.is_some() {
            self.report.false_deaths += 1;
            println!("  {:?}: {} calls {} dead, which is not", self.now, name(listener), name(host));
            return;
        }
        // Nobody can know anything during a pause.
        if self.hosts[listener].resumed < self.hosts[host].died {
            self.hosts[host].first_heard.get_or_insert(self.now);
            self.hosts[host].last_heard = Some(self.now);
        }
    }

    fn check_death(&mut self, host: usize) {
        self.report.unnoticed += self.count_mistaken(host, false);
        let dead = &self.hosts[host];
        let after = |heard: Option<Duration>| heard.map_or(DEATH_KNOWN_WITHIN * 2, |heard| heard - dead.died);
        let (first, last) = (after(dead.first_heard), after(dead.last_heard));
        self.report.slowest_first = self.report.slowest_first.max(first);
        self.report.slowest = self.report.slowest.max(last);
        self.report.sum += last;
    }

    fn check_return(&mut self, host: usize) {
        // It may have died or paused again.
        let Host { swim: Some(swim), is_paused: false, resumed, .. } = &self.hosts[host] else { return };
        if *resumed + DEATH_KNOWN_WITHIN != self.now {
            return;
        }
        // It has caught up with what happened to the others, too.
        let lasting = |time: Duration| time + DEATH_KNOWN_WITHIN <= self.now;
        let wrong = |(number, other): &(usize, &Host)| match &other.swim {
            Some(_) => !other.is_paused && lasting(other.back) && !is_present(swim, *number),
            None => lasting(other.died) && is_present(swim, *number),
        };
        let own_errors = self.hosts.iter().enumerate().filter(wrong).count() as u32;
        self.report.unnoticed += own_errors + self.count_mistaken(host, true);
    }

    /// How many members are wrong about somebody's presence. Those that were away lately may be.
    fn count_mistaken(&self, host: usize, truth: bool) -> u32 {
        let informed = |host: &&Host| host.runs() && host.resumed + DEATH_KNOWN_WITHIN <= self.now;
        let swims = self.hosts.iter().filter(informed).filter_map(|host| host.swim.as_ref());
        swims.filter(|swim| is_present(swim, host) != truth).count() as u32
    }

    fn start_again(&mut self, host: usize) {
        let swim = self.start(host);
        self.hosts[host] = Host::new(swim, self.now);
        let first = self.random.below(self.hosts.len() as u64) as usize;
        let contact =
            (first..self.hosts.len()).chain(0..first).find(|&other| other != host && self.hosts[other].runs());
        if let Some(contact) = contact {
            self.exchange(host, contact, true);
        }
    }
}

fn is_present(swim: &Swim, host: usize) -> bool {
    let condition = swim.member(&name(host)).map(|member| member.condition);
    matches!(condition, Some(Condition::Alive | Condition::Suspect))
}
