//! What an error says about a request is true, whatever the network and the server do.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::support::*;
use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use quorate_base::{Host, Random};
use quorate_fakes::{MemoryNetwork, Weather};
use quorate_peer::*;
use tokio::time::{Instant, sleep};

/// How many calls each run makes.
const CALLS: u64 = 300;
/// How late an answer or error may be. The clock is paused, so nothing else takes time.
const LATE: Duration = Duration::from_millis(2);

/// Remembers how often each request was carried out, some of them after a while.
#[derive(Clone, Default)]
struct Record(Arc<Mutex<BTreeMap<u64, usize>>>);

impl Handler for Record {
    fn call(&self, request: Request) -> BoxFuture<'static, Result<Bytes, Refusal>> {
        let number = u64::from_le_bytes(request.body[..8].try_into().unwrap());
        *self.0.lock().unwrap().entry(number).or_default() += 1;
        Box::pin(async move {
            sleep(Duration::from_millis(number % 7 * 20)).await;
            Ok(request.body.clone())
        })
    }
}

fn below(dice: &dyn Random, limit: u64) -> u64 {
    dice.below(limit)
}

/// Cuts and mends the network, and lets the server stop, crash and start again.
async fn misfortune(network: &MemoryNetwork, dice: &dyn Random, record: &Record) {
    let start = |host: &Host| {
        let limits = Limits { calls_per_connection_max: 20, ..Limits::default() };
        endpoint(host, 2).listen(port(2), limits, Arc::new(record.clone())).unwrap()
    };
    let mut host = machine(network, 2);
    let mut server = start(&host);
    loop {
        sleep(Duration::from_millis(below(dice, 1000))).await;
        match below(dice, 6) {
            0 => network.cut(ip(1), ip(2)),
            1 => network.cut(ip(2), ip(1)),
            2 => {
                server.stop(Duration::from_millis(below(dice, 200))).await;
                server = start(&host);
            }
            3 => {
                drop(server);
                network.crash(ip(2));
                host = machine(network, 2);
                server = start(&host);
            }
            _ => network.mend(),
        }
    }
}

async fn run(seed: u64) -> [usize; 3] {
    let network = MemoryNetwork::new(seed);
    network.set_weather(Weather { lost_per_mille: 20, repeated_per_mille: 0, slow_per_mille: 50, slow_ms: 300 });
    let dice = Host::seeded(seed).random;
    let host = Host { random: dice.clone(), ..machine(&network, 1) };
    let endpoint = endpoint(&host, 1);
    let record = Record::default();
    let to = target(2, port(2));
    let calls = join_all((0..CALLS).map(|number| {
        let start = below(&*dice, 20_000);
        let time_limit = Duration::from_millis(1 + below(&*dice, 3000));
        let length = if number % 10 == 0 { below(&*dice, 500_000) } else { below(&*dice, 200) };
        let endpoint = &endpoint;
        let to = &to;
        async move {
            sleep(Duration::from_millis(start)).await;
            let mut request = number.to_le_bytes().to_vec();
            request.resize(8 + length as usize, number as u8);
            let deadline = Instant::now() + time_limit;
            let call = Call { kind: 1, is_urgent: number % 3 == 0, deadline, request: request.clone().into() };
            let answer = endpoint.call(to, call).await;
            assert!(Instant::now() <= deadline + LATE, "seed {seed}: call {number} was late: {answer:?}");
            answer.map(|answer| assert!(answer == request, "seed {seed}: call {number} got a different answer"))
        }
    }));
    let answers = tokio::select! {
        answers = calls => answers,
        () = misfortune(&network, &*dice, &record) => unreachable!(),
    };
    // Whatever is on its way may still arrive.
    network.mend();
    sleep(Duration::from_secs(10)).await;
    let done = record.0.lock().unwrap();
    let mut counts = [0; 3];
    for (number, answer) in (0..CALLS).zip(answers) {
        let times = done.get(&number).copied().unwrap_or(0);
        let (expected, kind) = match answer.as_ref().map_err(CallError::outcome) {
            Ok(()) => (1..=1, 0),
            Err(Outcome::NotTaken) => (0..=0, 1),
            Err(Outcome::Unknown) => (0..=1, 2),
        };
        assert!(expected.contains(&times), "seed {seed}: call {number} was carried out {times} times: {answer:?}");
        counts[kind] += 1;
    }
    counts
}

#[tokio::test(start_paused = true)]
async fn errors_tell_the_truth() {
    let mut counts = [0; 3];
    for seed in 0..15 {
        for (total, count) in counts.iter_mut().zip(run(seed).await) {
            *total += count;
        }
    }
    println!("answered, not taken, unknown: {counts:?}");
    // All three must occur often, or this says nothing.
    assert!(counts.iter().all(|count| *count > 500), "{counts:?}");
}
