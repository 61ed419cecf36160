//! From a source to sinks, with and without a feeder.

use std::time::Duration;

use quorate_grid::actors::Actors;
use quorate_grid::connect::files::{FileSink, FileSource, Line};
use quorate_grid::connect::{Batch, Checkpoint, ConnectError, Pipeline, Sink, Source};
use quorate_grid::hosts::OnDeath;
use quorate_grid::time::Progress;
use quorate_grid::{Builder, Descriptor, Error, Signals, StaticSystem};

use crate::files::Directory;
use crate::machines::{Machines, in_time};

/// The running sum of a number on each line.
fn sums() -> StaticSystem {
    let system = Builder::new("sums");
    let numbers = system.input::<Line>("in").crosses().try_map(|line| line.unwrap().parse::<u64>());
    let add = |sum: &mut u64, number| {
        *sum += number;
        sum.to_string()
    };
    numbers.map_with(system.state("sum", 0).portable(), add).to(system.output("out").crosses());
    system.build().unwrap()
}

fn reading(directory: &Directory, system: &StaticSystem) -> Pipeline<FileSource> {
    Pipeline::new(FileSource::new(directory.path("in")), system.port("/in").unwrap())
}

async fn run(system: &StaticSystem, pipeline: Pipeline<impl Source>) -> Result<(), String> {
    let actors = quorate_actor::System::new();
    let (inlet, outlet, _) = Actors::new(system).start(&actors).unwrap();
    pipeline.run(inlet, outlet).await.map_err(|error| error.to_string())
}

#[tokio::test(start_paused = true)]
async fn each_output_and_each_error_needs_a_sink() {
    let (directory, system) = (Directory::new(), sums());
    directory.append("in", 1, "1\nx\n2");
    let to = |name| reading(&directory, &system).sink(system.port("/out").unwrap(), directory.sink(name));
    let without = run(&system, reading(&directory, &system)).await;
    assert_eq!(without.unwrap_err(), "the pipeline has no sink for the output \"1\"");
    assert!(run(&system, to("first")).await.unwrap_err().starts_with("unhandled error: /in: invalid digit"));
    run(&system, to("out").errors(FileSink::new(directory.path("errors"), |error: Error| error.path))).await.unwrap();
    assert_eq!([directory.text("out"), directory.text("errors")], ["1\n3\n", "/in\n"]);
}

#[tokio::test(start_paused = true)]
async fn long_lines_fill_the_queues_sooner() {
    let (system, actors) = (Builder::new("echo"), quorate_actor::System::new());
    let lines = system.input::<Line>("in");
    lines.to(system.output("out"));
    let (lines, mut taken) = (lines.port(), 0);
    let (inlet, _unread, _) = Actors::new(&system.build().unwrap()).start(&actors).unwrap();
    while let Ok(sent) = tokio::time::timeout(Duration::from_secs(1), inlet.send(lines, Ok("x".repeat(1 << 20)))).await
    {
        sent.unwrap();
        taken += 1;
        assert!(taken < 128);
    }
}

/// Three partitions: the first is empty but for one item, the second has two items, and the third is out of reach.
struct Scripted(u32);

impl Source for Scripted {
    type Item = u32;
    type Position = ();

    fn open(&mut self, _: Option<()>) -> Result<(), ConnectError> {
        Ok(())
    }

    fn read(&mut self) -> Result<(Batch<u32>, ()), ConnectError> {
        self.0 += 1;
        let items = match self.0 {
            1 => vec![(1, 10)],
            20 => vec![(1, 30), (0, 20)],
            _ => Vec::new(),
        };
        Ok((Batch { items, caught_up: vec![true, false, false], is_last: self.0 == 20 }, ()))
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_partition_that_is_caught_up_becomes_idle_and_it_returns_before_any_item() {
    let (directory, system) = (Directory::new(), Builder::new("echo"));
    let (items, progress, out) =
        (system.input::<u32>("in"), system.input::<Progress>("progress"), system.output("out"));
    items.map(|it| it.to_string()).merge(progress.map(|it| format!("{it:?}").replace("Partition", ""))).to(out);
    let pipeline =
        Pipeline::new(Scripted(0), items.port()).progress(progress.port()).sink(out.port(), directory.sink("out"));
    run(&system.build().unwrap(), pipeline.idle_after(Duration::from_millis(100))).await.unwrap();
    assert_eq!(directory.text("out").replace('\n', " "), "(0) (1) (2) (1) 10 Idle(0) (0) (1) 30 (0) 20 End ");
}

/// Stops its pipeline when the sinks before it have committed, and those after it have not.
struct Crash;

impl Sink for Crash {
    type Item = String;

    fn open(&mut self) -> Result<Option<Checkpoint>, ConnectError> {
        Ok(None)
    }

    fn commit(&mut self, _: Vec<String>, _: Option<Checkpoint>) -> Result<(), ConnectError> {
        Err(ConnectError::new("the process", "killed"))
    }
}

#[tokio::test(start_paused = true)]
async fn a_death_between_the_commits_of_two_sinks_doubles_and_loses_nothing() {
    let (directory, system) = (Directory::new(), sums());
    let mut machines = Machines::start(&system, 0, &["a", "b"]).await;
    machines.apply(Descriptor::new(1, "b", OnDeath::Restore).spare("a").snapshots(Duration::from_secs(1))).await;
    let out = system.port("/out").unwrap();
    let first = || reading(&directory, &system).sink(out, directory.sink("first"));
    let run = async |machines: &Machines, host, name, pipeline: Pipeline<_>| {
        let (feeder, deliveries) = in_time(machines.host(host).feeder(name)).await.unwrap();
        let running = pipeline.sink(out, directory.sink("second")).run_exactly_once(feeder, deliveries);
        // Users spawn pipelines.
        let running: futures_util::future::BoxFuture<'_, _> = Box::pin(running);
        in_time(running).await.map_err(|error| error.to_string())
    };

    directory.append("in", 1, "1\n2\n");
    assert_eq!(run(&machines, "b", "lines", first().sink(out, Crash)).await.unwrap_err(), "the process: killed");
    assert!(directory.text("first").starts_with("1\n") && directory.text("second").is_empty());
    machines.kill("b");
    directory.append("in", 2, "3\n");
    run(&machines, "a", "lines", first()).await.unwrap();
    run(&machines, "a", "lines", first()).await.unwrap();
    assert!(run(&machines, "a", "other", first()).await.unwrap_err().contains("written by a different feeder"));
    assert_eq!([directory.text("first"), directory.text("second")], ["1\n3\n6\n"; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_position_of_the_first_version_is_resumed() {
    const POSITION: &str = r#"{"pipeline":7,"source":{"inode":1,"modified":[1,0],"offset":2,"lines":1,
        "is_in_long_line":false,"head":{"start":0,"len":2,"crc":1733426259},"tail":{"start":0,"len":2,"crc":1733426259}}}"#;
    let (directory, system) = (Directory::new(), sums());
    directory.append("in", 2, "1\n20\n");
    let machines = Machines::start(&system, 0, &["a"]).await;
    machines.apply(Descriptor::new(1, "a", OnDeath::Restore).snapshots(Duration::from_secs(1))).await;
    let (mut feeder, deliveries) = in_time(machines.host("a").feeder("lines")).await.unwrap();
    feeder.send(Signals::new(), POSITION).await.unwrap();
    let pipeline = reading(&directory, &system).sink(system.port("/out").unwrap(), directory.sink("out"));
    in_time(pipeline.run_exactly_once(feeder, deliveries)).await.unwrap();
    assert_eq!(directory.text("out"), "20\n");
}
