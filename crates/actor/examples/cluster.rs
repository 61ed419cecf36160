//! A first cluster. Each member greets the virtual actor `lobby` once a second, and prints where it lives.
//!
//! ```text
//! cargo run --example cluster -- support [--support HOST:PORT]
//! cargo run --example cluster -- member  [--support HOST:PORT | --consul HOST:PORT] [--listen HOST:PORT]
//! ```

use std::error::Error;
use std::time::Duration;

use quorate_actor::cluster::membership::{Provider, TopologyChanged};
use quorate_actor::cluster::providers::{Consul, SupportNode};
use quorate_actor::cluster::{Activation, Cluster, Kind};
use quorate_actor::remote::{Protocol, Remote};
use quorate_actor::{Actor, Context, Failure, Reply, System};

const USAGE: &str = "usage: cluster [support | member] [--support HOST:PORT | --consul HOST:PORT] [--listen HOST:PORT]";

struct Room {
    node: String,
    visits: u64,
}

#[derive(Protocol)]
enum Visit {
    Greet(Reply<String>),
}

impl Room {
    fn new(activation: &Activation) -> Self {
        println!("{} is activated here", activation.identity());
        Self { node: activation.cluster().remote().node().to_string(), visits: 0 }
    }
}

impl Actor for Room {
    type Message = Visit;

    async fn receive(&mut self, _: &mut Context<Self>, Visit::Greet(reply): Visit) -> Result<(), Failure> {
        self.visits += 1;
        reply.send(format!("visit {} at {}", self.visits, self.node));
        Ok(())
    }
}

async fn support(address: &str) -> Result<(), Box<dyn Error>> {
    let remote = Remote::builder(&System::new()).listen(address).start().await?;
    let _support = SupportNode::new([address]).serve(&remote)?;
    println!("support node at {address}");
    Ok(tokio::signal::ctrl_c().await?)
}

async fn member(listen: &str, provider: impl Provider) -> Result<(), Box<dyn Error>> {
    let system = System::new();
    let _topology = system.events().subscribe(|change: &TopologyChanged| {
        println!("members: {}", change.view.members.len());
    });
    let remote = Remote::builder(&system).listen(listen).start().await?;
    println!("joining as {}", remote.node());
    let cluster = Cluster::builder(&remote, provider).kind(Kind::new("room", Room::new)).start().await?;

    let lobby = cluster.address("room", "lobby");
    let visiting = async {
        loop {
            match lobby.ask(Visit::Greet).await {
                Ok(answer) => println!("lobby: {answer}"),
                Err(error) => println!("lobby did not answer: {error}"),
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    tokio::select! {
        () = visiting => {}
        interrupted = tokio::signal::ctrl_c() => interrupted?,
    }
    cluster.leave().await?;
    println!("left the cluster");
    Ok(())
}

async fn run() -> Result<(), Box<dyn Error>> {
    let (mut is_support, mut consul) = (false, None);
    let (mut support_node, mut listen) = ("127.0.0.1:7400".to_owned(), "127.0.0.1:0".to_owned());
    let mut arguments = std::env::args().skip(1);
    while let Some(argument) = arguments.next() {
        match &*argument {
            "support" | "member" => is_support = argument == "support",
            "--support" => support_node = arguments.next().ok_or(USAGE)?,
            "--consul" => consul = Some(arguments.next().ok_or(USAGE)?),
            "--listen" => listen = arguments.next().ok_or(USAGE)?,
            _ => return Err(USAGE.into()),
        }
    }
    match consul {
        Some(_) if is_support => Err("a cluster with --consul needs no support node".into()),
        Some(agent) => member(&listen, Consul::new(&agent, "first-cluster")?).await,
        None if is_support => support(&support_node).await,
        None => member(&listen, SupportNode::new([support_node])).await,
    }
}

#[tokio::main]
async fn main() {
    tracing_subscriber::fmt().with_max_level(tracing::Level::WARN).with_writer(std::io::stderr).init();
    if let Err(error) = run().await {
        eprintln!("{error}");
        std::process::exit(1);
    }
}
