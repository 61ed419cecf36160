//! Windows and joins against a naive computation over all events, with random disorder, idleness and restarts.

use std::collections::BTreeMap;

use fastrand::Rng;
use quorate_grid::hosts::OnDeath;
use quorate_grid::time::{Clock, Progress, Side, Time, Timed, Window, Windows, Within};
use quorate_grid::{Builder, Descriptor, KeyHash, Runner, Signals, StaticSystem};
use serde::{Deserialize, Serialize};

use super::ms;
use crate::machines::{Machines, in_time, pass};

const SOURCES: [&str; 2] = ["left", "right"];
const PARTITIONS: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Event {
    number: u32,
    source: usize,
    key: u8,
    time: Time,
}

/// The numbers of a left event and of its partner.
type Pair = (u32, Option<u32>);

#[derive(Clone, Copy, Debug)]
struct Settings {
    lag: Time,
    size: Time,
    step: Time,
    offset: Time,
    lateness: Time,
    before: Time,
    after: Time,
}

struct Case {
    settings: Settings,
    system: StaticSystem,
    /// In parts, between which hosts may die.
    inputs: Vec<Signals>,
    /// Each with the watermark that it should meet.
    events: Vec<(Event, Time)>,
}

fn event_of(side: &Side<Event, Event>) -> Event {
    let (Side::Left(event) | Side::Right(event)) = side;
    *event
}

fn system(Settings { lag, size, step, offset, lateness, before, after }: Settings) -> StaticSystem {
    let system = Builder::new("batch");
    let [left, right] = SOURCES.map(|name| {
        let progress = system.input(&format!("{name} progress")).crosses();
        let clock = Clock::new(|event: &Event| event.time, ms(lag));
        system.input(name).crosses().event_time(&format!("{name} clock"), clock, progress)
    });
    let both = left.merge_sides("both", right);
    let rejected = |name| system.output::<u32>(&format!("{name} rejected")).crosses();
    let fixed = Windows::sliding(ms(size), ms(step)).offset(ms(offset));
    for (name, windows) in [("fixed", fixed), ("session", Windows::session(ms(size)))] {
        let (results, late) = both.partition_timed(
            name,
            2,
            |it| KeyHash::of(&event_of(it).key),
            |group| {
                let windows =
                    group.window("open", windows.clone(), |it| event_of(it).key).allowed_lateness(ms(lateness));
                windows.aggregate(|it| vec![event_of(&it).number], Extend::extend)
            },
        );
        results.to(system.output(&format!("{name} results")).crosses());
        late.map(|it| event_of(&it.event).number).to(rejected(name));
    }
    let interval =
        both.join("interval", Within::interval(ms(before), ms(after)), |it| it.key, |it| it.key).left_outer();
    let window = both.join("window", Within::window(ms(size)), |it| it.key, |it| it.key).inner();
    let window = (window.0.map(|it| it.map(|(left, right)| (left, Some(right)))), window.1);
    for (name, (pairs, late)) in [("interval", interval), ("window", window)] {
        let numbers = pairs.map(|it| it.map(|(left, right)| (left.number, right.map(|it| it.number))));
        numbers.to(system.output::<Timed<Pair>>(&format!("{name} results")).crosses());
        late.map(|it| event_of(&it.event).number).to(rejected(name));
    }
    system.build().unwrap()
}

/// Follows the slowest input that is not idle, or else the fastest.
#[derive(Clone, Copy)]
struct NaiveWatermark {
    inputs: [(Time, bool); 2],
    time: Time,
}

impl NaiveWatermark {
    const NEW: Self = Self { inputs: [(Time::MIN, false); 2], time: Time::MIN };

    fn set(&mut self, input: usize, time: Time, is_idle: bool) {
        self.inputs[input] = (self.inputs[input].0.max(time), is_idle);
        let slowest = self.inputs.iter().filter(|it| !it.1).map(|it| it.0).min();
        self.time = self.time.max(slowest.unwrap_or(self.inputs[0].0.max(self.inputs[1].0)));
    }
}

