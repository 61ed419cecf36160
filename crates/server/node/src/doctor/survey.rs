//! The leader's survey of all agents. It announces one with a gossip query, and each agent [checks in](super::check_in).
//!
//! **Invariants**
//! - Nothing happens unless somebody asks. However many do, there is one survey at a time, and all share it.
//! - A survey costs each agent one request, or two if it seems to differ from the catalog.
//! - Check-ins are spread over a time that grows with the pool, and so does the pause between surveys. So the leader's load
//!   per second doesn't.
//! - Each agent in the pool ends up with a report or a symptom.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::join;
use quorate_base::panics::OrAbort as _;
use quorate_doctor::{NodeReport, Survey, Surveyed, Symptom, Tally};
use quorate_gossip::pool::Ask;
use quorate_gossip::{Gossip, Response, Responses};
use quorate_protocol::tags::{format_of, is_server};
use quorate_protocol::{Caller, CheckIn, FORMAT_OF_SURVEYS, Refusal, calls};
use tokio::sync::Notify;
use tokio::time::{Instant, interval, timeout};

use super::Doctor;
use super::check_in::{CHECK_IN_TIMEOUT, QUERY, SETTLING_TIME};
use super::compare::{Baseline, Comparison};
use super::direct::ANSWER_TIMEOUT;
use crate::routing::members::{Member, Presence};

/// The leader gets 2,000 check-ins a second.
const SPREAD_PER_MEMBER: Duration = Duration::from_micros(500);
/// That of 10,000 members. With more, they check in faster, so that a survey still ends in time.
const SPREAD_MAX: Duration = Duration::from_secs(5);
/// A survey is shared for this many times its spread: a minute with 10,000 members.
const TTL_PER_SPREAD: u32 = 12;
/// Long enough for those who have waited for a survey to fetch it.
const TTL_MIN: Duration = Duration::from_millis(500);
/// How often the query is sent straight to some members that gossip may have missed.
const REPEAT_INTERVAL: Duration = Duration::from_millis(500);
/// Synchronized clocks agree within a tenth of this.
const CLOCK_DIFFERENCE_MS_MAX: u64 = 1_000;

/// A survey that takes check-ins.
pub(super) struct Running {
    number: u64,
    started_ms: u64,
    baseline: Baseline,
    progress: Mutex<Progress>,
    /// Notified once no agent is awaited any more.
    complete: Notify,
}

#[derive(Default)]
struct Progress {
    awaited: BTreeMap<String, Awaited>,
    tally: Tally,
}

struct Awaited {
    agent: Surveyed,
    /// Its first check-in, if that has left a doubt.
    first: Option<(Instant, Comparison)>,
}

/// Why an agent has no survey.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoSurvey {
    #[error("the servers run Consul")]
    Consul,
    #[error("some servers run an older release")]
    OlderServers,
    #[error("the leader did not finish in time")]
    TimedOut,
    #[error(transparent)]
    Refused(#[from] Refusal),
}

/// How long the leader waits for the agents. Gossip takes less than the spread to reach them.
fn duration_of_survey(spread: Duration) -> Duration {
    2 * spread + 2 * REPEAT_INTERVAL + CHECK_IN_TIMEOUT
}

impl Doctor {
    /// The time over which the agents spread their check-ins.
    pub(super) fn spread(&self) -> Duration {
        let members = self.gossip.as_ref().map_or(1, Gossip::member_count);
        SPREAD_PER_MEMBER.saturating_mul(members.try_into().unwrap_or(u32::MAX)).min(SPREAD_MAX)
    }

    /// Gets a survey from the leader.
    pub(super) async fn fetch_survey(self: &Arc<Self>, caller: &Caller) -> Result<Survey, NoSurvey> {
        let router = self.role.router();
        if router.uses_upstream() {
            return Err(NoSurvey::Consul);
        }
        if router.format_on_demand() < FORMAT_OF_SURVEYS {
            return Err(NoSurvey::OlderServers);
        }
        let poll = async {
            loop {
                let survey = match self.role.leads() {
                    true => self.serve_survey(&self.local.name).await,
                    false => router.call(calls::survey(self.local.name.clone()).by(caller.clone())).await,
                };
                if let Some(survey) = survey? {
                    return Ok(survey);
                }
            }
        };
        timeout(duration_of_survey(self.spread()) + 2 * ANSWER_TIMEOUT, poll).await.unwrap_or(Err(NoSurvey::TimedOut))
    }

