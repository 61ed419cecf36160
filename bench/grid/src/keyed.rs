//! A keyed count over two processes. Keys enter in this one, each process counts half of them, and each new count comes
//! back here. The tables last from round to round.

#[path = "../../../crates/grid/examples/processes/mod.rs"]
#[expect(dead_code, reason = "the examples use the rest")]
mod processes;

use std::collections::HashMap;

use quorate_grid::flow::{Inlet, Outlet};
use quorate_grid::hosts::OnDeath;
use quorate_grid::{Builder, Descriptor, KeyHash, Signals, StaticSystem};
use tokio::runtime::{self, Runtime};

use self::processes::{Outcome, Parent};
use crate::measure::{LIST_LEN, compare};

const INPUTS: u64 = 1_000_000;
const KEYS: u64 = 10_000;

/// The keys of one round.
pub fn lists() -> impl Iterator<Item = Vec<u64>> {
    let key = |number: u64| (number.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) % KEYS;
    (0..INPUTS).step_by(LIST_LEN).map(move |first| (first..INPUTS).take(LIST_LEN).map(key).collect())
}

pub fn count(counts: &mut HashMap<u64, u64>, key: u64) -> u64 {
    *counts.entry(key).and_modify(|count| *count += 1).or_insert(1)
}

fn system() -> StaticSystem {
    let system = Builder::new("keyed");
    let counted = system.input::<u64>("keys").crosses().partition("count", 2, KeyHash::of, |group| {
        let (input, output) = (group.input("in").crosses(), group.output("out").crosses());
        input.map_with(group.state("counts", HashMap::new()).portable(), count).to(output);
        (input, output)
    });
    counted.to(system.output("counts").crosses());
    system.build().unwrap()
}

/// The names of the second host. They tell its process how many threads to use.
const ONE_THREAD: &str = "one";
const TWO_THREADS: &str = "two";

fn runtime(name: &str) -> Runtime {
    match name {
        ONE_THREAD => runtime::Builder::new_current_thread().enable_all().build().unwrap(),
        _ => runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap(),
    }
}

/// Runs the second process, if these are its arguments.
pub fn serve(arguments: &[String]) -> bool {
    match arguments {
        [name, support] if name == ONE_THREAD || name == TWO_THREADS => runtime(name).block_on(processes::child(name, &system(), support)).unwrap(),
        #[cfg(feature = "timely")]
        [name, addresses @ ..] if name == crate::peers::timely_keyed::CHILD => {
            crate::peers::timely_keyed::serve(addresses)
        }
        _ => return false,
    }
    true
}

/// Returns the sum of all counts.
async fn round(system: &StaticSystem, inlet: &Inlet, outlet: &mut Outlet) -> Outcome<u64> {
    let (keys, counts) = (system.port("/keys")?, system.port::<u64>("/counts")?);
    let send = async {
        for list in lists() {
            inlet.send_all(Signals::of(keys, list)).await?;
        }
        Outcome::Ok(())
    };
    let receive = async {
        let (mut received, mut sum) = (0, 0);
        while received < INPUTS {
            let outputs = outlet.recv().await?.ok_or("the outputs have ended")?;
            received += outputs.len() as u64;
            sum += outputs.on(counts).iter().sum::<u64>();
        }
        Ok(sum)
    };
    Ok(tokio::try_join!(send, receive)?.1)
}

/// Starts both hosts, and returns what runs a round on them.
fn hosts(name: &str) -> impl FnMut() -> u64 {
    let (runtime, system) = (runtime(name), system());
    let (parent, child, (inlet, mut outlet)) = runtime.block_on(async {
        let parent = Parent::new(&system).await.unwrap();
        let child = parent.spawn(name).await.unwrap();
        let descriptor = Descriptor::new(1, "parent", OnDeath::Wait).partition("/count", ["parent", name], OnDeath::Wait);
        parent.host.apply(descriptor).await.unwrap();
        let flow = parent.host.open();
        (parent, child, flow)
    });
    move || {
        // The closure has to own the whole of both, or their support node and process would end.
        let (parent, child) = (&parent, &child);
        let sum = runtime.block_on(round(&system, &inlet, &mut outlet)).unwrap();
        assert_eq!(parent.host.routers().values().filter(|node| **node == child.node).count(), 1);
        sum
    }
}

pub fn run() {
    #[cfg(feature = "timely")]
    let mut timely = crate::peers::timely_keyed::Pair::start();
    compare(
        "keyed count over two processes",
        INPUTS as usize,
        &mut [
            #[cfg(feature = "timely")]
            ("timely", &mut || timely.round()),
            ("hosts, 1 thread", &mut hosts(ONE_THREAD)),
            ("hosts, 2 threads", &mut hosts(TWO_THREADS)),
        ],
    );
}
