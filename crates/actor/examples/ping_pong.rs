//! Round trips between two processes, and how many of them fit into a second.
//!
//! ```text
//! cargo run --release -p quorate-actor --example ping_pong                     both processes on this host
//! cargo run --release -p quorate-actor --example ping_pong -- pong 10.0.0.1:8090
//! cargo run --release -p quorate-actor --example ping_pong -- ping 10.0.0.1:8090 --listen 10.0.0.2:0
//! ```
//!
//! `--count N` sets the number of round trips, and `--in-flight N` how many are under way at once. One actor serves all
//! of them and counts the answers. With `--by asks`, each is an `ask` of its own task, with a time-out.

use std::error::Error;
use std::io::{BufRead, BufReader};
use std::ops::Range;
use std::process::{Command, Stdio};
use std::time::Duration;

use quorate_actor::remote::{Protocol, Remote};
use quorate_actor::{Actor, Address, AskError, Context, Failure, Mailbox, Props, Reply, System};
use tokio::task::JoinSet;
use tokio::time::Instant;

const USAGE: &str =
    "usage: ping_pong [pong ADDRESS | ping NODE] [--listen ADDRESS] [--count N] [--in-flight N] [--by actor|asks]";

#[derive(Protocol)]
enum Game {
    Ping(u64, Reply<u64>),
}

struct Pong;

impl Actor for Pong {
    type Message = Game;

    async fn receive(&mut self, _: &mut Context<Self>, Game::Ping(number, reply): Game) -> Result<(), Failure> {
        reply.send(number);
        Ok(())
    }
}

/// Sends a new number for each that comes back.
struct Ping {
    pong: Address<Game>,
    unsent: Range<u64>,
    unanswered: Range<u64>,
    umpire: Option<Reply<()>>,
}

enum Turn {
    Begin { in_flight: u64, umpire: Reply<()> },
    Returned(Result<u64, AskError>),
}

impl Actor for Ping {
    type Message = Turn;

    async fn receive(&mut self, cx: &mut Context<Self>, turn: Turn) -> Result<(), Failure> {
        let serves = match turn {
            Turn::Begin { in_flight, umpire } => {
                self.umpire = Some(umpire);
                in_flight
            }
            Turn::Returned(number) => {
                assert_eq!(Some(number?), self.unanswered.next());
                1
            }
        };
        for number in self.unsent.by_ref().take(serves as usize) {
            let me = cx.address();
            let reply = Reply::from_fn(move |number| me.try_tell(Turn::Returned(number)).unwrap_or(()));
            self.pong.tell(Game::Ping(number, reply)).await?;
        }
        if let Some(umpire) = self.umpire.take_if(|_| self.unanswered.is_empty()) {
            umpire.send(());
        }
        Ok(())
    }
}

struct Options {
    listen: String,
    count: u64,
    in_flight: u64,
    is_by_asks: bool,
}

fn options(words: &[&str]) -> Result<Options, Box<dyn Error>> {
    let mut options = Options { listen: "127.0.0.1:0".into(), count: 1_000_000, in_flight: 64, is_by_asks: false };
    for pair in words.chunks(2) {
        match pair {
            ["--listen", address] => options.listen = (*address).into(),
            ["--count", number] => options.count = number.parse()?,
            ["--in-flight", number] => options.in_flight = number.parse::<std::num::NonZero<u64>>()?.get(),
            ["--by", way @ ("actor" | "asks")] => options.is_by_asks = *way == "asks",
            _ => return Err(USAGE.into()),
        }
    }
    Ok(options)
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    match &arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["pong", address] => pong(address).await,
        ["ping", node, rest @ ..] => ping(node, options(rest)?).await,
        rest => both(options(rest)?).await,
    }
}

async fn pong(address: &str) -> Result<(), Box<dyn Error>> {
    let system = System::new();
    system.spawn_named("pong", Props::new(|| Pong))?;
    let remote = Remote::builder(&system).listen(address).protocol::<Game>().start().await?;
    println!("{}", remote.node());
    tokio::signal::ctrl_c().await?;
    remote.shutdown().await;
    Ok(())
}

async fn ping(node: &str, Options { listen, count, in_flight, is_by_asks }: Options) -> Result<(), Box<dyn Error>> {
    let remote = Remote::builder(&System::new()).listen(listen).start().await?;
    let pong = remote.address(node, "pong");
    // The first round trip opens the connection.
    play(pong.clone(), 0..1).await?;

    let start = Instant::now();
    if is_by_asks {
        let share = |player| player * count / in_flight..(player + 1) * count / in_flight;
        let players: JoinSet<_> = (0..in_flight).map(|player| play(pong.clone(), share(player))).collect();
        players.join_all().await.into_iter().collect::<Result<(), _>>()?;
    } else {
        let ping =
            Props::new(move || Ping { pong: pong.clone(), unsent: 0..count, unanswered: 0..count, umpire: None });
        // Answers can't wait for room, and there are never more than are in flight.
        let ping = remote.system().spawn(ping.mailbox(Mailbox::unbounded()))?;
        ping.ask(|umpire| Turn::Begin { in_flight, umpire }).timeout(Duration::MAX).await?;
    }
    let per_second = count as f64 / start.elapsed().as_secs_f64();
    println!("{count} round trips, {in_flight} in flight: {per_second:.0} round trips/s");
    remote.shutdown().await;
    Ok(())
}

async fn play(pong: Address<Game>, numbers: Range<u64>) -> Result<(), AskError> {
    for number in numbers {
        assert_eq!(pong.ask(|reply| Game::Ping(number, reply)).await?, number);
    }
    Ok(())
}

/// Starts this program again as the pong, which prints its address.
async fn both(options: Options) -> Result<(), Box<dyn Error>> {
    let mut child =
        Command::new(std::env::current_exe()?).args(["pong", "127.0.0.1:0"]).stdout(Stdio::piped()).spawn()?;
    let node = child.stdout.take().and_then(|output| BufReader::new(output).lines().next()?.ok());
    let outcome = match node {
        Some(node) => ping(&node, options).await,
        None => Err("the pong did not start".into()),
    };
    child.kill()?;
    child.wait()?;
    outcome
}