    /// The current survey, on the leader. `None` if it takes longer than a request should.
    pub(super) async fn serve_survey(self: &Arc<Self>, asker: &str) -> Result<Option<Survey>, Refusal> {
        let wait = self.role.router().timeouts().leader_wait.for_others();
        self.role.lead(wait).await?;
        let doctor = self.clone();
        let survey = async move {
            let tally = doctor.survey().await;
            (tally, Instant::now() + TTL_MIN.max(doctor.spread() * TTL_PER_SPREAD))
        };
        let shared = timeout(ANSWER_TIMEOUT, self.tally.get(&self.local.host, Box::pin(survey))).await;
        let Ok(tally) = shared else { return Ok(None) };
        // Otherwise the agents may have checked in with a different leader.
        self.role.lead(wait).await?;
        Ok(Some(tally?.survey_for(asker)))
    }

    async fn survey(self: &Arc<Self>) -> Tally {
        let running = Arc::new(Running {
            number: self.local.host.random.number(),
            started_ms: self.local.host.wall.now_ms(),
            baseline: Baseline::new(self.store.snapshot()),
            progress: Mutex::new(self.roll_call()),
            complete: Notify::new(),
        });
        *self.running_survey.lock().or_abort() = Some(running.clone());
        let duration = duration_of_survey(self.spread());
        let payload = running.number.to_be_bytes().to_vec().into();
        let ask = Ask { name: QUERY.to_owned(), payload, timeout: Some(duration), ..Ask::default() };
        let collect = async {
            match self.gossip.as_ref().and_then(|gossip| Some((gossip, gossip.ask(ask).ok()?))) {
                Some((gossip, responses)) => running.listen(gossip, responses).await,
                // If there are other agents, they count as silent.
                None => drop(join(self.check_in(running.number), running.complete.notified()).await),
            }
        };
        // Who is still awaited says all there is to know about a timeout.
        let (_, is_query_refused) = join(timeout(duration, collect), timeout(duration, self.is_query_refused())).await;
        *self.running_survey.lock().or_abort() = None;
        let Progress { awaited, mut tally } = std::mem::take(&mut *running.progress.lock().or_abort());
        for Awaited { agent, .. } in awaited.values() {
            tally.add_symptom(agent, Symptom::Silent);
        }
        if is_query_refused == Ok(true) {
            let leader = Surveyed { name: self.local.name.clone(), is_server: true };
            tally.add_symptom(&leader, Symptom::QueryTokenRefused);
        }
        tally
    }

    /// Whether a prepared query has a token that no longer exists.
    async fn is_query_refused(&self) -> bool {
        let state = self.store.snapshot();
        let secrets: BTreeSet<&str> = state.queries().map(|query| &*query.token.exposed).collect();
        for secret in secrets.into_iter().filter(|secret| !secret.is_empty()) {
            let caller = Caller::with_token(secret);
            if self.acl.permissions_in_state(&caller).await.is_err_and(|refusal| refusal.is_lasting_denial()) {
                return true;
            }
            tokio::task::consume_budget().await;
        }
        false
    }

    /// Sorts the members into those that should check in, and those that can't.
    fn roll_call(&self) -> Progress {
        let mut progress = Progress::default();
        let own = Surveyed { name: self.local.name.clone(), is_server: true };
        progress.awaited.insert(own.name.clone(), Awaited { agent: own, first: None });
        let members = self.gossip.iter().flat_map(Gossip::members).map(|member| Member::from(&member));
        for member in members.filter(|member| member.is_agent() || member.is_consul_agent()) {
            let format = member.id().and_then(|id| format_of(&member.tags, id));
            let agent = Surveyed { name: member.name.clone(), is_server: is_server(&member.tags) };
            let symptom = match member.presence {
                Presence::Failed => Symptom::Failed,
                Presence::Alive if member.is_consul_agent() => Symptom::Consul,
                Presence::Alive if format < Some(FORMAT_OF_SURVEYS) => Symptom::OlderRelease,
                Presence::Alive => {
                    progress.awaited.insert(member.name, Awaited { agent, first: None });
                    continue;
                }
                _ => continue,
            };
            progress.tally.add_symptom(&agent, symptom);
        }
        progress
    }

