//! Limits hold, and client agents can't keep the servers from each other.

use std::time::Duration;

use crate::support::*;
use futures_util::future::join_all;
use quorate_base::Host;
use quorate_fakes::MemoryNetwork;
use quorate_peer::*;
use tokio::time::sleep;

fn agent(host: &Host, number: u8) -> Endpoint {
    with_identity(host, Identity { role: Role::Client, ..identity(number) })
}

#[tokio::test(start_paused = true)]
async fn connections_of_agents_leave_room_for_servers() {
    let network = MemoryNetwork::new(1);
    let agents = machine(&network, 1);
    let other = machine(&network, 3);
    let callee = machine(&network, 2);
    let (_server, _) = serve(&callee, 2, Limits { connections_max: 3, ..Limits::default() });
    let agents = (10..13).map(|number| agent(&agents, number)).collect::<Vec<_>>();
    let to = target(2, port(2));
    for agent in &agents {
        assert!(agent.call(&to, call(ECHO, "")).await.is_ok());
    }
    let error = agent(&other, 13).call(&to, call(ECHO, "")).await.unwrap_err().to_string();
    let expected =
        "10.0.0.2:8300: the connection was refused: this server has 3 connections, which is the limit; try another one";
    assert_eq!(error, expected);
    assert_eq!(endpoint(&other, 3).call(&to, call(ECHO, "server")).await, Ok("server".into()));
}

#[tokio::test(start_paused = true)]
async fn too_many_connections_of_an_address_are_refused_in_words() {
    let network = MemoryNetwork::new(2);
    let caller = machine(&network, 1);
    let callee = machine(&network, 2);
    let (_server, _) = serve(&callee, 2, Limits { connections_per_address_max: 1, ..Limits::default() });
    let one = endpoint(&caller, 1);
    let other = endpoint(&caller, 3);
    assert!(one.call(&target(2, port(2)), call(ECHO, "")).await.is_ok());
    let error = other.call(&target(2, port(2)), call(ECHO, "")).await.unwrap_err().to_string();
    let expected = "10.0.0.2:8300: the connection was refused: 10.0.0.1 has 1 connections, which is the limit";
    assert_eq!(error, expected);
}

#[tokio::test(start_paused = true)]
async fn parked_calls_of_agents_leave_room_for_heartbeats() {
    let network = MemoryNetwork::new(3);
    let agents = machine(&network, 1);
    let other = machine(&network, 3);
    let callee = machine(&network, 2);
    let (_server, answers) = serve(&callee, 2, Limits { calls_max: 100, ..Limits::default() });
    let agent = agent(&agents, 10);
    let to = target(2, port(2));
    let parked = join_all((0..100).map(|_| agent.call(&to, call(SILENT, ""))));
    let others = async {
        sleep(Duration::from_secs(1)).await;
        assert_eq!(answers.running(), 100);
        let refused = agent.call(&to, call(ECHO, "")).await.unwrap_err();
        let expected = "100 calls are in progress at this server, which is the limit; try again later";
        assert_eq!((refused.to_string().as_str(), refused.outcome()), (expected, Outcome::NotTaken));
        let heartbeat = Call { is_urgent: true, ..call(ECHO, "beat") };
        assert_eq!(endpoint(&other, 3).call(&to, heartbeat).await, Ok("beat".into()));
    };
    tokio::select! {
        _ = parked => unreachable!(),
        () = others => {}
    }
}
