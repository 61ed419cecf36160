//! actix. Its `do_send` ignores the size of the mailbox.

use actix::{Actor, Addr, Context, Handler, Message};

use super::{Library, note_start};

#[derive(Default)]
pub struct Actix;

pub struct Counter(u64);

#[derive(Message)]
#[rtype(result = "()")]
struct Add(u64);

#[derive(Message)]
#[rtype(result = "u64")]
struct Get;

impl Actor for Counter {
    type Context = Context<Self>;

    fn started(&mut self, _: &mut Context<Self>) {
        note_start();
    }
}

impl Handler<Add> for Counter {
    type Result = ();

    fn handle(&mut self, Add(amount): Add, _: &mut Context<Self>) {
        self.0 += amount;
    }
}

impl Handler<Get> for Counter {
    type Result = u64;

    fn handle(&mut self, _: Get, _: &mut Context<Self>) -> u64 {
        self.0
    }
}

impl Library for Actix {
    type Counter = Addr<Counter>;

    fn run<T>(future: impl Future<Output = T>) -> T {
        let system = actix::System::new();
        let output = system.block_on(future);
        std::mem::forget(system);
        output
    }

    async fn spawn(&self) -> Self::Counter {
        Counter(0).start()
    }

    async fn tell(counter: &Self::Counter) {
        counter.do_send(Add(1));
    }

    async fn ask(counter: &Self::Counter) -> u64 {
        counter.send(Get).await.expect("an answer")
    }
}