    /// Takes a check-in, on the leader. Returns whether the agent should send another.
    pub(super) async fn receive_check_in(&self, caller: &Caller, check_in: CheckIn) -> Result<bool, Refusal> {
        self.role.lead(self.role.router().timeouts().leader_wait.for_others()).await?;
        let running = self.running_survey.lock().or_abort().clone();
        let Some(running) = running.filter(|running| running.awaits(&check_in)) else { return Ok(false) };
        let dns = match self.acl.permissions_in_state(caller).await {
            Ok(permissions) => Some(permissions),
            Err(refusal) if refusal.is_lasting_denial() => None,
            Err(refusal) => return Err(refusal),
        };
        let current = self.store.snapshot();
        let now_ms = self.local.host.wall.now_ms();
        let there = running.clone();
        let compare = move || (there.baseline.compare(&current, &check_in, dns.as_ref()), check_in);
        let (comparison, check_in) = self.workers.run(compare).await?;
        Ok(running.record(check_in, comparison, now_ms))
    }
}

impl Running {
    fn awaits(&self, check_in: &CheckIn) -> bool {
        check_in.survey == self.number && self.progress.lock().or_abort().awaited.contains_key(&check_in.node)
    }

    /// Notes the agents that can't check in, until none is awaited.
    async fn listen(&self, gossip: &Gossip, mut responses: Responses) {
        let mut repeats = interval(REPEAT_INTERVAL);
        loop {
            tokio::select! {
                biased;
                () = self.complete.notified() => return,
                _ = repeats.tick() => gossip.repeat(&responses),
                response = responses.next() => match response {
                    Some(Response::Answered(name, reason)) if !reason.is_empty() => {
                        let symptom = Symptom::CutOff(String::from_utf8_lossy(&reason).into_owned());
                        self.conclude(&name, |tally, agent| tally.add_symptom(agent, symptom));
                    }
                    Some(_) => {}
                    None => return,
                },
            }
        }
    }

    /// Returns whether the agent should check in again.
    fn record(&self, check_in: CheckIn, mut comparison: Comparison, now_ms: u64) -> bool {
        let CheckIn { node, report, .. } = check_in;
        if comparison.may_settle() || report.sync_problem.is_some() {
            let mut progress = self.progress.lock().or_abort();
            let Some(Awaited { first, .. }) = progress.awaited.get_mut(&node) else { return false };
            match first {
                // The agent has sent its first check-in twice.
                Some((at, _)) if at.elapsed() < SETTLING_TIME / 2 => return true,
                Some((_, earlier)) => comparison.confirm(earlier),
                None => {
                    *first = Some((Instant::now(), comparison));
                    return true;
                }
            }
        }
        // The agent has read its clock at some time since the start.
        let clock = if report.clock_ms > now_ms + CLOCK_DIFFERENCE_MS_MAX {
            Some(Symptom::ClockAhead)
        } else {
            (report.clock_ms < self.started_ms.saturating_sub(CLOCK_DIFFERENCE_MS_MAX)).then_some(Symptom::ClockBehind)
        };
        self.conclude(&node, |tally, agent| {
            comparison.symptoms.into_iter().for_each(|symptom| tally.add_symptom(agent, symptom));
            tally.add_report(agent, NodeReport { clock_ms: self.started_ms, ..report }, clock);
        });
        false
    }

    /// Stops waiting for an agent, and lets `add` tally it.
    fn conclude(&self, name: &str, add: impl FnOnce(&mut Tally, &Surveyed)) {
        let mut progress = self.progress.lock().or_abort();
        let Some(Awaited { agent, .. }) = progress.awaited.remove(name) else { return };
        add(&mut progress.tally, &agent);
        if progress.awaited.is_empty() {
            self.complete.notify_one();
        }
    }
}
