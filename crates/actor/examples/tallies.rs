//! Slow persistent actors whose full mailboxes move when members come and go.
//!
//! Start a Quorate agent (`quorate agent -dev`), which keeps the journal, and then this in a few terminals:
//!
//! ```text
//! cargo run -p quorate-actor --example tallies -- AGENT HANDOVER_MS LISTEN [SUPPORT_NODE]
//! cargo run -p quorate-actor --example tallies -- 127.0.0.1:8500 100 127.0.0.1:0
//! ```
//!
//! Type a number, and the member tells each tally that many marks. Type `count`, and it asks them for their counts. At
//! the end of its input it leaves. The member that listens at `SUPPORT_NODE` is also the support node.

// testing/acceptance/actor-upgrade also builds this file with release 058a797.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use quorate_actor::cluster::membership::Settings;
use quorate_actor::cluster::providers::{Consul, SupportNode};
use quorate_actor::cluster::{Cluster, Kind, LocalAffinity};
use quorate_actor::persistence::{Durable, KvJournal};
use quorate_actor::remote::{Protocol, Remote};
use quorate_actor::{Actor, Context, Failure, Reply, System};
use quorate_api::client::Client;

const KINDS: [&str; 2] = ["hashed", "placed"];
const IDENTITIES: [&str; 3] = ["a", "b", "c"];
const WORK: Duration = Duration::from_millis(50);
/// A count waits for all marks before it.
const COUNT_TIMEOUT: Duration = Duration::from_secs(60);
/// Long enough for a busy machine.
const LEASE: Duration = Duration::from_secs(6);

struct Tally {
    name: String,
    count: Durable<u64>,
}

#[derive(Protocol)]
enum Note {
    /// With its sender, and its number there.
    Mark(String, u64),
    Count(Reply<u64>),
}

impl Actor for Tally {
    type Message = Note;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        Ok(self.count.open(&self.name, cx.epoch()).await?)
    }

    async fn receive(&mut self, _: &mut Context<Self>, note: Note) -> Result<(), Failure> {
        let count = *self.count.state()?;
        match note {
            Note::Mark(sender, number) => {
                tokio::time::sleep(WORK).await;
                self.count.save(count + 1).await?;
                println!("mark {count} of {} is {number} from {sender}", self.name);
            }
            Note::Count(reply) => reply.send(count),
        }
        Ok(())
    }
}

fn kind(name: &str, client: &Client) -> Kind<Tally> {
    let journal = Arc::new(KvJournal::new(client.clone(), "tallies"));
    Kind::new(name, move |it| Tally {
        name: format!("{}-{}", it.kind(), it.identity()),
        count: Durable::new(journal.clone()),
    })
}

async fn serve(cluster: &Cluster) -> Result<(), Box<dyn Error>> {
    let (sender, mut lines) = tokio::sync::mpsc::channel(1);
    std::thread::spawn(move || {
        std::io::stdin().lines().map_while(Result::ok).all(|it| sender.blocking_send(it).is_ok())
    });
    let tallies = KINDS.map(|kind| IDENTITIES.map(|identity| cluster.address(kind, identity))).concat();
    let mut sent = 0;
    while let Some(line) = lines.recv().await {
        if let Ok(marks) = line.parse::<u32>() {
            for _ in 0..marks {
                for tally in &tallies {
                    tally.tell(Note::Mark(cluster.remote().node().to_string(), sent)).await?;
                }
                sent += 1;
            }
            println!("sent");
        } else if line == "count" {
            let asks = tallies.iter().map(|tally| tally.ask(Note::Count).timeout(COUNT_TIMEOUT));
            println!("{:?}", futures_util::future::try_join_all(asks).await?);
        } else {
            println!("expected a number or `count`");
        }
    }
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, agent, handover_ms, listen, support_nodes @ ..] = &arguments[..] else {
        return Err("usage: tallies AGENT HANDOVER_MS LISTEN [SUPPORT_NODE]".into());
    };
    let (client, system) = (Client::new(agent.parse()?), System::new());
    let remote = Remote::builder(&system).listen(listen).start().await?;
    let builder = match support_nodes {
        [] => Cluster::builder(&remote, Consul::with_client(client.clone(), "tallies")),
        nodes => Cluster::builder(&remote, SupportNode::new(nodes)),
    };
    let cluster = builder
        .settings(Settings { lease: LEASE, suspect_after: LEASE, ..Settings::default() })
        .handover_timeout(Duration::from_millis(handover_ms.parse()?))
        .kind(kind(KINDS[0], &client))
        .kind(kind(KINDS[1], &client).placement(LocalAffinity))
        .start()
        .await?;
    println!("joined");
    serve(&cluster).await?;
    cluster.leave().await?;
    system.shutdown().await;
    remote.shutdown().await;
    println!("left");
    Ok(())
}
