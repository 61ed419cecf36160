//! Proto.Actor's wire between nodes of ours, in both dialects, on a virtual clock and a network in memory.
//! `testing/acceptance/protoactor` has the real protoactor-go at the other end.

mod failures;
mod flow;
mod messages;
mod raw;

use std::time::Duration;

use quorate_actor::remote::protoactor::{self, Dialect, ProtoActor};
use quorate_actor::remote::{Builder, PeerEvent, Protocol, Remote};
use quorate_actor::testkit::{self, Probe};
use quorate_actor::{Actor, Address, Ask, AskError, Context, DeadLetter, Failure, Props, Reason, Reply, SendError};

use crate::remote::network::World;

const SECOND: Duration = Duration::from_secs(1);
const A: &str = "protoactor://a:1";
const B: &str = "protoactor://b:1";

#[derive(Debug, Protocol)]
#[protocol(protobuf)]
enum Note {
    Number(u64),
    Bytes(Vec<u8>),
    Echo(String, Reply<String>),
}

struct Echo;

impl Actor for Echo {
    type Message = Note;

    async fn receive(&mut self, _: &mut Context<Self>, note: Note) -> Result<(), Failure> {
        if let Note::Echo(text, reply) = note {
            reply.send(text);
        }
        Ok(())
    }
}

struct Node {
    remote: Remote,
    wire: ProtoActor,
}

impl Node {
    /// A node that shares [`Note`], and has an actor and a kind named `echo`. Without a dialect, it learns one.
    async fn start(builder: Builder, dialect: Option<Dialect>) -> Self {
        let remote = builder.kind("echo", Props::new(|| Echo)).start().await.unwrap();
        remote.system().spawn_named("echo", Props::new(|| Echo)).unwrap();
        let wire = dialect.into_iter().fold(ProtoActor::builder(&remote), protoactor::Builder::dialect);
        Self { wire: wire.shared::<Note>().start().unwrap(), remote }
    }

    fn at(&self, node: &str, name: &str) -> Address<Note> {
        self.remote.address(node, name)
    }

    fn probe(&self, name: &str) -> Probe<Note> {
        Probe::named(self.remote.system(), name)
    }

    fn events(&self) -> Probe<PeerEvent> {
        Probe::new(self.remote.system()).subscribed(|event: &PeerEvent| Some(event.clone()))
    }

    fn dead_letters(&self) -> Probe<(String, SendError)> {
        Probe::new(self.remote.system()).subscribed(|letter: &DeadLetter| Some((letter.target.clone(), letter.reason)))
    }

    fn count_dead_letters(&self) -> u64 {
        self.remote.system().metrics().dead_letters.values().sum()
    }
}

/// Runs a test once for each dialect. `b:1` is set to it, and `a:1` has to learn it.
fn in_both_dialects(test: impl AsyncFn(World, Node, Node, Dialect)) {
    for dialect in [Dialect::Old, Dialect::New] {
        testkit::run(async |_| {
            let world = World::default();
            let a = Node::start(world.node("a:1"), None).await;
            let b = Node::start(world.node("b:1"), Some(dialect)).await;
            test(world, a, b, dialect).await;
        });
    }
}

fn ping(address: &Address<Note>) -> Ask<String> {
    address.ask(|reply| Note::Echo("ping".into(), reply))
}

fn undelivered<T>(reason: SendError) -> Result<T, AskError> {
    Err(AskError::Undelivered(reason))
}
