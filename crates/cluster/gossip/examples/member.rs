//! A member of a pool, to try it by hand or from a script. It joins other members like it, and agents of serf.
//!
//! ```text
//! cargo run -p quorate-gossip --example member -- a 127.0.0.1:7946 --tag role=web
//! cargo run -p quorate-gossip --example member -- b 127.0.0.1:7947 --join 127.0.0.1:7946
//! ```
//!
//! Then type `help`. Each command ends with `ok` or with a line that begins with `failed:`. Events, and changes of members,
//! are printed as they come. To questions of others it answers with its name.

use std::io::BufRead as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clap::Parser;
use futures_util::future::{BoxFuture, ready};
use quorate_base::Host;
use quorate_gossip::keyring::Key;
use quorate_gossip::pool::{Ask, Asked};
use quorate_gossip::wire::serf::Question::{InstallKey, ListKeys, RemoveKey, UseKey};
use quorate_gossip::wire::serf::{Event, Tags};
use quorate_gossip::{Gossip, KeyReport, Owner, Response, Settings};
use tokio::sync::mpsc;

/// A member of a gossip pool that takes commands from its standard input.
#[derive(Parser)]
struct Flags {
    /// Its name
    name: String,
    /// Where it listens
    bind: SocketAddr,
    /// Another member
    #[arg(long)]
    join: Option<SocketAddr>,
    /// What it says about itself; may be repeated
    #[arg(long = "tag", value_name = "NAME=VALUE", value_parser = tag)]
    tags: Vec<(String, String)>,
    /// The key that encrypts gossip: 16, 24 or 32 bytes in base64
    #[arg(long, value_parser = Key::from_base64)]
    key: Option<Key>,
    /// Where to keep the keys and the addresses of other members
    #[arg(long)]
    directory: Option<PathBuf>,
}

const HELP: &str = "\
members                     who is there
join ADDRESS                join the pool of another member
tags [NAME=VALUE]...        change what this member says about itself
event NAME [TEXT]           tell everyone that something happened
ask NAME [TEXT]             ask everyone
keys                        which keys the members have
install-key KEY             give everyone a new key; then use-key, and remove-key for the old one
time NAME NAME              the estimated round-trip time between two members
force-leave NAME [prune]    a failed member won't come back
leave                       leave the pool
quit                        end without a word
";

struct Rules {
    name: String,
}

impl Owner for Rules {
    fn answer(&self, _asked: &Asked) -> BoxFuture<'static, Option<Bytes>> {
        Box::pin(ready(Some(self.name.clone().into())))
    }
}

type Failure = Box<dyn std::error::Error>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    let flags = Flags::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let settings = Settings {
        tags: flags.tags.into_iter().collect(),
        key: flags.key,
        directory: flags.directory,
        ..Settings::new(&*flags.name, flags.bind)
    };
    let host = Host::real();
    let gossip = Gossip::start(&host, settings, Arc::new(Rules { name: flags.name }))?;
    host.spawn(print_events(gossip.clone()));
    if let Some(address) = flags.join {
        gossip.join(address).await?;
    }
    let mut lines = lines();
    while let Some(line) = lines.recv().await {
        let words: Vec<&str> = line.split_whitespace().collect();
        if words == ["quit"] {
            break;
        }
        match run(&gossip, &words).await {
            Ok(()) => println!("ok"),
            Err(error) => println!("failed: {error}"),
        }
    }
    gossip.stop().await;
    Ok(())
}

/// Lines are read on a thread of their own, because that blocks.
fn lines() -> mpsc::Receiver<String> {
    let (sender, receiver) = mpsc::channel(1);
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines().map_while(Result::ok) {
            if sender.blocking_send(line).is_err() {
                break;
            }
        }
    });
    receiver
}

async fn print_events(gossip: Gossip) {
    let mut events = gossip.events();
    while let Some((_, Event { name, payload })) = events.next().await {
        println!("event {name} {}", String::from_utf8_lossy(&payload));
    }
}

async fn run(gossip: &Gossip, words: &[&str]) -> Result<(), Failure> {
    match words {
        ["members"] => {
            for member in gossip.members() {
                let tags: String = member.tags().iter().map(|(tag, value)| format!("\t{tag}={value}")).collect();
                println!("{}\t{}\t{}{tags}", member.name(), member.address(), member.status);
            }
        }
        ["join", address] => gossip.join(address.parse()?).await?,
        ["tags", tags @ ..] => gossip.set_tags(tags.iter().map(|word| tag(word)).collect::<Result<Tags, _>>()?)?,
        ["event", name, text @ ..] => {
            gossip.fire(Event { name: (*name).to_owned(), payload: text.join(" ").into() }).map(|_| ())?
        }
        ["ask", name, text @ ..] => ask(gossip, name, text.join(" ")).await?,
        ["keys"] => show(&gossip.ask_about_keys(ListKeys, None, 0).await?)?,
        ["install-key", key] => show(&gossip.ask_about_keys(InstallKey, Some(&Key::from_base64(key)?), 0).await?)?,
        ["use-key", key] => show(&gossip.ask_about_keys(UseKey, Some(&Key::from_base64(key)?), 0).await?)?,
        ["remove-key", key] => show(&gossip.ask_about_keys(RemoveKey, Some(&Key::from_base64(key)?), 0).await?)?,
        ["time", one, other] => {
            let coordinate = |name| gossip.coordinate_of(name).ok_or("not known yet");
            println!("{:?}", coordinate(one)?.distance_to(&coordinate(other)?));
        }
        ["force-leave", name] => gossip.force_leave(name, false)?,
        ["force-leave", name, "prune"] => gossip.force_leave(name, true)?,
        ["leave"] => gossip.leave(Duration::from_secs(10)).await?,
        ["help"] => print!("{HELP}"),
        _ => return Err("no such command; try help".into()),
    }
    Ok(())
}

async fn ask(gossip: &Gossip, name: &str, text: String) -> Result<(), Failure> {
    let mut responses = gossip.ask(Ask { name: name.to_owned(), payload: text.into(), ..Ask::default() })?;
    while let Some(response) = responses.next().await {
        if let Response::Answered(node, payload) = response {
            println!("{node}: {}", String::from_utf8_lossy(&payload));
        }
    }
    Ok(())
}

fn show(report: &KeyReport) -> Result<(), Failure> {
    for (key, members) in &report.keys {
        let primary = report.primary_keys.get(key).unwrap_or(&0);
        println!("{key}: {members} members have it, {primary} encrypt with it");
    }
    for (node, reason) in &report.failures {
        println!("{node}: {reason}");
    }
    match report.failures.len() {
        0 => Ok(()),
        failed => Err(format!("{failed} of {} members have not done it", report.members).into()),
    }
}

fn tag(word: &str) -> Result<(String, String), String> {
    let pair = word.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
    pair.ok_or_else(|| format!("{word} is not NAME=VALUE"))
}
