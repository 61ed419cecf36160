//! A client that writes all the time without waiting for answers, so that the run notices as soon as writes succeed.

use quorate_state::{KeyOperation, KeyValue, KeyVerb, Operation};
use tokio::task::JoinSet;

use super::Router;

/// Writes until asked to stop.
pub async fn probe(mut router: Router) {
    let mut writes = JoinSet::new();
    while !router.accounts.stopped() {
        let verb = KeyVerb::Set(KeyValue { value: Box::default(), flags: 0 });
        let operation = Operation::Key(KeyOperation { key: "probe".into(), verb });
        let mut own = router.fork();
        writes.spawn(async move { own.write(operation).await });
        router.pause(100).await;
        while writes.try_join_next().is_some() {}
    }
}
