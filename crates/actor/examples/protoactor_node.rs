//! A node that talks to Proto.Actor, and obeys commands on its standard input. `testing/acceptance/protoactor` runs it beside a
//! Go program that obeys the same ones.
//!
//! ```text
//! cargo run --example protoactor_node -- node PORT [CA CERTIFICATE KEY]
//! cargo run --example protoactor_node -- member PORT CONSUL CLUSTER
//!
//! spawn 127.0.0.1:8090 echo first
//! ask 127.0.0.1:8090 echo hello
//! ```

use std::error::Error;
use std::fs::read;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use quorate_actor::cluster::providers::Consul;
use quorate_actor::cluster::{Cluster, Kind};
use quorate_actor::remote::protoactor::{self, Pattern, ProtoActor};
use quorate_actor::remote::{Block, Protocol, Remote, RemoteSpawnError, Tls};
use quorate_actor::{Actor, Address, AskError, Context, Envelope, Failure, Props, Reason, Reply, System};
use quorate_actor::{Terminated, Watch};
use tokio::sync::mpsc;

const USAGE: &str = "usage: protoactor_node node PORT [CA CERTIFICATE KEY] | member PORT CONSUL CLUSTER";

/// Only a failure takes this long.
const TIMEOUT: Duration = Duration::from_secs(15);

type Outcome<T> = Result<T, Box<dyn Error>>;

/// prost writes these Rust types as protobuf's well-known wrappers, such as `google.protobuf.UInt64Value`.
#[derive(Protocol)]
#[protocol(protobuf)]
enum Echo {
    Ping(u64, Reply<u64>),
    /// Answered with the text, the header `trace`, and the number of notes so far.
    Say(String, Reply<String>),
    Note(Vec<u8>),
}

/// A type that the Go program lacks.
#[derive(Protocol)]
#[protocol(protobuf)]
enum Unknown {
    #[protocol(name = "example.Unknown")]
    Ask((), Reply<()>),
}

#[derive(Default)]
struct Echoer {
    notes: u64,
}

impl Actor for Echoer {
    type Message = Echo;

    async fn receive(&mut self, cx: &mut Context<Self>, message: Echo) -> Result<(), Failure> {
        match message {
            Echo::Ping(number, reply) => reply.send(number),
            Echo::Note(_) => self.notes += 1,
            Echo::Say(text, reply) => {
                let trace = cx.headers().get("trace").map_or("", String::as_str);
                reply.send(format!("{text} trace={trace} notes={}", self.notes));
            }
        }
        Ok(())
    }
}

struct Node {
    remote: Remote,
    wire: ProtoActor,
    cluster: Option<Cluster>,
    watches: Vec<(String, Watch)>,
    ends: (mpsc::UnboundedSender<Terminated>, mpsc::UnboundedReceiver<Terminated>),
}

impl Node {
    async fn start(port: &str, tls: Option<Tls>) -> Outcome<Self> {
        let system = System::new();
        system.spawn_named("echo", Props::new(Echoer::default))?;
        let builder = Remote::builder(&system).listen(format!("127.0.0.1:{port}"));
        let builder = tls.into_iter().fold(builder, |builder, tls| builder.tls(tls));
        let remote = builder.kind("echo", Props::new(Echoer::default)).start().await?;
        let wire = ProtoActor::builder(&remote).shared::<Echo>().start()?;
        Ok(Self { remote, wire, cluster: None, watches: Vec::new(), ends: mpsc::unbounded_channel() })
    }

    async fn join(self, agent: &str, cluster: &str) -> Outcome<Self> {
        let builder = Cluster::builder(&self.remote, Consul::new(agent, cluster)?);
        Ok(Self { cluster: Some(builder.kind(Kind::new("echo", |_| Echoer::default())).start().await?), ..self })
    }

    async fn run(&mut self, words: &[&str]) -> Outcome<String> {
        match *words {
            ["id"] => return Ok(self.wire.member_id()),
            ["members"] => return self.members(),
            ["terminated"] => return self.next_end().await,
            ["spawn", address, kind, name] => return self.spawn(address, kind, name).await,
            ["dialect", address] => return Ok(format!("{:?}", self.wire.dialect_of(address).ok_or("unknown")?)),
            ["list", address] => return Ok(format!("{:?}", self.wire.processes(address, Pattern::Part("")).await?)),
            ["block", address] => self.remote.block(Block::new(protoactor::node(address), "by command", TIMEOUT)),
            ["unblock", address] => drop(self.remote.unblock(&protoactor::node(address))),
            ["leave"] => self.leave().await?,
            [command, address, name, ref rest @ ..] => return self.run_at(address, name, command, rest).await,
            _ => return Err("unknown command".into()),
        }
        Ok("ok".into())
    }

