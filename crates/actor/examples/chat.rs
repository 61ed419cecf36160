//! A chat room in one process, and its guests in others.
//!
//! ```text
//! cargo run -p quorate-actor --example chat -- room 127.0.0.1:8090
//! cargo run -p quorate-actor --example chat -- join 127.0.0.1:8090 ada
//! ```
//!
//! A guest hands the room the id of its own actor. The room watches that actor, so it notices a guest who leaves,
//! crashes or loses the network. On another host, a guest adds the address at which it listens.

use std::collections::BTreeMap;
use std::error::Error;

use quorate_actor::remote::{ActorId, Protocol, Remote};
use quorate_actor::{Actor, Address, Context, Envelope, Failure, Pid, Props, Reply, System, Terminated};
use tokio::sync::mpsc;

#[derive(Protocol)]
enum Chat {
    /// Answered with the names of those who are there already.
    Join { name: String, screen: ActorId, reply: Reply<Vec<String>> },
    /// The envelope's sender says who speaks.
    Say(String),
}

#[derive(Protocol)]
enum Show {
    Line(String),
}

struct Room {
    remote: Remote,
    guests: BTreeMap<Pid, (String, Address<Show>)>,
}

impl Room {
    fn announce(&self, line: String) {
        println!("{line}");
        for (_, screen) in self.guests.values() {
            // A guest who can't keep up misses the line, and the room does not wait.
            screen.try_tell(Show::Line(line.clone())).ok();
        }
    }
}

impl Actor for Room {
    type Message = Chat;

    async fn receive(&mut self, cx: &mut Context<Self>, message: Chat) -> Result<(), Failure> {
        match message {
            Chat::Join { name, screen, reply } => {
                reply.send(self.guests.values().map(|(name, _)| name.clone()).collect());
                self.announce(format!("* {name} has joined"));
                let screen = self.remote.resolve(&screen);
                cx.watch(&screen.pid());
                self.guests.insert(screen.pid(), (name, screen));
            }
            Chat::Say(text) => {
                let guest = cx.sender().and_then(|sender| self.guests.get(sender));
                self.announce(format!("{}: {text}", guest.map_or("a stranger", |(name, _)| name)));
            }
        }
        Ok(())
    }

    async fn terminated(&mut self, _: &mut Context<Self>, ended: Terminated) -> Result<(), Failure> {
        if let Some((name, _)) = self.guests.remove(&ended.pid) {
            self.announce(format!("* {name} has left"));
        }
        Ok(())
    }
}

struct Screen;

impl Actor for Screen {
    type Message = Show;

    async fn receive(&mut self, _: &mut Context<Self>, Show::Line(line): Show) -> Result<(), Failure> {
        println!("{line}");
        Ok(())
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["room", address] => room(address).await,
        ["join", node, name] => join(node, name, "127.0.0.1:0").await,
        ["join", node, name, address] => join(node, name, address).await,
        _ => Err("usage: chat room ADDRESS | chat join NODE NAME [ADDRESS]".into()),
    }
}

async fn room(address: &str) -> Result<(), Box<dyn Error>> {
    let system = System::new();
    let remote = Remote::builder(&system).listen(address).protocol::<Chat>().start().await?;
    let node = remote.clone();
    system.spawn_named("room", Props::new(move || Room { remote: node.clone(), guests: BTreeMap::new() }))?;
    println!("* the room is open at {}", remote.node());
    tokio::signal::ctrl_c().await?;
    remote.shutdown().await;
    Ok(())
}

async fn join(node: &str, name: &str, address: &str) -> Result<(), Box<dyn Error>> {
    let system = System::new();
    let remote = Remote::builder(&system).listen(address).protocol::<Show>().start().await?;
    let screen = system.spawn(Props::new(|| Screen))?.pid();
    let room = remote.address(node, "room");
    let others = room.ask(|reply| Chat::Join { name: name.into(), screen: remote.id_of(&screen), reply }).await?;
    println!("* welcome; here already: {others:?}");

    let (keyboard, mut lines) = mpsc::channel(1);
    std::thread::spawn(move || {
        std::io::stdin().lines().map_while(Result::ok).try_for_each(|it| keyboard.blocking_send(it))
    });
    let talk = async {
        while let Some(line) = lines.recv().await {
            room.send(Envelope::new(Chat::Say(line)).with_sender(screen.clone())).await.ok();
        }
    };
    tokio::select! {
        () = talk => {}
        reason = room.pid().terminated() => println!("* the room has closed: {reason}"),
    }
    remote.shutdown().await;
    Ok(())
}
