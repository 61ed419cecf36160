//! Measures a deployment on two processes: signals per second, one signal's round trip, and the pause of a move.
//!
//! ```text
//! cargo run --release -p quorate-grid --example two_hosts
//! ```
//!
//! Signals enter in the parent, which also runs the outermost system. The subsystem `/table` runs in the child.

mod processes;

use std::collections::HashMap;
use std::ops::Range;
use std::time::Duration;

use quorate_grid::flow::{Inlet, Outlet};
use quorate_grid::hosts::OnDeath;
use quorate_grid::{Builder, Descriptor, Port, Signals, StaticSystem};
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::processes::{Outcome, Parent};

const SIGNALS: u64 = 5_000_000;
const BATCH: u64 = 1_000;
const ROUND_TRIPS: usize = 10_000;
const ENTRIES: u64 = 1_000_000;
const MOVES: u64 = 6;

/// It counts how often each key has come, and answers with the number of keys.
fn system() -> Outcome<(StaticSystem, Port<u64>, Port<usize>)> {
    let system = Builder::new("keys");
    let (keys, sizes) = (system.input::<u64>("keys").crosses(), system.output::<usize>("sizes").crosses());
    let table = system.inner("table", |system| {
        let (input, output) = (system.input::<u64>("in").crosses(), system.output("out").crosses());
        let count = |counts: &mut HashMap<u64, u64>, key| {
            *counts.entry(key).or_default() += 1;
            counts.len()
        };
        input.map_with(system.state("counts", HashMap::new()).portable(), count).to(output);
        (input, output)
    });
    keys.through(table).to(sizes);
    let (keys, sizes) = (keys.port(), sizes.port());
    Ok((system.build()?, keys, sizes))
}

struct Client {
    inlet: Inlet,
    outlet: Outlet,
    keys: Port<u64>,
    sizes: Port<usize>,
}

impl Client {
    /// Sends each number modulo `keys`. Returns how many it ran per second.
    async fn stream(&mut self, numbers: Range<u64>, keys: u64) -> Outcome<f64> {
        let (start, count) = (Instant::now(), numbers.end - numbers.start);
        let send = async {
            for first in numbers.step_by(BATCH as usize) {
                self.inlet.send_all(Signals::of(self.keys, (first..first + BATCH).map(|it| it % keys))).await?;
            }
            Outcome::Ok(())
        };
        let receive = async {
            let mut received = 0;
            while received < count {
                received += self.outlet.recv().await?.ok_or("the outputs have ended")?.on(self.sizes).len() as u64;
            }
            Ok(())
        };
        tokio::try_join!(send, receive)?;
        Ok(count as f64 / start.elapsed().as_secs_f64())
    }

    async fn round_trip(&mut self, size: u64) -> Outcome<Duration> {
        let start = Instant::now();
        self.inlet.send(self.keys, 0).await?;
        assert_eq!(self.outlet.recv().await?.ok_or("the outputs have ended")?.on(self.sizes), [size as usize]);
        Ok(start.elapsed())
    }
}

async fn measure(parent: Parent, mut client: Client) -> Outcome {
    let table_on =
        |version, host| Descriptor::new(version, "parent", OnDeath::Wait).place("/table", host, OnDeath::Wait);
    let child = parent.spawn("child").await?;
    parent.host.apply(table_on(1, "child")).await?;
    parent.until_runs("/table", &child.node).await;
    client.round_trip(1).await?;

    println!("batches of {BATCH}: {:.0} signals/s", client.stream(0..SIGNALS, 1).await?);

    let mut times = Vec::new();
    for _ in 0..ROUND_TRIPS {
        times.push(client.round_trip(1).await?);
    }
    times.sort();
    println!(
        "one signal: median {:.0?}, 99th percentile {:.0?}",
        times[ROUND_TRIPS / 2],
        times[ROUND_TRIPS * 99 / 100]
    );

    client.stream(0..ENTRIES, ENTRIES).await?;
    let targets = [("parent", &parent.node), ("child", &child.node)];
    for (version, (host, node)) in (2..2 + MOVES).zip(targets.into_iter().cycle()) {
        parent.host.apply(table_on(version, host)).await?;
        // The last round trip begins after the move, so the pause can't be missed.
        let (mut pause, mut has_moved) = (Duration::ZERO, false);
        while !has_moved {
            has_moved = parent.host.routers().get("/table") == Some(node);
            pause = pause.max(client.round_trip(ENTRIES).await?);
        }
        println!("moving {ENTRIES} entries to the {host}: a pause of {pause:.0?}");
    }
    child.leave().await
}

#[tokio::main]
async fn main() -> Outcome {
    let (system, keys, sizes) = system()?;
    let Some(parent) = Parent::start(&system).await? else { return Ok(()) };
    let (inlet, outlet) = parent.host.open();
    // In a task, like a server's code. The main thread would have to be woken for each answer.
    JoinSet::from_iter([measure(parent, Client { inlet, outlet, keys, sizes })]).join_all().await.into_iter().collect()
}
