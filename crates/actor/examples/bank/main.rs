//! A bank that keeps its sums although any of its members is killed at any time. `account.rs` says how.
//!
//! Start a Quorate agent (`quorate agent -dev`), and then this in a few terminals:
//!
//! ```text
//! cargo run -p quorate-actor --example bank -- 127.0.0.1:8500
//! ```
//!
//! Each member reads commands from its standard input, and answers each in a line that starts with the command:
//!
//! ```text
//! pay TELLER NUMBER PAYER PAYEE AMOUNT     pay me 1 ada bob 30
//! show ACCOUNT                             show bob
//! ```
//!
//! Every account starts with 1,000. If an answer is `unknown`, give the same command again, at any member. At the end
//! of its input a member hands its accounts over and leaves.

mod account;

use std::error::Error;
use std::io::stdin;
use std::sync::Arc;
use std::time::Duration;

use quorate_actor::admin::Admin;
use quorate_actor::cluster::Cluster;
use quorate_actor::cluster::grain::CallError;
use quorate_actor::cluster::providers::Consul;
use quorate_actor::cluster::reminders::Reminders;
use quorate_actor::persistence::KvJournal;
use quorate_actor::remote::Remote;
use quorate_actor::{Client, System};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use self::account::{AccountClient, Order, Statement};

/// How many commands may be under way.
const COMMANDS_MAX: usize = 256;

/// How long a command waits for its account. A take-over after a crash can last longer; the answer is then `unknown`.
const PATIENCE: Duration = Duration::from_secs(2);

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let agent = std::env::args().nth(1).ok_or("usage: bank AGENT, such as 127.0.0.1:8500")?;
    let client = Client::new(agent.parse()?);
    let journal = Arc::new(KvJournal::new(client.clone(), "bank/journal"));

    let system = System::new();
    let remote = Remote::builder(&system).listen("127.0.0.1:0").start().await?;
    let cluster = Cluster::builder(&remote, Consul::with_client(client, "bank"))
        .kind(account::kind(journal.clone()))
        .reminders(Reminders::new(journal))
        .start()
        .await?;
    let admin = Admin::listen(&cluster, "127.0.0.1:0".parse()?).await?;
    println!("open: see http://{}/", admin.address());

    serve(&cluster).await;
    cluster.leave().await?;
    system.shutdown().await;
    remote.shutdown().await;
    Ok(())
}

/// Runs the commands of the standard input, many at a time.
async fn serve(cluster: &Cluster) {
    let (sender, mut commands) = mpsc::channel(1);
    std::thread::spawn(move || stdin().lines().map_while(Result::ok).all(|line| sender.blocking_send(line).is_ok()));
    let mut running = JoinSet::new();
    while let Some(command) = commands.recv().await {
        if running.len() >= COMMANDS_MAX {
            running.join_next().await;
        }
        let cluster = cluster.clone();
        running.spawn(async move {
            let answer = run(&cluster, &command).await.unwrap_or_else(|error| format!("invalid: {error}"));
            println!("{command}: {answer}");
        });
    }
    running.join_all().await;
}

async fn run(cluster: &Cluster, command: &str) -> Result<String, Box<dyn Error + Send + Sync>> {
    Ok(match command.split_whitespace().collect::<Vec<_>>()[..] {
        ["pay", teller, number, payer, payee, amount] => {
            let (number, amount) = (number.parse()?, amount.parse()?);
            let order = Order { teller: teller.into(), number, payee: payee.into(), amount };
            match AccountClient::new(cluster, payer).pay(order).timeout(PATIENCE).await {
                Ok(()) => "done".to_owned(),
                Err(CallError::Refused(refusal)) => format!("refused: {refusal}"),
                Err(CallError::NoAnswer(error)) => format!("unknown: {error}"),
            }
        }
        ["show", account] => match AccountClient::new(cluster, account).statement().timeout(PATIENCE).await {
            Ok(Statement { balance, debits, credits, under_way }) => {
                format!("balance {balance}, debits {debits}, credits {credits}, under way {under_way}")
            }
            Err(error) => format!("unknown: {error}"),
        },
        _ => return Err("expected `pay TELLER NUMBER PAYER PAYEE AMOUNT` or `show ACCOUNT`".into()),
    })
}
