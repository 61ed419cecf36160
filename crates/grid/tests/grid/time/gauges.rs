//! Watermarks and the lags of sources, as an operator sees them.

use quorate_grid::actors::Actors;
use quorate_grid::connect::{Batch, ConnectError, Lag, Pipeline, Source};
use quorate_grid::deployment::{Overview, Status};
use quorate_grid::hosts::{OnDeath, TroubleKind};
use quorate_grid::picture::Gauges;
use quorate_grid::time::{Clock, Progress, Time, Timed, Windows};
use quorate_grid::{Builder, Descriptor, KeyHash, StaticSystem};

use super::{MINUTE, NOW, SECOND, YEAR, ms};
use crate::machines::{Machines, in_time, pass};

/// It reads these times, and then gets no further.
struct Behind(Vec<Time>);

impl Source for Behind {
    type Item = Time;
    type Position = ();

    fn open(&mut self, _: Option<()>) -> Result<(), ConnectError> {
        Ok(())
    }

    fn read(&mut self) -> Result<(Batch<Time>, ()), ConnectError> {
        let items = self.0.drain(..).map(|time| (0, time)).collect();
        Ok((Batch { items, caught_up: vec![false], is_last: false }, ()))
    }

    fn lag(&self) -> Option<Lag> {
        Some(Lag::records(42))
    }
}

fn system() -> StaticSystem {
    let system = Builder::new("minutes");
    let (times, progress) = (system.input("times").crosses(), system.input("progress").crosses());
    let stream = times.event_time("clock", Clock::new(|time: &Time| *time, ms(500)), progress);
    let (counts, rejected) = stream.partition_timed("group", 1, KeyHash::of, |group| {
        group.window("open", Windows::tumbling(ms(MINUTE)), |_| ()).count()
    });
    counts.discard();
    rejected.discard();
    system.build().unwrap()
}

fn pipeline(system: &StaticSystem) -> Pipeline<Behind> {
    let source = Behind(vec![NOW, NOW + SECOND, NOW + YEAR]);
    Pipeline::new(source, system.port("/times").unwrap()).progress(system.port("/progress").unwrap())
}

/// The gauges after a second in which a pipeline has run.
async fn meanwhile(running: impl Future<Output = Result<(), ConnectError>>, read: impl Fn() -> Gauges) -> Gauges {
    tokio::select! {
        outcome = running => panic!("the pipeline has ended: {outcome:?}"),
        gauges = async { pass(1_000).await; read() } => gauges,
    }
}

