//! Asks one node for its part of the evidence.

use std::sync::Arc;

use futures_util::future::{OptionFuture, join, try_join};
use quorate_doctor::{ClockOffset, Examined, Gap};
use quorate_protocol::{Caller, Consistency, ServerHealth, Status, StatusFreshness, calls};
use tokio::time::{Instant, timeout};

use super::Doctor;
use super::direct::{ANSWER_TIMEOUT, Unanswered};
use super::probes::PROBE_TIME;
use crate::routing::members::{Member, Server};

/// What a node has answered.
pub(super) struct Visit {
    pub(super) view: View,
    pub(super) examined: Result<Examined, Gap>,
}

/// What a server knows about the others.
#[derive(Default)]
pub(super) struct View {
    pub(super) status: Option<Status>,
    /// Empty unless it leads.
    pub(super) health: Vec<ServerHealth>,
}

impl Visit {
    pub(super) fn failed(gap: Gap) -> Self {
        Self { view: View::default(), examined: Err(gap) }
    }
}

impl Doctor {
    pub(super) async fn visit_itself(self: &Arc<Self>) -> Visit {
        let examined = match try_join(self.describe(), self.probe(None)).await {
            Ok((report, paths)) => Ok(Examined { report, clock: ClockOffset::default(), paths }),
            Err(refusal) => Err(Gap::Failed(refusal.to_string())),
        };
        let status = self.role.server().map(|server| server.status());
        let health = if self.role.leads() { self.leader.servers_health().clone() } else { Vec::new() };
        Visit { view: View { status, health }, examined }
    }

    pub(super) async fn visit(&self, server: &Server, caller: &Caller) -> Visit {
        let status = calls::status(StatusFreshness::Local).by(caller.clone());
        let status = match self.ask_until_answered(server, status).await {
            Ok(status) => status,
            Err(Unanswered::Refused(refusal)) => return Visit::failed(Gap::Failed(refusal.to_string())),
            Err(silence) => return Visit::failed(Gap::NoAnswer(silence.to_string())),
        };
        // Gossip may not have heard yet that it runs a different release.
        let server = &Server { format_newest: status.format_newest, ..server.clone() };
        let health = status.leads().then(|| self.ask(server, calls::servers().by(caller.clone()), ANSWER_TIMEOUT));
        let (examined, health) = join(self.examine_server(server, caller), OptionFuture::from(health)).await;
        let health = health.and_then(Result::ok).unwrap_or_default();
        Visit { view: View { status: Some(status), health }, examined }
    }

    async fn examine_server(&self, server: &Server, caller: &Caller) -> Result<Examined, Gap> {
        let describe = async {
            let sent_ms = self.local.host.wall.now_ms();
            let sent = Instant::now();
            let report = self.ask(server, calls::describe_node().by(caller.clone()), ANSWER_TIMEOUT).await?;
            let clock = ClockOffset::measured(report.clock_ms, sent_ms, sent.elapsed().as_millis() as u64);
            Ok((report, clock))
        };
        let agent = (!self.role.is_server()).then(|| self.local.name.clone());
        let probe = self.ask(server, calls::probe_paths(agent).by(caller.clone()), PROBE_TIME + ANSWER_TIMEOUT);
        match try_join(describe, probe).await {
            Ok(((report, clock), paths)) => Ok(Examined { report, clock, paths }),
            Err(error) => Err(Gap::Failed(error.to_string())),
        }
    }

    /// The view of Consul's servers, if this agent uses them.
    pub(super) async fn upstream_view(&self, caller: &Caller) -> Option<View> {
        let router = self.role.router();
        router.upstream()?;
        let status = router.call(calls::status(StatusFreshness::After(Consistency::STALE)).by(caller.clone()));
        let health = router.call(calls::servers().by(caller.clone()));
        let (status, health) = join(timeout(ANSWER_TIMEOUT, status), timeout(ANSWER_TIMEOUT, health)).await;
        let mut status = status.ok().and_then(Result::ok);
        // Without a leader, they may list only their addresses.
        let members: Vec<_> = self.other_servers().iter().filter_map(Member::consul_server).collect();
        for listed in status.iter_mut().flat_map(|status| &mut status.servers) {
            let member = members.iter().find(|member| member.address.to_string() == listed.address);
            listed.id = member.map_or(listed.id, |member| member.id);
        }
        Some(View { status, health: health.ok().and_then(Result::ok).unwrap_or_default() })
    }
}
