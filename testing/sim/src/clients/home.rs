//! The node to which the clients' sessions belong. No agent looks after it.

use quorate_protocol::{Body, Caller, Proposal, Reply};
use quorate_state::{FORMAT_NEWEST, Node, Operation, Registration, Response};
use tokio::time::timeout;

use super::Router;
use super::router::{TIMEOUT, Write, serve_by};

/// Its name.
pub(super) const HOME: &str = "home";

/// Registers it, trying until that has worked or the run ends.
pub async fn register_home(mut router: Router) {
    let node = Node { name: HOME.into(), address: "10.1.1.1".into(), ..Node::default() };
    let operation = Operation::Register(Box::new(Registration { node, ..Registration::default() }));
    while !router.accounts.stopped() && router.write(operation.clone()).await != Write::Answered(Response::Done) {
        router.pause(50).await;
    }
}

/// Tries to finalize the upgrade until that has worked, which it must not while a server has the older release.
pub async fn finalize_upgrade(mut router: Router) {
    let body = Body::Propose(Proposal { operation: Operation::ActivateFormat(FORMAT_NEWEST), term: None });
    loop {
        if let Some(node) = router.pick()
            && let Ok(reply) = timeout(TIMEOUT, serve_by(&node, Caller::itself(), body.clone())).await
            && matches!(reply, Some(Ok(Reply::Written(Response::Done))))
        {
            return;
        }
        router.pause(2_000).await;
    }
}
