//! kameo.

use kameo::Actor;
use kameo::actor::{ActorRef, Spawn as _};
use kameo::error::Infallible;
use kameo::message::{Context, Message};

use super::{Library, MAILBOX_CAPACITY, note_start};

#[derive(Default)]
pub struct Kameo;

pub struct Counter(u64);

struct Add(u64);

struct Get;

impl Actor for Counter {
    type Args = ();
    type Error = Infallible;

    async fn on_start((): (), _: ActorRef<Self>) -> Result<Self, Infallible> {
        note_start();
        Ok(Self(0))
    }
}

impl Message<Add> for Counter {
    type Reply = ();

    async fn handle(&mut self, Add(amount): Add, _: &mut Context<Self, ()>) {
        self.0 += amount;
    }
}

impl Message<Get> for Counter {
    type Reply = u64;

    async fn handle(&mut self, _: Get, _: &mut Context<Self, u64>) -> u64 {
        self.0
    }
}

impl Library for Kameo {
    type Counter = ActorRef<Counter>;

    async fn spawn(&self) -> Self::Counter {
        Counter::spawn_with_mailbox((), kameo::mailbox::bounded(MAILBOX_CAPACITY))
    }

    async fn tell(counter: &Self::Counter) {
        counter.tell(Add(1)).await.expect("a running actor");
    }

    async fn ask(counter: &Self::Counter) -> u64 {
        counter.ask(Get).await.expect("an answer")
    }
}
