//! ractor. Its mailboxes are unbounded.

use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};

use super::{Library, note_start};

#[derive(Default)]
pub struct Ractor;

struct Counter;

pub enum Message {
    Add(u64),
    Get(RpcReplyPort<u64>),
}

impl Actor for Counter {
    type Msg = Message;
    type State = u64;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Message>, (): ()) -> Result<u64, ActorProcessingErr> {
        Ok(0)
    }

    async fn post_start(&self, _: ActorRef<Message>, _: &mut u64) -> Result<(), ActorProcessingErr> {
        note_start();
        Ok(())
    }

    async fn handle(&self, _: ActorRef<Message>, message: Message, sum: &mut u64) -> Result<(), ActorProcessingErr> {
        match message {
            Message::Add(amount) => *sum += amount,
            Message::Get(reply) => reply.send(*sum)?,
        }
        Ok(())
    }
}

impl Library for Ractor {
    type Counter = ActorRef<Message>;

    async fn spawn(&self) -> Self::Counter {
        Actor::spawn(None, Counter, ()).await.expect("a running actor").0
    }

    async fn tell(counter: &Self::Counter) {
        counter.cast(Message::Add(1)).expect("a running actor");
    }

    async fn ask(counter: &Self::Counter) -> u64 {
        counter.call(Message::Get, None).await.expect("a running actor").expect("an answer")
    }
}