impl Case {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let size = rng.i64(1..14);
        let settings = Settings {
            lag: rng.i64(0..8),
            size,
            step: if rng.u8(..4) == 0 { size } else { rng.i64(1..=size) },
            offset: rng.i64(0..20),
            lateness: rng.i64(-8..12).max(0),
            before: rng.i64(0..8),
            after: rng.i64(0..8),
        };
        let mut case = Self { settings, system: system(settings), inputs: vec![Signals::new()], events: Vec::new() };
        for source in 0..SOURCES.len() {
            (0..PARTITIONS).for_each(|partition| case.report(source, Progress::Partition(partition as u16)));
        }
        let (mut clocks, mut merged) = ([NaiveWatermark::NEW; 2], NaiveWatermark::NEW);
        for now in -40..60 {
            let (source, partition) = (rng.usize(..SOURCES.len()), rng.usize(..PARTITIONS));
            let clock = &mut clocks[source];
            let is_idle = rng.u8(..3) == 0;
            if is_idle {
                case.report(source, Progress::Idle(partition as u16));
                clock.set(partition, Time::MIN, true);
            } else {
                let disorder = rng.i64(1..30);
                let time = now - rng.i64(0..disorder);
                let event = Event { number: case.events.len() as u32, source, key: rng.u8(..3), time };
                case.events.push((event, merged.time));
                case.report(source, Progress::Partition(partition as u16));
                let input = case.system.port(&format!("/{}", SOURCES[source])).unwrap();
                case.inputs.last_mut().unwrap().push(input, event);
                clock.set(partition, time - settings.lag, false);
            }
            merged.set(source, clock.time, clock.inputs.iter().all(|it| it.1));
            case.inputs.extend((rng.u8(..25) == 0).then(Signals::new));
        }
        (0..SOURCES.len()).for_each(|source| case.report(source, Progress::End));
        case
    }

    fn report(&mut self, source: usize, progress: Progress) {
        let input = self.system.port(&format!("/{} progress", SOURCES[source])).unwrap();
        self.inputs.last_mut().unwrap().push(input, progress);
    }

    fn results<T: quorate_grid::Value>(&self, outputs: &Signals, name: &str) -> Vec<T> {
        outputs.on(self.system.port(&format!("/{name} results")).unwrap()).to_vec()
    }

    /// Checks that exactly the other events were rejected. Returns how many those are.
    fn check_rejected(&self, outputs: &Signals, name: &str, taken: &[Event]) -> usize {
        let others = self.events.iter().filter(|it| !taken.contains(&it.0)).map(|it| it.0.number);
        let rejected = outputs.on::<u32>(self.system.port(&format!("/{name} rejected")).unwrap());
        assert_eq!(rejected, Vec::from_iter(others), "{name}: {:?}", self.settings);
        rejected.len()
    }

    /// A window has one result with the events that were on time, and a further one after each that was not.
    fn check_fixed(&self, outputs: &Signals) -> usize {
        let Settings { size, step, offset, lateness, .. } = self.settings;
        let (mut expected, mut taken) = (BTreeMap::<_, Vec<Vec<u32>>>::new(), Vec::new());
        for &(event, watermark) in &self.events {
            let starts = (event.time - size + 1..=event.time).filter(|start| (start - offset) % step == 0);
            for start in starts.filter(|start| start + size + lateness > watermark) {
                let results = expected.entry((event.key, start, start + size)).or_default();
                let earlier = if start + size > watermark { results.pop() } else { results.last().cloned() };
                results.push([earlier.unwrap_or_default(), vec![event.number]].concat());
                taken.push(event);
            }
        }
        let mut found = BTreeMap::<_, Vec<_>>::new();
        for Window { key, start, end, value } in self.results::<Window<u8, Vec<u32>>>(outputs, "fixed") {
            found.entry((key, start, end)).or_default().push(value);
        }
        assert_eq!(found, expected, "{:?}", self.settings);
        self.check_rejected(outputs, "fixed", &taken);
        expected.values().map(|results| results.len() - 1).sum()
    }

    /// The results that no later one replaces are the sessions of all events that were taken.
    fn check_sessions(&self, outputs: &Signals) -> usize {
        let Settings { size: gap, lateness, .. } = self.settings;
        let mut taken = Vec::new();
        for &(event, watermark) in &self.events {
            let is_kept =
                |it: &Window<u8, _>| it.key == event.key && it.start <= event.time && it.end + lateness > watermark;
            if event.time + lateness >= watermark || sessions(&taken, gap).iter().any(is_kept) {
                taken.push(event);
            }
        }
        let (all, mut found) = (self.results::<Window<u8, Vec<u32>>>(outputs, "session"), Vec::<Window<_, _>>::new());
        for mut session in all.clone() {
            found.retain(|it| it.key != session.key || it.start < session.start || session.end < it.end);
            session.value.sort_unstable();
            found.push(session);
        }
        found.sort();
        assert_eq!(found, sessions(&taken, gap), "{:?}", self.settings);
        self.check_rejected(outputs, "session", &taken);
        all.len() - found.len()
    }

    fn check_joins(&self, outputs: &Signals) -> usize {
        let Settings { size, before, after, .. } = self.settings;
        let last_of_window = |event: Event| event.time.div_euclid(size) * size + size - 1;
        let interval = self.check_join(
            outputs,
            "interval",
            |event| event.time,
            |left, right| match right {
                Some(right) => (-before..=after).contains(&(right.time - left.time)).then(|| left.time.max(right.time)),
                None => Some(left.time + after),
            },
        );
        interval
            + self.check_join(outputs, "window", last_of_window, |left, right| {
                Some(last_of_window(right?)).filter(|time| *time == last_of_window(left))
            })
    }

    /// An event is late after its `deadline`. `time` is that of the result for a pair or a single event, if they have one.
    fn check_join(
        &self,
        outputs: &Signals,
        name: &str,
        deadline: impl Fn(Event) -> Time,
        time: impl Fn(Event, Option<Event>) -> Option<Time>,
    ) -> usize {
        let taken = Vec::from_iter(self.events.iter().filter(|it| deadline(it.0) >= it.1).map(|it| it.0));
        let mut expected = Vec::new();
        for &left in taken.iter().filter(|it| it.source == 0) {
            let result = |right: Option<Event>| Some(((left.number, right.map(|it| it.number)), time(left, right)?));
            let rights = taken.iter().filter(|it| it.source == 1 && it.key == left.key);
            let pairs = Vec::from_iter(rights.filter_map(|right| result(Some(*right))));
            expected.extend(if pairs.is_empty() { Vec::from_iter(result(None)) } else { pairs });
        }
        let (mut found, mut watermark) = (Vec::new(), Time::MIN);
        for signal in self.results::<Timed<Pair>>(outputs, name) {
            match signal {
                Timed::Event(time, pair) => {
                    assert!(time >= watermark, "{name}: a watermark has overtaken {pair:?}");
                    found.push((pair, time));
                }
                Timed::Watermark(time) => watermark = time,
                Timed::Idle => {}
            }
        }
        found.sort_unstable();
        assert_eq!(found, expected, "{name}: {:?}", self.settings);
        self.check_rejected(outputs, name, &taken)
    }

    /// Returns how many further results windows and sessions have had, and how many events the joins have rejected.
    fn check(&self, outputs: &Signals) -> [usize; 3] {
        assert_eq!(outputs.errors(), []);
        [self.check_fixed(outputs), self.check_sessions(outputs), self.check_joins(outputs)]
    }
}

