//! Persistent state in an actor.

use quorate_actor::persistence::Persistent;
use quorate_actor::{Actor, Context, Failure, Props, Reply, System};

use crate::persistence::holders::{Fate, Flaky, Sum};

struct Adder(Persistent<Sum>);

impl Actor for Adder {
    type Message = (f64, Reply<f64>);

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        Ok(self.0.open("adder", cx.epoch()).await?)
    }

    async fn receive(&mut self, _: &mut Context<Self>, (amount, reply): Self::Message) -> Result<(), Failure> {
        reply.send(self.0.persist(amount).await?.total);
        Ok(())
    }
}

#[tokio::test]
async fn an_actor_restarts_with_what_the_journal_really_has() {
    let system = System::new();
    let journal = Flaky::new([Fate::Succeeds, Fate::IsLost, Fate::LosesItsAnswer]);
    let adder = system.spawn(Props::new(move || Adder(Persistent::new(journal.clone())))).unwrap();
    for (amount, answer) in [(1.0, Some(1.0)), (10.0, None), (100.0, None), (1000.0, Some(1101.0))] {
        assert_eq!(adder.ask(|reply| (amount, reply)).await.ok(), answer);
    }
}
