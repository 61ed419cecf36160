//! Several feeders that die, freeze and are replaced, while the hosts suffer their own faults.
//!
//! Each sends its numbers in batches that differ with each try, and stores its outputs in a sink. In the end each number
//! must have come out once, and all outputs must be those of the reference runner for one merged order.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use fastrand::Rng;
use futures_util::future::try_join;
use quorate_actor::Task;
use quorate_grid::flow::FlowError;
use quorate_grid::hosts::{Deliveries, Feeder, Host};
use quorate_grid::{Port, Runner, Signals};
use tokio::time::{sleep, timeout};
use tracing::info;

use crate::graph::{Build, Graph, graph};
use crate::world::World;
use crate::{Plan, Variant, compare};

const FEEDERS: u64 = 3;

/// A source and a sink. Both outlast all processes.
struct Pipe {
    /// It sends the numbers with this remainder.
    index: u64,
    variant: Variant,
    numbers: Port<u64>,
    is_flowing: AtomicBool,
    stored: Mutex<Stored>,
}

#[derive(Default)]
struct Stored {
    /// How many numbers the deployment is known to have accepted.
    accepted: u64,
    /// The last delivery in the outputs.
    delivery: u64,
    outputs: Signals,
    is_drained: bool,
}

impl Pipe {
    fn stored(&self) -> MutexGuard<'_, Stored> {
        self.stored.lock().expect("a panic ends the run")
    }

    /// Crashes at random moments and starts again, until a feeder in a different process replaces it.
    async fn supervise(self: Arc<Self>, host: Arc<Host>, mut random: Rng) {
        loop {
            let life_ms = if self.is_flowing.load(Relaxed) { random.u64(..3_000) } else { 60_000 };
            match timeout(Duration::from_millis(life_ms), self.run(&host, random.fork())).await {
                Ok(Ok(())) => return self.stored().is_drained = true,
                Ok(Err(failed)) if failed.message.contains("opened again") => return,
                outcome => info!(self.index, ?outcome, "a feeder dies"),
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    async fn run(&self, host: &Host, random: Rng) -> Result<(), FlowError> {
        let (feeder, deliveries) = host.feeder(&self.index.to_string()).await?;
        try_join(self.send(feeder, random), self.receive(deliveries)).await.map(drop)
    }

    async fn send(&self, mut feeder: Feeder, mut random: Rng) -> Result<(), FlowError> {
        let mut sent = feeder.position().and_then(<[u8]>::first_chunk).map_or(0, |it| u64::from_le_bytes(*it));
        if self.variant == Variant::IgnoresPosition {
            sent = self.stored().accepted;
        }
        loop {
            let batch = sent..sent + random.u64(..=4);
            sent = batch.end;
            feeder
                .send(Signals::of(self.numbers, batch.map(|it| it * FEEDERS + self.index)), sent.to_le_bytes())
                .await?;
            let accepted = self.stored().accepted.max(sent);
            self.stored().accepted = accepted;
            if !self.is_flowing.load(Relaxed) {
                return Ok(());
            }
            sleep(Duration::from_millis(random.u64(..400))).await;
        }
    }

    async fn receive(&self, mut deliveries: Deliveries) -> Result<(), FlowError> {
        while let Some(delivery) = deliveries.recv().await? {
            if self.variant == Variant::AcknowledgesEarly {
                deliveries.acknowledge(delivery.number).await?;
            }
            if let Some(mut stored) = Some(self.stored()).filter(|it| it.delivery < delivery.number) {
                stored.delivery = delivery.number;
                stored.outputs.append(delivery.signals);
            }
            deliveries.acknowledge(delivery.number).await?;
        }
        Ok(())
    }
}

struct Feeding {
    world: World,
    random: Rng,
    pipes: Vec<Arc<Pipe>>,
    tasks: Vec<Task>,
}

impl Feeding {
    /// Starts each feeder that has not drained, whether its last start is alive or not.
    fn start(&mut self) {
        for pipe in self.pipes.iter().filter(|pipe| !pipe.stored().is_drained) {
            self.tasks.push(self.world.spawn(|host| pipe.clone().supervise(host, self.random.fork())));
        }
    }

    /// Has each send one more batch, and receive all.
    async fn drain(&mut self) -> Result<(), String> {
        for pipe in &self.pipes {
            pipe.is_flowing.store(false, Relaxed);
            pipe.stored().is_drained = false;
        }
        let mut seconds = 0;
        while self.pipes.iter().any(|pipe| !pipe.stored().is_drained) {
            if seconds % 15 == 0 {
                self.tasks.clear();
                self.start();
            }
            sleep(Duration::from_secs(1)).await;
            seconds += 1;
            self.world.tend().await?;
        }
        Ok(())
    }
}

pub(crate) async fn simulate(plan: Plan) -> Result<(), String> {
    let (Graph { system, numbers, .. }, variant) = (graph(Build::First, plan.poison()), plan.variant);
    let pipe = |index| Arc::new(Pipe { index, variant, numbers, is_flowing: true.into(), stored: Mutex::default() });
    let (world, pipes) = (World::start(plan, &system).await?, (0..FEEDERS).map(pipe).collect());
    let mut feeding = Feeding { world, random: Rng::with_seed(plan.seed), pipes, tasks: Vec::new() };
    feeding.start();
    feeding.world.meet_poison().await?;
    for _ in 0..plan.rounds {
        feeding.world.rage().await?;
        feeding.start();
    }
    // Unless the build changes, all die in full flow.
    if plan.next_build() != Build::First {
        feeding.drain().await?;
    }
    feeding.world.restart_all().await?;
    feeding.drain().await?;
    check(&graph(Build::First, plan.poison().reference()), &feeding.pipes)
}

fn check(Graph { system, numbers, echo, ranked }: &Graph, pipes: &[Arc<Pipe>]) -> Result<(), String> {
    let mut order = Vec::new();
    for pipe in pipes {
        let stored = pipe.stored();
        let accepted = (0..stored.accepted).map(|it| it * FEEDERS + pipe.index);
        compare(&Signals::of(*echo, stored.outputs.on(*echo).to_vec()), &Signals::of(*echo, accepted))?;
        order.extend_from_slice(stored.outputs.on(*ranked));
    }
    order.sort_unstable();
    let (mut reference, mut expected) = (Runner::new(system), vec![Signals::new(); pipes.len()]);
    for (_, number) in order {
        expected[(number % FEEDERS) as usize].append(reference.send(*numbers, number));
    }
    pipes.iter().zip(&expected).try_for_each(|(pipe, expected)| compare(&pipe.stored().outputs, expected))
}
