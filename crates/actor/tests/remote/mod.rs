//! Nodes that talk to each other. Most tests run on a virtual clock and a [`network`] in memory, which they can break.

mod addresses;
mod bad_peers;
mod batches;
mod blocks;
mod cycles;
mod floods;
mod flow;
mod limits;
mod messages;
pub(crate) mod network;
pub(crate) mod order;
mod outages;
mod panics;
pub(crate) mod pipes;
mod protocols;
mod renames;
mod resending;
mod sockets;
mod traces;
mod watches;

use std::time::Duration;

use quorate_actor::remote::{ActorId, Builder, PeerEvent, Protocol, Remote};
use quorate_actor::testkit::{self, Probe};
use quorate_actor::{Actor, Address, Context, DeadLetter, Failure, Props, Reply, SendError};

use self::network::World;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Debug, Protocol)]
pub(crate) enum Note {
    Number(u64),
    Text(String),
    Echo(String, Reply<String>),
    /// Answered with a text of this length.
    Long(usize, Reply<String>),
    Meet(ActorId),
    Fail,
}

impl Note {
    fn number(self) -> u64 {
        let Self::Number(number) = self else { panic!("expected a number, got {self:?}") };
        number
    }

    fn reply(self) -> Reply<String> {
        let Self::Echo(_, reply) = self else { panic!("expected a request, got {self:?}") };
        reply
    }
}

struct Echo;

impl Actor for Echo {
    type Message = Note;

    async fn receive(&mut self, _: &mut Context<Self>, note: Note) -> Result<(), Failure> {
        match note {
            Note::Echo(text, reply) => reply.send(text),
            Note::Long(length, reply) => reply.send("x".repeat(length)),
            Note::Fail => return Err(Failure::new("out of paper")),
            _ => {}
        }
        Ok(())
    }
}

/// Starts a node that knows [`Note`] and has an actor named `echo`.
async fn start(builder: Builder) -> Remote {
    let remote = builder.kind("echo", Props::new(|| Echo)).start().await.unwrap();
    remote.system().spawn_named("echo", Props::new(|| Echo)).unwrap();
    remote
}

/// Runs a test with the nodes `a:1` and `b:1`.
fn with_two_nodes(test: impl AsyncFnOnce(World, Remote, Remote)) {
    testkit::run(async |_| {
        let world = World::default();
        let (a, b) = (start(world.node("a:1")).await, start(world.node("b:1")).await);
        test(world, a, b).await;
    });
}

fn echo_on(from: &Remote, node: &str) -> Address<Note> {
    from.address(node, "echo")
}

fn ping(address: &Address<Note>) -> quorate_actor::Ask<String> {
    address.ask(|reply| Note::Echo("ping".into(), reply))
}

fn events(remote: &Remote) -> Probe<PeerEvent> {
    Probe::new(remote.system()).subscribed(|event: &PeerEvent| Some(event.clone()))
}

/// The target and the reason of each dead letter.
fn dead_letters(remote: &Remote) -> Probe<(String, SendError)> {
    Probe::new(remote.system()).subscribed(|letter: &DeadLetter| Some((letter.target.clone(), letter.reason)))
}

fn count_dead_letters(remote: &Remote) -> u64 {
    remote.system().metrics().dead_letters.values().sum()
}
