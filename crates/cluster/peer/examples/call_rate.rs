//! Measures how many small calls a second one connection carries, with one thread on each side, and the processor time
//! of each:
//!
//! `cargo run --release -p quorate-peer --example call_rate -- [CALLERS] [SECONDS]`

#![allow(clippy::disallowed_methods, reason = "a measurement needs the real clock and threads of its own")]

use std::sync::Arc;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use quorate_base::Host;
use quorate_base::metrics::Registry;
use quorate_peer::*;
use tokio::runtime::{Builder, Runtime};
use uuid::Uuid;

/// As long as a heartbeat.
const REQUEST: [u8; 64] = [7; 64];

struct Echo;

impl Handler for Echo {
    fn call(&self, request: Request) -> BoxFuture<'static, Result<Bytes, Refusal>> {
        Box::pin(async move { Ok(request.body.clone()) })
    }
}

fn endpoint(number: u128) -> Endpoint {
    let id = Uuid::from_u128(number);
    let name = number.to_string();
    let datacenter = "dc1".to_owned();
    let identity = Identity { id, name, datacenter, role: Role::Server, cluster: None };
    let tls = Tls::new(&Host::real(), TlsSettings::default()).expect("plain connections need no files");
    Endpoint::new(Host::real(), identity, Arc::new(tls), &Registry::default())
}

fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().expect("a runtime")
}

/// The processor time of the calling thread.
fn cpu() -> Duration {
    let statistics = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux reports processor time");
    let nanoseconds = statistics.split(' ').next().and_then(|text| text.parse().ok());
    Duration::from_nanos(nanoseconds.expect("a number"))
}

async fn measure(address: String, callers: usize, duration: Duration) -> usize {
    let endpoint = endpoint(1);
    let to = Target { id: Uuid::from_u128(2), name: None, address };
    let end = Instant::now() + duration;
    let callers = (0..callers).map(|_| async {
        let mut calls = 0;
        while Instant::now() < end {
            let deadline = tokio::time::Instant::now() + Duration::from_secs(5);
            let call = Call { kind: 1, is_urgent: false, deadline, request: Bytes::from_static(&REQUEST) };
            endpoint.call(&to, call).await.expect("an answer");
            calls += 1;
        }
        calls
    });
    join_all(callers).await.into_iter().sum()
}

fn main() {
    let mut arguments = std::env::args().skip(1).map(|text| text.parse::<u64>().expect("a number"));
    let callers = arguments.next().unwrap_or(256) as usize;
    let duration = Duration::from_secs(arguments.next().unwrap_or(3));
    let (address_sender, address) = mpsc::channel();
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let server = std::thread::spawn(move || {
        runtime().block_on(async {
            let at = "127.0.0.1:0".parse().expect("an address");
            let server = endpoint(2).listen(at, Limits::default(), Arc::new(Echo)).expect("a free port");
            address_sender.send(server.address().to_string()).expect("the main thread waits");
            let _ = stopped.await;
        });
        cpu()
    });
    let address = address.recv().expect("the server starts");
    let calls = runtime().block_on(measure(address, callers, duration));
    let caller_cpu = cpu();
    drop(stop);
    let server_cpu = server.join().expect("the server ends");
    let each = |cpu: Duration| cpu.as_secs_f64() * 1e6 / calls as f64;
    println!(
        "{callers} callers: {:.0} calls/s; processor time of a call: {:.2} µs calling, {:.2} µs answering",
        calls as f64 / duration.as_secs_f64(),
        each(caller_cpu),
        each(server_cpu)
    );
}
