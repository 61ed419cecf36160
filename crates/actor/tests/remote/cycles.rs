//! Actors that wait for each other's answers: on one node, on several, and in a cluster.

use quorate_actor::AskError;
use quorate_actor::cluster::{Cluster, Kind, providers};

use crate::remote::*;

#[derive(Protocol)]
enum Call {
    /// Ask the first of these actors to ask the rest.
    Through(Vec<String>, Reply<()>),
    /// Pass the reply to a task that answers after 3 seconds, and ask this actor meanwhile.
    Delegate(String, Reply<()>),
    /// Ask the first actor to delegate, and to ask the second.
    Provoke(String, String, Reply<()>),
}

type Lookup = Box<dyn Fn(&str) -> Address<Call> + Send>;

struct Caller(Lookup);

impl Actor for Caller {
    type Message = Call;

    async fn receive(&mut self, cx: &mut Context<Self>, call: Call) -> Result<(), Failure> {
        match call {
            Call::Through(path, reply) => match path.split_first() {
                None => reply.send(()),
                Some((first, _)) if first == "hang" => std::future::pending().await,
                Some((first, rest)) => reply.finish(self.0(first).ask(|it| Call::Through(rest.to_vec(), it)).await),
            },
            Call::Delegate(other, reply) => {
                cx.system().spawn_task(async {
                    tokio::time::sleep(3 * SECOND).await;
                    reply.send(());
                });
                self.0(&other).ask(|it| Call::Through(Vec::new(), it)).await?;
            }
            Call::Provoke(other, me, reply) => reply.finish(self.0(&other).ask(|it| Call::Delegate(me, it)).await),
        }
        Ok(())
    }
}

/// `name` is `node/actor`, or the name of a local actor.
fn find(node: &Remote, name: &str) -> Address<Call> {
    match name.split_once('/') {
        Some((host, name)) => node.address(host, name),
        None => node.system().lookup(name).unwrap().address().unwrap(),
    }
}

/// Both nodes have the callers `x` and `y`. The test runs on `a:1`.
fn with_callers(test: impl AsyncFnOnce(Remote)) {
    with_two_nodes(async |_, a, b| {
        for (node, name) in [(&a, "x"), (&a, "y"), (&b, "x"), (&b, "y")] {
            let own = node.clone();
            let find = move |name: &str| find(&own, name);
            node.register::<Call>().unwrap();
            node.system().spawn_named(name, Props::new(move || Caller(Box::new(find.clone())))).unwrap();
        }
        test(a).await;
    });
}

fn through(first: &Address<Call>, rest: &[&str]) -> quorate_actor::Ask<()> {
    first.ask(|reply| Call::Through(rest.iter().map(ToString::to_string).collect(), reply))
}

#[test]
fn a_cycle_is_named_to_its_members_and_to_those_who_wait_for_them() {
    let cases: [(&[&str], _); 4] = [
        (&["x", "x"], "x -> x"),
        (&["x", "y", "x"], "x -> y -> x"),
        (&["x", "b:1/x", "y", "a:1/x"], "x -> b:1/x -> b:1/y -> x"),
        (&["x", "y", "b:1/y", "a:1/y"], "y -> b:1/y -> y"),
    ];
    for (path, cycle) in cases {
        with_callers(async |a| {
            let error = through(&find(&a, path[0]), &path[1..]).timeout(SECOND).await.unwrap_err();
            assert!(error.is_timeout());
            assert_eq!(error.to_string(), format!("no answer came in time, because of a cycle of asks: {cycle}"));
        });
    }
    with_callers(async |a| {
        // This is the error of the actor's own ask, which it has passed on.
        let error = through(&find(&a, "b:1/x"), &["x"]).timeout(60 * SECOND).await.unwrap_err();
        assert!(error.to_string().ends_with("cycle of asks: x -> x"), "{error}");
    });
}

#[test]
fn a_chain_that_hangs_is_no_cycle() {
    with_callers(async |a| {
        assert_eq!(through(&find(&a, "x"), &["b:1/x", "a:1/y", "hang"]).await, Err(AskError::TimedOut));
        assert_eq!(count_dead_letters(&a), 0);
    });
}

#[test]
fn actors_may_wait_for_each_other_while_somebody_else_has_the_reply() {
    with_callers(async |a| {
        assert_eq!(find(&a, "x").ask(|reply| Call::Provoke("y".into(), "x".into(), reply)).await, Ok(()));
        assert_eq!(through(&find(&a, "y"), &["hang"]).await, Err(AskError::TimedOut));
        assert_eq!(a.system().metrics().failures, 0);
    });
}

#[test]
fn a_cycle_of_virtual_actors_is_named() {
    with_two_nodes(async |_, a, b| {
        let (provider, mut members) = (providers::Test::new(), Vec::new());
        for (node, kind) in [(&a, "order"), (&b, "stock")] {
            let kind = Kind::new(kind, |activation| {
                let cluster = activation.cluster().clone();
                Caller(Box::new(move |kind| cluster.address(kind, "7")))
            });
            members.push(Cluster::builder(node, provider.clone()).kind(kind).start().await.unwrap());
        }
        testkit::advance(5 * SECOND).await;
        let error = through(&members[0].address("order", "7"), &["stock", "order"]).await.unwrap_err().to_string();
        assert!(error.ends_with("$virtual/order/7 -> b:1/$virtual/stock/7 -> $virtual/order/7"), "{error}");
    });
}
