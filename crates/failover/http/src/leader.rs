//! The leader's side: routes a call again, checks the right to its clusters, and answers it.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::StatusCode;
use quorate_base::panics::contain;
use quorate_failover::{CallHandler, Controller};
use quorate_topology::{Picture, Policy, Refused, Registry};

use crate::answer::{Answer, Outcome, refused};
use crate::call::Call;
use crate::changes::{self, Editing};
use crate::places::Places;
use crate::reads::Scene;
use crate::routes::{self, Handler};
use crate::v1;

/// What answers the API's calls on the leader. Every server needs it, even one whose own port is off.
pub fn call_handler() -> Arc<dyn CallHandler> {
    Arc::new(ApiHandler(Arc::new(Places::new())))
}

struct ApiHandler(Arc<Places>);

impl CallHandler for ApiHandler {
    fn answer(&self, controller: Controller, call: Bytes) -> BoxFuture<'static, Bytes> {
        let places = self.0.clone();
        let answer = Box::pin(async move {
            match call.strip_prefix(v1::MARK) {
                Some(call) => v1::answer(&controller, call, &places).await,
                None => answer(controller, &call, &places).await.unwrap_or_else(Answer::error),
            }
        });
        Box::pin(async move { contain(answer).await.unwrap_or_else(Answer::error).encode() })
    }
}

async fn answer(controller: Controller, call: &[u8], places: &Places) -> Outcome {
    let call: Call = quorate_json::from_slice(call).map_err(|_| refused("the leader can't read the call"))?;
    let (handler, arguments) = routes::find(&call.target)?.ok_or_else(unknown_route)?;
    if handler.is_mutation()
        && let Err(refusal) = call.check_permissions(&arguments, &controller.picture().registry)
    {
        return Ok(Answer::error(refusal).with_status(StatusCode::FORBIDDEN));
    }
    match handler {
        Handler::LeaderCheck => Ok(Answer::bare("OK")),
        Handler::Read(read) => {
            let _place = places.for_read().await?;
            let host = controller.node().host().clone();
            let picture = controller.picture();
            let changelog = controller.changelog();
            let render = move || {
                read(&Scene { picture: &picture, policy: controller.policy(), changelog: &changelog }, &arguments)
            };
            host.offload(render).await.unwrap_or_else(|| Err(refused("the leader is stopping")))
        }
        Handler::LocateErrant => {
            let _place = places.for_search()?;
            changes::locate_errant(&controller, &call.user, &arguments).await
        }
        Handler::Review => {
            let _place = places.for_search()?;
            crate::check::run(&controller, &arguments).await
        }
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
