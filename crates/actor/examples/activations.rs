//! Measures virtual actors: what a request costs beside a plain one, and how soon they are back after a member's death.
//!
//! ```text
//! cargo run --release --example activations -- [COUNT] [AGENT]
//! ```
//!
//! It starts three members as child processes, activates COUNT actors (100,000), and kills one member. With the
//! `host:port` of an AGENT it uses the consul provider, and otherwise is the support node itself.

use std::error::Error;
use std::io::Read as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use quorate_actor::cluster::membership::{Provider, View};
use quorate_actor::cluster::providers::{Consul, SupportNode};
use quorate_actor::cluster::{Cluster, Kind};
use quorate_actor::remote::{Protocol, Remote};
use quorate_actor::{Actor, Address, Context, Failure, Props, Reply, System};
use tokio::time::Instant;

const MEMBERS: usize = 3;
/// How many requests are under way while actors are activated.
const IN_FLIGHT: usize = 2_000;

type Outcome = Result<(), Box<dyn Error>>;

struct Echo;

#[derive(Protocol)]
enum Ping {
    Ping(Reply<()>),
}

impl Actor for Echo {
    type Message = Ping;

    async fn receive(&mut self, _: &mut Context<Self>, Ping::Ping(reply): Ping) -> Result<(), Failure> {
        reply.send(());
        Ok(())
    }
}

/// `place` is an agent's address and the cluster's name, or a support node's address.
fn provider(place: &str) -> Result<Box<dyn Provider>, Box<dyn Error>> {
    Ok(match place.split_once('/') {
        Some((agent, cluster)) => Box::new(Consul::new(agent, cluster)?),
        None => Box::new(SupportNode::new([place])),
    })
}

async fn member(place: &str) -> Outcome {
    let system = System::new();
    system.spawn_named("echo", Props::new(|| Echo))?;
    let remote = Remote::builder(&system).listen("127.0.0.1:0").protocol::<Ping>().start().await?;
    let _cluster = Cluster::builder(&remote, provider(place)?).kind(Kind::new("echo", |_| Echo)).start().await?;
    println!("{}", remote.node());
    // It ends with its parent, which holds the other end of its input.
    std::thread::spawn(|| std::process::exit(i32::from(std::io::stdin().read(&mut [0]).is_err())));
    std::future::pending().await
}

/// Asks each actor until it answers.
async fn reach<'a>(actors: impl IntoIterator<Item = &'a Address<Ping>>, in_flight: usize) {
    let ask = async |actor: &Address<Ping>| while actor.ask(Ping::Ping).await.is_err() {};
    stream::iter(actors).for_each_concurrent(in_flight, ask).await;
}

/// Prints the best of five rounds each, taken in turns.
async fn compare(plain: &Address<Ping>, virtual_actor: &Address<Ping>, in_flight: usize, count: u32) {
    let mut best = [Duration::MAX; 2];
    for _ in 0..5 {
        for (best, actor) in best.iter_mut().zip([plain, virtual_actor]) {
            let began = Instant::now();
            reach(std::iter::repeat_n(actor, count as usize), in_flight).await;
            *best = (began.elapsed() / count).min(*best);
        }
    }
    let ratio = best[1].as_secs_f64() / best[0].as_secs_f64();
    println!("{in_flight} in flight: plain request {:?}, to a virtual actor {:?}, ratio {ratio:.2}", best[0], best[1]);
}

async fn until_hosts(cluster: &Cluster, count: usize) -> Outcome {
    let hosts = |view: &View| view.members.iter().filter(|member| !member.kinds.is_empty()).count();
    cluster.membership().standing().wait_for(|standing| hosts(&standing.view) == count).await?;
    Ok(())
}

async fn measure(count: usize, agent: Option<&str>) -> Outcome {
    let remote = Remote::builder(&System::new()).listen("127.0.0.1:0").start().await?;
    let place = agent.map_or(remote.node().to_string(), |agent| format!("{agent}/activations-{}", std::process::id()));
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["member", &place]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut members = (0..MEMBERS).map(|_| command.spawn()).collect::<Result<Vec<_>, _>>()?;
    let cluster = Cluster::builder(&remote, provider(&place)?).start().await?;
    until_hosts(&cluster, MEMBERS).await?;

    let actors: Vec<Address<Ping>> = (0..count).map(|it| cluster.address("echo", &it.to_string())).collect();
    reach(actors.first(), 1).await;
    let home = |number: usize| cluster.home("echo", &number.to_string()).map(|member| member.node).unwrap_or_default();
    let plain = remote.address(home(0), "echo");
    compare(&plain, &actors[0], 1, 2_000).await;
    compare(&plain, &actors[0], 64, 50_000).await;

    let began = Instant::now();
    reach(&actors, IN_FLIGHT).await;
    println!("{count} actors activated in {:.2?}", began.elapsed());

    let mut doomed = String::new();
    std::io::BufRead::read_line(
        &mut std::io::BufReader::new(members[0].stdout.take().ok_or("no output")?),
        &mut doomed,
    )?;
    let orphans: Vec<_> = (0..count).filter(|it| home(*it) == doomed.trim()).map(|it| &actors[it]).collect();
    members[0].kill()?;
    let killed = Instant::now();
    until_hosts(&cluster, MEMBERS - 1).await?;
    println!("death noticed after {:.2?}", killed.elapsed());
    reach(orphans.iter().copied(), IN_FLIGHT).await;
    println!("its {} actors placed again after {:.2?}", orphans.len(), killed.elapsed());
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match &arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["member", place] => member(place).await,
        [] => measure(100_000, None).await,
        [count] => measure(count.parse::<std::num::NonZero<usize>>()?.get(), None).await,
        [count, agent] => measure(count.parse::<std::num::NonZero<usize>>()?.get(), Some(agent)).await,
        _ => Err("usage: activations [COUNT] [AGENT]".into()),
    }
}