    /// Runs the commands that start with an actor's address and name.
    async fn run_at(&mut self, address: &str, name: &str, command: &str, rest: &[&str]) -> Outcome<String> {
        let node = protoactor::node(address);
        let echo = self.remote.address::<Echo>(&node, name);
        match (command, rest) {
            ("ask", [text, trace @ ..]) => {
                let headers = trace.iter().map(|trace| ("trace".to_owned(), trace.to_string())).collect();
                let request = |reply| Envelope::new(Echo::Say(text.to_string(), reply)).with_headers(headers);
                return Ok(echo.ask_with(request).timeout(TIMEOUT).await?);
            }
            ("touch", []) => {
                let touched = self.wire.touch(address, name).await?;
                return Ok(format!("{} {}", without_scheme(&touched.node), touched.name));
            }
            ("ask-unknown", []) => self.remote.address(&node, name).ask(|reply| Unknown::Ask((), reply)).await?,
            ("note", [count, bytes]) => {
                for _ in 0..count.parse()? {
                    echo.tell(Echo::Note(vec![0; bytes.parse()?])).await?;
                }
            }
            ("ping-pong", [count, in_flight]) => ping_pong(echo, count.parse()?, in_flight.parse()?).await?,
            ("stop", []) => echo.pid().stop(),
            ("poison", []) => echo.pid().poison(),
            ("watch", []) => {
                let ends = self.ends.0.clone();
                self.watches.push((name.into(), echo.pid().watch(move |end| drop(ends.send(end)))));
            }
            ("unwatch", []) => self.watches.retain(|(watched, _)| watched != name),
            _ => return Err("unknown command".into()),
        }
        Ok("ok".into())
    }

    /// The name `-` lets the other node choose one.
    async fn spawn(&self, address: &str, kind: &str, name: &str) -> Outcome<String> {
        let spawned = match name {
            "-" => self.remote.spawn::<Echo>(protoactor::node(address), kind).await,
            name => self.remote.spawn_named(protoactor::node(address), kind, name).await,
        };
        match spawned {
            Ok(echo) => Ok(format!("spawned {}", echo.pid().name())),
            Err(RemoteSpawnError::NameTaken(actor)) => Ok(format!("taken {}", actor.name)),
            Err(RemoteSpawnError::Refused(_)) => Ok("refused".into()),
            Err(error) => Err(error.into()),
        }
    }

    /// The next end of a watched actor, with Proto.Actor's word for the reason.
    async fn next_end(&mut self) -> Outcome<String> {
        let Terminated { pid, reason } = tokio::time::timeout(TIMEOUT, self.ends.1.recv()).await?.ok_or("closed")?;
        let reason = match reason {
            Reason::Unreachable => "addressterminated",
            Reason::NotFound => "notfound",
            _ => "stopped",
        };
        Ok(format!("{} {reason}", pid.name()))
    }

    /// `address=kind,kind` for each member.
    fn members(&self) -> Outcome<String> {
        let view = self.cluster.as_ref().ok_or("this node is no member")?.membership().view();
        let members = view.members.iter().map(|it| format!("{}={}", without_scheme(&it.node), it.kinds.join(",")));
        Ok(members.collect::<Vec<_>>().join(" "))
    }

    async fn leave(&self) -> Outcome<()> {
        if let Some(cluster) = &self.cluster {
            cluster.leave().await?;
        }
        self.remote.shutdown().await;
        Ok(())
    }
}

fn without_scheme(node: &str) -> &str {
    node.trim_start_matches("protoactor://")
}

/// Asks for the numbers below `count`, with `in_flight` of them unanswered at a time. Each must come back.
async fn ping_pong(echo: Address<Echo>, count: u64, in_flight: usize) -> Outcome<()> {
    let pings = stream::iter(0..count).map(|number| echo.ask(|reply| Echo::Ping(number, reply)).timeout(TIMEOUT));
    let mut pongs = pings.buffered(in_flight).zip(stream::iter(0..));
    while let Some((pong, number)) = pongs.next().await {
        if pong? != number {
            return Err(format!("{number} has come back changed").into());
        }
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome<()> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let mut node = match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["node", port] => Node::start(port, None).await?,
        ["node", port, ca, certificate, key] => {
            Node::start(port, Some(Tls::from_pem(&read(ca)?, &read(certificate)?, &read(key)?)?)).await?
        }
        ["member", port, agent, cluster] => Node::start(port, None).await?.join(agent, cluster).await?,
        _ => return Err(USAGE.into()),
    };
    println!("ready {}", node.remote.node());
    let (typed, mut lines) = mpsc::channel(1);
    std::thread::spawn(move || std::io::stdin().lines().try_for_each(|line| typed.blocking_send(line)));
    while let Some(line) = lines.recv().await {
        match node.run(&line?.split_whitespace().collect::<Vec<_>>()).await {
            Ok(answer) => println!("{answer}"),
            Err(error) if matches!(error.downcast_ref(), Some(AskError::Undelivered(_))) => println!("undelivered"),
            Err(error) => println!("error: {error}"),
        }
    }
    Ok(())
}
