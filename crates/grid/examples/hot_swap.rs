//! A running sum moves between three processes under load, and no number is lost or counted twice.
//!
//! ```text
//! cargo run -p quorate-grid --example hot_swap
//! ```

mod processes;

use quorate_grid::flow::{Inlet, Outlet};
use quorate_grid::hosts::OnDeath;
use quorate_grid::{Builder, Descriptor, Port, Signals, StaticSystem};
use tokio::sync::watch;
use tokio::time::Instant;

use self::processes::{Outcome, Parent};

/// How many sums must come out after each change: more than can be under way, so some were made after it.
const SUMS_PER_STEP: u64 = 20_000;

/// How many numbers are sent together.
const BATCH: u64 = 500;

fn system() -> Outcome<(StaticSystem, Port<u64>, Port<u64>)> {
    let system = Builder::new("sums");
    let (numbers, sums) = (system.input::<u64>("numbers").crosses(), system.output::<u64>("sums").crosses());
    let adder = system.inner("adder", |system| {
        let (input, output) = (system.input::<u64>("in").crosses(), system.output("out").crosses());
        let add = |sum: &mut u64, number| {
            *sum += number;
            *sum
        };
        input.map_with(system.state("sum", 0).portable(), add).to(output);
        (input, output)
    });
    numbers.through(adder).to(sums);
    let (numbers, sums) = (numbers.port(), sums.port());
    Ok((system.build()?, numbers, sums))
}

/// Sends 1, 2, 3 and so on, as fast as they are taken.
async fn send(inlet: Inlet, numbers: Port<u64>) -> Outcome {
    for first in (1..).step_by(BATCH as usize) {
        inlet.send_all(Signals::of(numbers, first..first + BATCH)).await?;
    }
    Ok(())
}

async fn check(mut outlet: Outlet, sums: Port<u64>, checked: watch::Sender<u64>) -> Outcome {
    let (mut count, mut expected) = (0, 0);
    while let Some(outputs) = outlet.recv().await? {
        assert_eq!(outputs.errors(), []);
        for sum in outputs.on(sums) {
            count += 1;
            expected += count;
            assert_eq!(*sum, expected, "sum number {count} is wrong");
        }
        checked.send_replace(count);
    }
    Err("the outputs have ended".into())
}

async fn change(parent: &Parent, checked: watch::Receiver<u64>) -> Outcome {
    let start = Instant::now();
    let step = async |what: &str, node: &str| -> Outcome {
        parent.until_runs("/adder", node).await;
        let enough = *checked.borrow() + SUMS_PER_STEP;
        let count = *checked.clone().wait_for(|count| *count >= enough).await?;
        println!("{:5.2} s, {count:7} sums: {what}; the adder is at {node}", start.elapsed().as_secs_f64());
        Ok(())
    };
    let adder_on = |version, host| Descriptor::new(version, "a", OnDeath::Wait).place("/adder", host, OnDeath::Wait);
    println!("signals enter at {}", parent.node);
    let (a, b, c) = (parent.spawn("a").await?, parent.spawn("b").await?, parent.spawn("c").await?);

    parent.host.apply(adder_on(1, "b")).await?;
    step("started on b", &b.node).await?;
    parent.host.apply(adder_on(2, "a")).await?;
    step("moved to a", &a.node).await?;
    parent.host.apply(adder_on(3, "c").spare("b")).await?;
    step("moved to c", &c.node).await?;

    // This is how a new build is rolled out: of two hosts with one name, the later one gets the subsystems.
    let new_c = parent.spawn("c").await?;
    step("a new process has replaced c", &new_c.node).await?;
    drop(c);
    step("the old one was killed", &new_c.node).await?;

    // The spare takes the adder, because it has the least to do.
    new_c.leave().await?;
    step("c has left", &b.node).await
}

#[tokio::main]
async fn main() -> Outcome {
    let (system, numbers, sums) = system()?;
    let Some(parent) = Parent::start(&system).await? else { return Ok(()) };
    let ((inlet, outlet), (checked, progress)) = (parent.host.open(), watch::channel(0));
    tokio::select! {
        outcome = send(inlet, numbers) => outcome?,
        outcome = check(outlet, sums, checked) => outcome?,
        outcome = change(&parent, progress) => outcome?,
    }
    println!("every sum was right");
    Ok(())
}