fn sessions(events: &[Event], gap: Time) -> Vec<Window<u8, Vec<u32>>> {
    let mut events = events.to_vec();
    events.sort_by_key(|it| (it.key, it.time));
    let session = |events: &[Event]| {
        let mut value = Vec::from_iter(events.iter().map(|it| it.number));
        value.sort_unstable();
        Window { key: events[0].key, start: events[0].time, end: events[events.len() - 1].time + gap, value }
    };
    events.chunk_by(|one, next| one.key == next.key && next.time - one.time < gap).map(session).collect()
}

/// `LONG=1` multiplies the seeds.
fn seeds(count: u64) -> std::ops::Range<u64> {
    0..if std::env::var_os("LONG").is_some() { 30 * count } else { count }
}

#[test]
fn the_reference_runner_has_the_results_of_a_batch() {
    let mut seen = [0; 3];
    for case in seeds(120).map(Case::new) {
        let (mut runner, mut outputs) = (Runner::new(&case.system), Signals::new());
        case.inputs.iter().for_each(|part| outputs.append(runner.run(part.clone())));
        seen.iter_mut().zip(case.check(&outputs)).for_each(|(sum, count)| *sum += count);
    }
    assert!(seen.iter().all(|count| *count > 100), "further windows, further sessions, late for joins: {seen:?}");
}

#[tokio::test(start_paused = true)]
async fn hosts_that_restart_have_the_results_of_a_batch() {
    for seed in seeds(5) {
        let (case, mut rng) = (Case::new(seed), Rng::with_seed(seed));
        let mut machines = Machines::start(&case.system, seed, &["a", "b"]).await;
        machines.apply(Descriptor::new(1, "b", OnDeath::Wait).snapshots(ms(200))).await;
        let (inlet, outlet) = machines.host("a").open();
        for part in &case.inputs {
            inlet.send_all(part.clone()).await.unwrap();
            in_time(inlet.quiescent()).await.unwrap();
            // Sometimes too short for a snapshot, so that signals are run again.
            pass(rng.u64(..600)).await;
            machines.kill("b");
            machines.boot("b").await;
        }
        drop(inlet);
        case.check(&in_time(outlet.collect()).await.unwrap());
    }
}