fn assert_samples(gauges: &Gauges, source: &str, further: &[&str]) {
    let page = gauges.prometheus("g").replace("quorate_grid_", "").replace("grid=\"g\",", "");
    let samples = Vec::from_iter(page.lines().filter(|line| !line.starts_with('#')));
    let expected = [
        r#"watermark_seconds{state="/clock"} 1800000000.5"#,
        r#"watermark_seconds{state="/group@0of1/open"} 1800000000.5"#,
        r#"watermark_idle{state="/clock"} 0"#,
        r#"open_items{state="/group@0of1/open"} 2"#,
        r#"outliers_total{state="/clock"} 1"#,
        &format!(r#"source_lag_records{{source="{source}"}} 42"#),
    ];
    assert_eq!(samples, [&expected[..], further].concat());
}

#[tokio::test(start_paused = true)]
async fn a_monitor_has_them() {
    let (system, actors) = (system(), quorate_actor::System::new());
    let (inlet, outlet, monitor) = Actors::new(&system).detach_all().start(&actors).unwrap();
    assert_samples(&meanwhile(pipeline(&system).run(inlet, outlet), || monitor.gauges()).await, "/times", &[]);
    assert!(monitor.gauges().sources.is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_statuses_of_all_hosts_have_them() {
    let system = system();
    let machines = Machines::start(&system, 0, &["a", "b"]).await;
    let descriptor = Descriptor::new(1, "a", OnDeath::Wait).partition("/group", ["b"], OnDeath::Wait);
    machines.apply(descriptor.snapshots(ms(SECOND))).await;
    let (feeder, deliveries) = in_time(machines.host("b").feeder("log")).await.unwrap();
    let read = || {
        let statuses = ["a", "b"].map(|name| {
            let gauges = machines.host(name).gauges();
            assert_eq!(gauges.watermarks.len(), 1);
            Status { node: name.into(), ..Status::default() }.into_report(&[], gauges)
        });
        Overview::new(None, statuses.iter().map(Vec::as_slice)).gauges
    };
    let gauges = meanwhile(pipeline(&system).run_exactly_once(feeder, deliveries), read).await;
    assert_samples(&gauges, "log", &[r#"pipeline_up{source="log"} 1"#]);
}

#[tokio::test(start_paused = true)]
async fn a_pipeline_that_stands_still_is_a_problem() {
    let system = system();
    let actors = quorate_actor::System::new();
    let (inlet, outlet, monitor) = Actors::new(&system).start(&actors).unwrap();
    inlet.send(system.port("/progress").unwrap(), Progress::Partition(0)).await.unwrap();
    pass(1_000).await;
    assert!(monitor.gauges().prometheus("g").contains(r#"watermark_seconds{grid="g",state="/clock"} 0"#));
    let mut running = std::pin::pin!(pipeline(&system).run(inlet, outlet));
    meanwhile(running.as_mut(), || monitor.gauges()).await;
    // It is no longer polled.
    pass(61_000).await;
    assert_eq!(monitor.gauges().sources["/times"].stalled_seconds, Some(61));
    let status = Status::default().into_report(&[], monitor.gauges());
    assert!(Overview::new(None, [&status[..]]).pending(None)[0].starts_with("pipeline /times has stood still"));
}

/// It says when it is being opened, and then hangs until the test ends.
struct Hanging {
    entered: tokio::sync::mpsc::UnboundedSender<()>,
    end: std::sync::mpsc::Receiver<()>,
}

impl Source for Hanging {
    type Item = Time;
    type Position = ();

    fn open(&mut self, _: Option<()>) -> Result<(), ConnectError> {
        self.entered.send(()).unwrap();
        self.end.recv().map_err(|_| ConnectError::new("the test", "it has ended"))
    }

    fn read(&mut self) -> Result<(Batch<Time>, ()), ConnectError> {
        unreachable!("it never opens")
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_that_hangs_while_it_opens_stands_still() {
    let system = system();
    let actors = quorate_actor::System::new();
    let (inlet, outlet, monitor) = Actors::new(&system).start(&actors).unwrap();
    let (entered, mut entries) = tokio::sync::mpsc::unbounded_channel();
    let (_alive, end) = std::sync::mpsc::channel();
    let pipeline = Pipeline::new(Hanging { entered, end }, system.port("/times").unwrap());
    let mut running = std::pin::pin!(pipeline.run(inlet, outlet));
    tokio::select! {
        outcome = &mut running => panic!("the pipeline has ended: {outcome:?}"),
        _ = entries.recv() => {}
    }
    tokio::time::advance(ms(61 * SECOND)).await;
    assert_eq!(monitor.gauges().sources["/times"].stalled_seconds, Some(61));
}

#[tokio::test(start_paused = true)]
async fn a_pipeline_that_is_stopped_leaves_its_windows_open() {
    let system = system();
    let machines = Machines::start(&system, 0, &["a"]).await;
    machines.apply(crate::stored_states::saved()).await;
    let (feeder, deliveries) = in_time(machines.host("a").feeder("log")).await.unwrap();
    let start = tokio::time::Instant::now();
    let pipeline = pipeline(&system).until(move || start.elapsed() > ms(SECOND));
    in_time(pipeline.run_exactly_once(feeder, deliveries)).await.unwrap();
    pass(1_000).await;
    assert_eq!(machines.host("a").gauges().watermarks["/group@0of1/open"].open, Some(2));
}

/// What the statuses of these hosts say about pipelines.
fn pipeline_problems(machines: &Machines, hosts: &[&str]) -> Vec<String> {
    let status = |name: &&str| {
        Status { node: (*name).into(), ..Status::default() }.into_report(&[], machines.host(name).gauges())
    };
    let statuses = Vec::from_iter(hosts.iter().map(status));
    let mut problems = Overview::new(None, statuses.iter().map(Vec::as_slice)).pending(None);
    problems.retain(|it| it.starts_with("pipeline"));
    problems
}

const DEAD: &str = "pipeline log has not ended, but no host runs it; run it again";

/// It does not know its lag, and fails when it is opened or has been read this often.
struct Failing(u32);

impl Failing {
    fn count_down(&mut self) -> Result<(), ConnectError> {
        self.0 = self.0.checked_sub(1).ok_or_else(|| ConnectError::new("the disk", "it has failed"))?;
        Ok(())
    }
}

impl Source for Failing {
    type Item = Time;
    type Position = ();

    fn open(&mut self, _: Option<()>) -> Result<(), ConnectError> {
        self.count_down()
    }

    fn read(&mut self) -> Result<(Batch<Time>, ()), ConnectError> {
        self.count_down()?;
        Ok((Batch { items: Vec::new(), caught_up: vec![true], is_last: false }, ()))
    }
}

#[tokio::test(start_paused = true)]
async fn a_pipeline_that_has_failed_is_a_problem_until_it_ends_normally() {
    for calls in [0, 3] {
        let system = system();
        let mut machines = Machines::start(&system, 0, &["a"]).await;
        machines.apply(crate::stored_states::saved()).await;
        let (feeder, deliveries) = in_time(machines.host("a").feeder("log")).await.unwrap();
        let failing = Pipeline::new(Failing(calls), system.port("/times").unwrap());
        in_time(failing.run_exactly_once(feeder, deliveries)).await.unwrap_err();
        assert!(machines.host("a").gauges().prometheus("g").contains(r#"pipeline_up{grid="g",source="log"} 0"#));
        assert_eq!(pipeline_problems(&machines, &["a"]), [DEAD]);

        machines.stop("a").await;
        machines.boot("a").await;
        machines.apply(crate::stored_states::saved()).await;
        // A feeder without a pipeline is never a problem.
        drop(in_time(machines.host("a").feeder("plain")).await.unwrap());
        assert_eq!(pipeline_problems(&machines, &["a"]), [DEAD]);

        let (feeder, deliveries) = in_time(machines.host("a").feeder("log")).await.unwrap();
        in_time(pipeline(&system).until(|| true).run_exactly_once(feeder, deliveries)).await.unwrap();
        assert_eq!(pipeline_problems(&machines, &["a"]), [""; 0]);
        assert!(!machines.host("a").gauges().prometheus("g").contains("pipeline_up"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_pipeline_whose_process_is_gone_is_a_problem_until_its_feeder_is_opened() {
    let system = system();
    let mut machines = Machines::start(&system, 0, &["a", "b"]).await;
    machines.apply(crate::stored_states::saved()).await;
    let (feeder, deliveries) = in_time(machines.host("b").feeder("log")).await.unwrap();
    let healthy = Pipeline::new(Failing(u32::MAX), system.port("/times").unwrap());
    let mut running = std::pin::pin!(healthy.run_exactly_once(feeder, deliveries));
    meanwhile(running.as_mut(), Gauges::default).await;
    assert_eq!(pipeline_problems(&machines, &["a", "b"]), [""; 0]);
    machines.kill("b");
    assert_eq!(pipeline_problems(&machines, &["a"]), [DEAD]);
    drop(in_time(machines.host("a").feeder("log")).await.unwrap());
    assert_eq!(pipeline_problems(&machines, &["a"]), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_group_that_is_poisoned_keeps_its_watermark_until_it_moves() {
    let system = Builder::new("minutes");
    let stream = system.input::<Timed<u32>>("in").crosses();
    let (sums, rejected) = stream.partition_timed("group", 1, KeyHash::of, |group| {
        let windows = group.window("open", Windows::tumbling(ms(MINUTE)), |_| ());
        windows.aggregate(|divisor| 100 / divisor, |sum, more| *sum += more)
    });
    sums.discard();
    rejected.discard();
    let system = system.build().unwrap();
    let machines = Machines::start(&system, 0, &["a", "b"]).await;
    let on = |version, host| {
        Descriptor::new(version, "a", OnDeath::Wait).partition("/group", [host], OnDeath::Wait).snapshots(ms(SECOND))
    };
    machines.apply(on(1, "b")).await;
    let (inlet, _outlet) = machines.host("a").open();
    let input = system.port::<Timed<u32>>("/in").unwrap();
    inlet.send(input, Timed::Watermark(NOW)).await.unwrap();
    pass(5_000).await;
    inlet.send(input, Timed::Event(NOW, 0)).await.unwrap();
    let watermark = |host| machines.host(host).gauges().watermarks.get("/group@0of1/open").and_then(|it| it.time);
    for step in 0..1_000 {
        pass(10).await;
        assert_eq!(watermark("b"), Some(NOW), "step {step}");
    }
    assert!(machines.host("a").troubles().iter().any(|it| it.is_stuck && it.kind == TroubleKind::Poison));
    machines.apply(on(2, "a")).await;
    pass(10_000).await;
    assert_eq!([watermark("a"), watermark("b")], [Some(NOW), None]);
}
