//! The node to which the clients' sessions belong. No agent looks after it.

use quorate_state::{FORMAT_NEWEST, Node, Operation, Registration, Response};

use super::Router;
use super::router::Write;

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

/// Activates the newest format, whether or not all servers can read it. No client should.
pub async fn activate_format(mut router: Router) {
    let operation = Operation::ActivateFormat(FORMAT_NEWEST);
    while !router.accounts.stopped() && router.write(operation.clone()).await != Write::Answered(Response::Done) {
        router.pause(50).await;
    }
}
