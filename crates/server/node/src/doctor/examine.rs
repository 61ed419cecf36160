//! Puts a diagnosis together: one or two looks at the servers, and the leader's survey of all agents.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, join, select};
use quorate_base::panics::OrAbort as _;
use quorate_doctor::{Diagnosis, Evidence, Finding, Fleet, Naming, Survey};
use quorate_protocol::{Access, Caller, Refusal, Resource};
use tokio::time::{Instant, sleep_until, timeout};

use super::access::Decision;
use super::describe::LOOKUP_TIMEOUT;
use super::survey::NoSurvey;
use super::{DIAGNOSIS_TTL, Doctor};

/// The least time from the start of the first look to that of the second. An election takes less.
const SECOND_LOOK_AFTER: Duration = Duration::from_secs(1);
/// The least time between the looks, in which a server that has just woken up finds its leader again.
const PAUSE_BETWEEN_LOOKS: Duration = Duration::from_millis(500);

/// The result of one examination.
#[derive(Clone)]
pub(super) struct Diagnoses {
    /// For callers that may read all nodes.
    named: Arc<Diagnosis>,
    /// For the others. It only counts the other client agents.
    counted: Arc<Diagnosis>,
}

/// What the looks at the servers have shown.
struct Looks {
    last: Evidence,
    /// The findings of the first look, if there was a second.
    first: Option<Vec<Finding>>,
}

impl Doctor {
    /// Each caller's permission is checked. The diagnosis is the same for all who have it, except for the names of client
    /// agents and what it says about ACL entries.
    pub(super) async fn diagnose(self: &Arc<Self>, caller: &Caller) -> Result<Arc<Diagnosis>, Refusal> {
        if let Decision::Undecided(why) = self.decide(caller).await? {
            return Ok(Diagnosis { agent: String::new(), ..self.diagnosis_of(vec![why]) }.into());
        }
        let doctor = self.clone();
        let asking = self.caller_for_servers(caller);
        let examine = async move { (doctor.examine(&asking).await, Instant::now() + DIAGNOSIS_TTL) };
        let for_caller = async {
            let permissions = timeout(LOOKUP_TIMEOUT, self.acl.cluster_permissions(caller)).await;
            let permissions = permissions.ok().and_then(Result::ok);
            (self.acl_findings(caller, permissions.as_ref()).await, permissions)
        };
        let (shared, (about_acls, permissions)) =
            join(self.diagnoses.get(&self.local.host, Box::pin(examine)), for_caller).await;
        let shared = shared?;
        let sees_nodes = permissions.is_some_and(|it| it.allows_all_under(Resource::Node, Access::Read, ""));
        let mut diagnosis = if sees_nodes { shared.named.clone() } else { shared.counted.clone() };
        if !about_acls.is_empty() {
            Arc::make_mut(&mut diagnosis).add(about_acls);
        }
        Ok(diagnosis)
    }

    async fn examine(self: &Arc<Self>, caller: &Caller) -> Diagnoses {
        let (Looks { last: mut evidence, first }, survey) = self.look_and_survey(caller).await;
        let mut last = self.last_diagnoses.lock().or_abort();
        let mut diagnose = |naming, previous: Option<&Diagnosis>| {
            evidence.fleet = match &survey {
                Some(Ok(survey)) => Fleet::surveyed(survey, naming),
                Some(Err(why)) => Fleet::unknown(why.to_string()),
                None => Fleet::default(),
            };
            let findings = quorate_doctor::diagnose(&evidence);
            let findings = match &first {
                Some(first) => quorate_doctor::confirm(first, findings),
                None => findings,
            };
            let other_agents = evidence.fleet.examined_count();
            let mut diagnosis =
                Diagnosis { examined: evidence.examined(), other_agents, ..self.diagnosis_of(findings) };
            diagnosis.date_findings(previous);
            Arc::new(diagnosis)
        };
        let named = diagnose(Naming::Named, last.as_ref().map(|it| &*it.named));
        let counted = diagnose(Naming::Counted, last.as_ref().map(|it| &*it.counted));
        last.insert(Diagnoses { named, counted }).clone()
    }

    /// Does both at once. Without a leader there is no survey, and all agents suffer from that one cause.
    async fn look_and_survey(self: &Arc<Self>, caller: &Caller) -> (Looks, Option<Result<Survey, NoSurvey>>) {
        let looking = pin!(self.look(caller));
        let surveying = pin!(self.fetch_survey(caller));
        let (looks, survey) = match select(looking, surveying).await {
            Either::Left((looks, _)) if !looks.last.is_led() => return (looks, None),
            Either::Left((looks, surveying)) => (looks, surveying.await),
            Either::Right((survey, looking)) => (looking.await, survey),
        };
        let survey = match survey {
            _ if !looks.last.is_led() => None,
            // There may have been an election.
            Err(NoSurvey::Refused(_)) => Some(self.fetch_survey(caller).await),
            survey => Some(survey),
        };
        (looks, survey)
    }

    async fn look(self: &Arc<Self>, caller: &Caller) -> Looks {
        let started = Instant::now();
        let evidence = self.gather(caller).await;
        let findings = quorate_doctor::diagnose(&evidence);
        if !quorate_doctor::needs_second_look(&findings) {
            return Looks { last: evidence, first: None };
        }
        sleep_until((started + SECOND_LOOK_AFTER).max(Instant::now() + PAUSE_BETWEEN_LOOKS)).await;
        Looks { last: self.gather(caller).await, first: Some(findings) }
    }

    /// A diagnosis for which nobody was examined.
    fn diagnosis_of(&self, findings: Vec<Finding>) -> Diagnosis {
        Diagnosis {
            agent: self.local.name.clone(),
            datacenter: self.local.datacenter.clone(),
            examined_at_ms: self.local.host.wall.now_ms(),
            examined: Vec::new(),
            other_agents: 0,
            findings,
        }
    }

    /// A server asks the others on its own behalf, since one that lags may not know the token. A client agent has no
    /// permissions of its own.
    pub(super) fn caller_for_servers(&self, caller: &Caller) -> Caller {
        if self.role.is_server() { Caller::itself() } else { caller.clone() }
    }
}
