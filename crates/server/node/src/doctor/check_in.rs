//! An agent's part in a [survey](super::survey). It reports to the leader the way that it sends any request, so that
//! tests this way, too. Only a failure to do so travels by gossip, where every member could ask for it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join;
use quorate_protocol::{CachedService, Caller, CheckIn, Refusal, calls};
use tokio::time::{sleep, timeout};

use super::{Doctor, digests};
use crate::acl::AgentToken;
use crate::membership::admission::Responder;

/// The name of the gossip query. Its payload is the survey's number.
pub(super) const QUERY: &str = "quorate:survey";
/// How long a change may take from an agent to the catalog, or back. An agent repairs its entries after a second.
pub(super) const SETTLING_TIME: Duration = Duration::from_millis(1_500);
/// How long an agent tries. That covers two check-ins, or a short pause of the leader.
pub(super) const CHECK_IN_TIMEOUT: Duration = Duration::from_secs(4);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The longest reason for a failure, in characters. It has to fit into a datagram.
const REASON_CHARS_MAX: usize = 200;

impl Doctor {
    /// Answers the query that announces a survey: with nothing once this agent has checked in, or with why it can't.
    pub(crate) fn responder(self: &Arc<Self>) -> Responder {
        let doctor = Arc::downgrade(self);
        Box::new(move |asked| {
            let survey = (*asked.payload).try_into().ok().filter(|_| asked.name == QUERY).map(u64::from_be_bytes);
            let doctor = doctor.upgrade();
            Box::pin(async move { Some(doctor?.check_in_in_turn(survey?).await.unwrap_or_default().into()) })
        })
    }

    async fn check_in_in_turn(self: &Arc<Self>, survey: u64) -> Option<String> {
        // One at a time, so that no member can make the fleet flood its leader.
        let _turn = self.check_in_turn.lock().await;
        let spread_ms = self.spread().as_millis() as u64;
        sleep(Duration::from_millis(self.local.host.random.below(spread_ms + 1))).await;
        self.check_in(survey).await
    }

    /// Returns why it failed, if it did.
    pub(super) async fn check_in(self: &Arc<Self>, survey: u64) -> Option<String> {
        let mut reason = format!("no answer within {} s", CHECK_IN_TIMEOUT.as_secs());
        let attempts = async {
            loop {
                match self.check_in_once(survey).await {
                    Ok(false) => return,
                    Ok(true) => sleep(SETTLING_TIME).await,
                    Err(refusal) => {
                        reason = refusal.to_string();
                        sleep(RETRY_PAUSE).await;
                    }
                }
            }
        };
        let outcome = timeout(CHECK_IN_TIMEOUT, attempts).await;
        outcome.is_err().then(|| reason.chars().take(REASON_CHARS_MAX).collect())
    }

    /// Returns whether the leader wants another.
    async fn check_in_once(self: &Arc<Self>, survey: u64) -> Result<bool, Refusal> {
        let setup = self.setup()?;
        let caller = if setup.serves_dns { self.acl.tokens().for_use(AgentToken::Dns) } else { Caller::anonymous() };
        let report = self.describe_agent(setup).await;
        let entries = setup.entries.clone();
        let (entries, copies) = join(self.local.host.offload(move || entries()), self.cached_services(&caller)).await;
        let check_in = Box::new(CheckIn {
            survey,
            node: self.local.name.clone(),
            report,
            entries: entries.ok_or_else(Refusal::stopping)?,
            dns: setup.serves_dns.then_some(copies),
        });
        if self.role.leads() {
            return self.receive_check_in(&caller, *check_in).await;
        }
        self.role.router().call(calls::check_in(check_in).by(caller)).await
    }

    /// The copies from which DNS answers now. A server has none.
    async fn cached_services(&self, caller: &Caller) -> Vec<CachedService> {
        let (Some(client), Some(Ok(permissions))) = (self.role.client(), self.acl.permissions_now(caller)) else {
            return Vec::new();
        };
        let permissions = self.acl.permissions_of_views(permissions);
        let known = client.views.known();
        let digest_all = move || {
            let copies = known.services(&permissions).map(|(name, part)| CachedService {
                name: name.to_owned(),
                index: part.index,
                digest: digests::of_instances(&part.state, name),
            });
            copies.collect()
        };
        self.local.host.offload(digest_all).await.unwrap_or_default()
    }
}
