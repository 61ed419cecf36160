//! What the leader has found by asking every agent to check in. Agents with the same result share one entry, so the size
//! of a survey doesn't depend on that of the fleet.

use std::collections::{BTreeMap, BTreeSet};

use crate::report::NodeReport;

/// How many client agents of a group are named. The others are counted.
pub(crate) const CLIENT_NAMES_MAX: usize = 8;
/// How many different reports a survey holds, and how many different reasons for being cut off. A fleet has a few kinds
/// of machines, but each certificate that expires makes a report of its own.
const VARIANTS_MAX: usize = 32;

/// See the module's description.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// What the leader has noticed, and about whom.
    pub symptoms: BTreeMap<Symptom, Group>,
    /// What client agents say about themselves, without their clocks and addresses.
    pub reports: Vec<(NodeReport, Group)>,
}

/// Agents that have something in common.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    pub servers: BTreeSet<String>,
    /// The first of the client agents.
    pub clients: BTreeSet<String>,
    /// How many client agents there are in all.
    pub client_count: usize,
}

/// What the leader has noticed about an agent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Symptom {
    /// Gossip says that it has failed.
    Failed,
    /// It can't check in, for this reason.
    CutOff(String),
    /// The catalog has a different address or different services for it.
    ServicesDiffer,
    /// The catalog has different checks for it, or different statuses.
    ChecksDiffer,
    /// The servers refuse its token for DNS.
    DnsTokenRefused,
    /// Its token for DNS may not read some healthy instances.
    DnsHidesInstances,
    /// It answers about a service from an outdated copy.
    DnsOutdated,
    ClockAhead,
    ClockBehind,
    /// Gossip says that it is alive, but it has not answered.
    Silent,
    /// Its release takes no part in surveys.
    OlderRelease,
    /// It is a client agent of Consul.
    Consul,
    /// The survey has no room for what it said.
    LeftOut,
    /// One of its services has a name that is no DNS label.
    NameNotInDns,
    /// On the leader: a prepared query runs with a token that the servers refuse.
    QueryTokenRefused,
}

/// An agent in a survey.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Surveyed {
    pub name: String,
    pub is_server: bool,
}

/// A survey in the making.
#[derive(Debug, Default)]
pub struct Tally {
    survey: Survey,
    /// The position of each client agent's report, and what is wrong with its clock.
    reported: BTreeMap<String, (usize, Option<Symptom>)>,
}

impl Group {
    fn add(&mut self, agent: &Surveyed) {
        if agent.is_server {
            self.servers.insert(agent.name.clone());
            return;
        }
        self.client_count += 1;
        self.clients.insert(agent.name.clone());
        if self.clients.len() > CLIENT_NAMES_MAX {
            self.clients.pop_last();
        }
    }
}

impl Tally {
    /// Call this at most once for each agent and symptom.
    pub fn add_symptom(&mut self, agent: &Surveyed, symptom: Symptom) {
        let symptoms = &mut self.survey.symptoms;
        let symptom = match symptom {
            Symptom::CutOff(why) => {
                let exact = Symptom::CutOff(why);
                let has_room = symptoms.len() < VARIANTS_MAX || symptoms.contains_key(&exact);
                if has_room { exact } else { Symptom::CutOff("their logs say why".to_owned()) }
            }
            other => other,
        };
        symptoms.entry(symptom).or_default().add(agent);
    }

    /// Adds what a client agent says about itself, and what is wrong with its clock. All reports must have the same
    /// time. Servers are visited instead.
    pub fn add_report(&mut self, agent: &Surveyed, mut report: NodeReport, clock: Option<Symptom>) {
        if agent.is_server {
            return;
        }
        report.server = None;
        if let Some(address) = &mut report.exposure.api_address {
            address.clear();
        }
        let reports = &mut self.survey.reports;
        let position = match reports.iter().position(|(known, _)| *known == report) {
            Some(position) => position,
            None if reports.len() == VARIANTS_MAX => return self.add_symptom(agent, Symptom::LeftOut),
            None => {
                reports.push((report, Group::default()));
                reports.len() - 1
            }
        };
        reports[position].1.add(agent);
        if let Some(clock) = &clock {
            self.add_symptom(agent, clock.clone());
        }
        self.reported.insert(agent.name.clone(), (position, clock));
    }

    /// The survey for the agent with this name. That examines itself, so its report and its clock are left out.
    pub fn survey_for(&self, asker: &str) -> Survey {
        let mut survey = self.survey.clone();
        if let Some((position, clock)) = self.reported.get(asker) {
            let of_clock = clock.as_ref().and_then(|clock| survey.symptoms.get_mut(clock));
            for group in of_clock.into_iter().chain([&mut survey.reports[*position].1]) {
                group.clients.remove(asker);
                group.client_count -= 1;
            }
        }
        survey.reports.retain(|(_, group)| group.client_count > 0);
        survey
    }
}
