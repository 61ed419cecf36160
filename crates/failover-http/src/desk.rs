//! The leader's side: routes a call again, checks the right to its clusters, and answers it.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::StatusCode;
use quorate_failover::{Controller, Desk};
use quorate_topology::{ClusterFilter, ClusterId, Picture, Policy, Refused, Registry};
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use crate::answer::{Answer, Outcome, refused};
use crate::arguments::Arguments;
use crate::changes::{self, Editing};
use crate::reads::Scene;
use crate::routes::{self, Handler};

/// How many reads are rendered at once. A list of a thousand servers takes some 3 MB, and must not delay a failover.
const RENDERINGS_MAX: usize = 2;

/// A request on its way to the leader. It travels as JSON, so that releases can be mixed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Call {
    /// What follows `/api/`, with the query.
    pub(crate) target: String,
    /// Who asks.
    pub(crate) user: String,
    /// The filters for the clusters that it may change. Empty unless it was admitted as a mutation.
    pub(crate) clusters: Vec<String>,
}

impl Call {
    pub(crate) fn encode(&self) -> Bytes {
        Answer::bare(self).body
    }

    /// Refuses a mutation unless the user may change everything that it names.
    pub(crate) fn check_rights(&self, arguments: &Arguments, registry: &Registry) -> Result<(), Refused> {
        if self.clusters.iter().any(|filter| filter == "*") {
            return Ok(());
        }
        let filters: Vec<_> = self.clusters.iter().filter_map(|text| ClusterFilter::parse(text).ok()).collect();
        let named = named_clusters(arguments, registry);
        let lacks = |what: &str| Refused(format!("Unauthorized: {} may not change {what}", self.user));
        for id in if named.is_empty() { vec![None] } else { named } {
            let cluster =
                id.and_then(|id| registry.cluster(id)).ok_or_else(|| lacks("what is outside its clusters"))?;
            if !filters.iter().any(|filter| filter.matches(&cluster.primary.to_string(), &cluster.alias)) {
                return Err(lacks(&format!("the cluster {}", cluster.alias)));
            }
        }
        Ok(())
    }
}

/// The cluster of everything that a path names; `None` for what is in none.
fn named_clusters(arguments: &Arguments, registry: &Registry) -> Vec<Option<ClusterId>> {
    let servers = arguments.server.iter().chain(&arguments.other).map(|key| Some(registry.cluster_of(key)?.id));
    let cluster = arguments.get("cluster").map(|hint| Some(registry.cluster_named(hint)?.id));
    let recovery = arguments.get("recovery").map(|id| Some(registry.recovery(id.parse().ok()?)?.cluster));
    let maintenance =
        arguments.get("maintenance").map(|id| changes::in_maintenance(registry, id.parse().ok()?)?.1.cluster);
    servers.chain(cluster).chain(recovery).chain(maintenance).collect()
}

/// What answers the API's calls on the leader. Every server needs it, even one whose own port is off.
pub fn desk() -> Arc<dyn Desk> {
    Arc::new(ApiDesk { renderings: Arc::new(Semaphore::new(RENDERINGS_MAX)) })
}

struct ApiDesk {
    renderings: Arc<Semaphore>,
}

impl Desk for ApiDesk {
    fn answer(&self, controller: Controller, call: Bytes) -> BoxFuture<'static, Bytes> {
        let renderings = self.renderings.clone();
        Box::pin(async move { answer(controller, &call, &renderings).await.unwrap_or_else(Answer::error).encode() })
    }
}

async fn answer(controller: Controller, call: &[u8], renderings: &Semaphore) -> Outcome {
    let call: Call = serde_json::from_slice(call).map_err(|_| refused("the leader can't read the call"))?;
    let (handler, arguments) = routes::find(&call.target)?.ok_or_else(unknown_route)?;
    if handler.is_mutation()
        && let Err(refusal) = call.check_rights(&arguments, &controller.picture().registry)
    {
        return Ok(Answer::error(refusal).with_status(StatusCode::FORBIDDEN));
    }
    match handler {
        Handler::LeaderCheck => Ok(Answer::bare("OK")),
        Handler::Read(read) => {
            let _turn = renderings.acquire().await;
            let (host, picture, changelog) =
                (controller.node().host().clone(), controller.picture(), controller.changelog());
            let render = move || {
                read(
                    &Scene { picture: &picture, policy: &controller.settings().policy, changelog: &changelog },
                    &arguments,
                )
            };
            host.offload(render).await.unwrap_or_else(|| Err(refused("the leader is stopping")))
        }
        Handler::LocateErrant => changes::locate_errant(&controller, &call.user, &arguments).await,
        Handler::Edit(edit) => changes::edit(&controller, &call.user, edit, &arguments).await,
        Handler::Refactor(plan) => changes::refactor(&controller, &call.user, plan(&arguments)?).await,
        Handler::Operate(operation) => operation.run(&controller, &call, &arguments).await,
        Handler::Govern(_) => changes::note(&controller, &call, &arguments).await.map(|()| Answer::ok("Noted", ())),
        Handler::Check(_) | Handler::Local(_) | Handler::Absent(_) => Err(unknown_route()),
    }
}

fn unknown_route() -> Refused {
    refused("the leader does not have this route; it may run a different release")
}

/// Does for a target (what follows `/api/`) all that needs no controller: reads the picture, edits its registry, or
/// plans a refactoring. Returns the JSON of the answer. For tests and for the fuzzer.
pub fn rehearse(target: &str, picture: &mut Picture, policy: &Policy) -> Bytes {
    let mut attempt = || {
        let (handler, arguments) = routes::find(target)?.ok_or_else(unknown_route)?;
        match handler {
            Handler::Read(read) => read(&Scene { picture, policy, changelog: &[] }, &arguments),
            Handler::Edit(edit) => {
                let mut registry = Registry::clone(&picture.registry);
                let editing = Editing { registry: &mut registry, policy, user: "rehearsal", now_ms: picture.now_ms };
                let answer = editing.apply(edit, &arguments)?;
                picture.registry = Arc::new(registry);
                Ok(answer)
            }
            Handler::Refactor(plan) => Ok(Answer::ok(format!("{:?}", plan(&arguments)?), ())),
            Handler::Absent(reason) => Err(refused(reason)),
            _ => Ok(Answer::ok("This needs a running server", ())),
        }
    };
    attempt().unwrap_or_else(Answer::error).body
}
