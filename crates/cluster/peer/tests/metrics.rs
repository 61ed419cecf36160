//! What an operator can see.

use std::time::Duration;

use crate::support::*;
use quorate_base::metrics::{Registry, Value, help};
use quorate_fakes::MemoryNetwork;
use quorate_peer::*;
use tokio::time::{Instant, sleep, timeout};

/// All metrics that are not 0, by name and labels: totals, or how often something was timed.
fn read(registry: &Registry) -> Vec<String> {
    let mut lines = Vec::new();
    for reading in registry.read().readings {
        let value = match reading.value {
            Value::Counter { total, .. } => total,
            Value::Gauge(value) => value,
            Value::Sample { count, .. } => count as f64,
        };
        assert_ne!(help(reading.name.name), reading.name.name, "nothing explains it");
        let labels: String = reading.name.labels.iter().map(|(_, value)| format!(" {value}")).collect();
        if value != 0.0 && reading.name.name != "quorate.peer.bytes" {
            lines.push(format!("{}{labels}: {value}", reading.name.name));
        }
    }
    lines
}

#[tokio::test(start_paused = true)]
async fn calls_are_counted_on_both_sides_by_how_they_ended() {
    let network = MemoryNetwork::new(1);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    let here = Registry::default();
    let there = Registry::default();
    let agent = Identity { role: Role::Client, ..identity(1) };
    let agent = Endpoint::new(caller.clone(), agent, plain(&caller), &here);
    let server = Endpoint::new(callee.clone(), identity(2), plain(&callee), &there);
    let (_listening, _) = listen(&server, 2, Limits::default());
    let to = target(2, port(2));
    for _ in 0..2 {
        agent.call(&to, call(ECHO, "")).await.unwrap();
    }
    agent.call(&to, Call { is_urgent: true, ..call(ECHO, "") }).await.unwrap();
    agent.call(&to, call(99, "")).await.unwrap_err();
    let deadline = Instant::now() + Duration::from_secs(1);
    agent.call(&to, Call { deadline, ..call(SILENT, "") }).await.unwrap_err();
    timeout(Duration::from_secs(1), agent.call(&to, call(SILENT, ""))).await.unwrap_err();
    agent.call(&target(3, port(2)), call(ECHO, "")).await.unwrap_err();
    sleep(Duration::from_secs(1)).await;
    let expected = [
        "consul.client.rpc: 7",
        "consul.client.rpc.failed: 4",
        "quorate.peer.call false: 2",
        "quorate.peer.call true: 1",
        "quorate.peer.connections out: 1",
        "quorate.peer.failed_calls cancelled: 1",
        "quorate.peer.failed_calls refused: 1",
        "quorate.peer.failed_calls timed_out: 1",
        "quorate.peer.failed_calls unreachable: 1",
    ];
    assert_eq!(read(&here), expected);
    let expected = [
        "consul.rpc.accept_conn: 2",
        "quorate.peer.connections in: 1",
        "quorate.peer.failed_requests cancelled: 2",
        "quorate.peer.failed_requests refused: 1",
        "quorate.peer.request false: 2",
        "quorate.peer.request true: 1",
    ];
    assert_eq!(read(&there), expected);
}
