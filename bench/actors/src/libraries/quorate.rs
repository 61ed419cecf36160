//! Ours.

use quorate_actor::{Actor, Address, Context, Failure, Props, Reply, System};

use super::{Library, note_start};

pub struct Quorate(System, Props<Counter>);

impl Default for Quorate {
    fn default() -> Self {
        Self(System::new(), Props::new(|| Counter(0)))
    }
}

struct Counter(u64);

pub enum Message {
    Add(u64),
    Get(Reply<u64>),
}

impl Actor for Counter {
    type Message = Message;

    async fn started(&mut self, _: &mut Context<Self>) -> Result<(), Failure> {
        note_start();
        Ok(())
    }

    async fn receive(&mut self, _: &mut Context<Self>, message: Message) -> Result<(), Failure> {
        match message {
            Message::Add(amount) => self.0 += amount,
            Message::Get(reply) => reply.send(self.0),
        }
        Ok(())
    }
}

impl Library for Quorate {
    type Counter = Address<Message>;

    async fn spawn(&self) -> Self::Counter {
        self.0.spawn(self.1.clone()).expect("a running system")
    }

    async fn tell(counter: &Self::Counter) {
        counter.tell(Message::Add(1)).await.expect("a running actor");
    }

    async fn ask(counter: &Self::Counter) -> u64 {
        counter.ask(Message::Get).await.expect("an answer")
    }
}
