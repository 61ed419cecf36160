//! Sidecars and central defaults through reloads and restarts.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_agent::{Agent, AgentError, ServiceDefinition};
use quorate_fakes::FaultyDisk;

use crate::agent::{disk, start};
use crate::support::{Held, Memory, check, service};

/// With a check of its own, nothing connects to the sidecar's port.
fn with_sidecar(name: &str) -> quorate_api::ServiceDefinition {
    service(&format!(r#"{{"Name":"{name}","Connect":{{"SidecarService":{{"Check":{{"TTL":"1h"}}}}}}}}"#))
}

fn files(names: &[&str]) -> Vec<ServiceDefinition> {
    names.iter().map(|name| with_sidecar(name).try_into().unwrap()).collect()
}

fn mesh() -> Memory {
    let catalog = Memory::default();
    catalog.with(|held| held.has_mesh = true);
    catalog
}

fn port(agent: &Agent, name: &str) -> Option<i64> {
    agent.look(|machine| Some(machine.services().get(&*format!("{name}-sidecar-proxy"))?.service.port))
}

/// Starts again, while no server can be reached.
async fn restart(agent: &Agent, disk: &Arc<FaultyDisk>, names: &[&str]) -> Agent {
    agent.settle().await;
    let catalog = Memory::default();
    catalog.with(|held| held.is_away = true);
    start(disk, &catalog, files(names), Vec::new())
}

#[tokio::test]
async fn ports_stay_through_reloads_and_restarts() {
    let disk = disk();
    let agent = start(&disk, &mesh(), files(&["c"]), Vec::new());
    agent.register_service(with_sidecar("d"), false).await.unwrap();
    assert_eq!(agent.replace_files(files(&["b", "c"]), Vec::new()), []);
    let agent = restart(&agent, &disk, &["a", "b", "c"]).await;
    assert_eq!(["c", "d", "b", "a"].map(|name| port(&agent, name).unwrap()), [21_000, 21_001, 21_002, 21_003]);

    agent.deregister_service("d").await.unwrap();
    let alone = service(r#"{"Name":"a"}"#).try_into().unwrap();
    assert_eq!(agent.replace_files([files(&["b"]), vec![alone]].concat(), Vec::new()), []);
    assert_eq!(["a", "b", "c", "d"].map(|name| port(&agent, name)), [None, Some(21_002), None, None]);
    restart(&agent, &disk, &[]).await.settle().await;
    assert_eq!(quorate_base::Disk::list(&*disk, "/data/agent".as_ref()).unwrap(), Vec::<String>::new());
}

#[tokio::test]
async fn concurrent_registrations_get_different_ports_until_none_is_left() {
    let agent = start(&disk(), &mesh(), Vec::new(), Vec::new());
    let names: Vec<String> = (0..256).map(|number| format!("s{number}")).collect();
    let registrations = names.iter().map(|name| agent.register_service(with_sidecar(name), false));
    futures_util::future::try_join_all(registrations).await.unwrap();
    assert_eq!(names.iter().filter_map(|name| port(&agent, name)).collect::<BTreeSet<_>>().len(), names.len());
    let refused = agent.register_service(with_sidecar("late"), false).await;
    assert_eq!(refused, Err(AgentError::SidecarPortsUsedUp(21_000, 21_255)));
    assert!(!agent.look(|machine| machine.services().contains_key("late")));
}

#[tokio::test]
async fn sidecars_wait_until_the_servers_have_a_mesh() {
    let catalog = Memory::default();
    let extra = check(r#"{"Name":"extra","ServiceID":"a-sidecar-proxy","TTL":"1h"}"#).try_into().unwrap();
    let agent = start(&disk(), &catalog, files(&["a", "gone"]), vec![extra]);
    agent.deregister_service("gone").await.unwrap();
    let refused = agent.register_service(with_sidecar("b"), false).await;
    assert!(matches!(refused, Err(AgentError::Definition(_))), "{refused:?}");
    assert!(agent.look(|machine| machine.services().keys().map(|id| &**id).eq(["a"])));
    catalog.with(|held| held.has_mesh = true);
    catalog.until("the sidecar", |held| held.services.len() == 2 && held.checks.contains_key("extra")).await;
    assert_eq!(agent.services().0.len(), 2);
}

#[tokio::test]
async fn a_refused_sidecar_takes_its_service_with_it() {
    let agent = start(&disk(), &mesh(), Vec::new(), Vec::new());
    let body = r#"{"Name":"a","Connect":{"SidecarService":{"Check":{"CheckID":"serfHealth","TTL":"1h"}}}}"#;
    assert_eq!(agent.register_service(service(body), false).await, Err(AgentError::Protected("serfHealth".into())));
    assert!(agent.look(|machine| machine.services().is_empty()));
}

#[tokio::test]
async fn defaults_are_followed_and_survive_a_restart() {
    let disk = disk();
    let catalog = mesh();
    let agent = start(&disk, &catalog, files(&["a"]), Vec::new());
    agent.register_service(with_sidecar("b"), false).await.unwrap();
    let merged = |held: &Held| held.services.values().filter(|service| service.proxy.json().contains("grpc")).count();
    let grpc = r#"{"Service":{"Protocol":"grpc"}}"#;
    for (defaults, count) in [(grpc, 2), ("{}", 0), (grpc, 2)] {
        catalog.with(|held| held.defaults = defaults);
        catalog.until("the defaults", |held| merged(held) == count).await;
    }
    let services = |agent: &Agent| agent.services().0.values().map(|entry| entry.service.clone()).collect::<Vec<_>>();
    assert_eq!(services(&restart(&agent, &disk, &["a"]).await), services(&agent));
}

#[tokio::test]
async fn gateways_get_the_defaults_of_proxies() {
    let catalog = mesh();
    catalog.with(|held| held.defaults = r#"{"Global":{"Config":{"a":1,"b":1}}}"#);
    let of_file = service(r#"{"Name":"door","Kind":"ingress-gateway"}"#).try_into().unwrap();
    let agent = start(&disk(), &catalog, vec![of_file], Vec::new());
    let body = r#"{"Name":"edge","Kind":"mesh-gateway","Port":1,"Proxy":{"Config":{"b":2}}}"#;
    agent.register_service(service(body), false).await.unwrap();
    let config = |held: &Held, id: &str| {
        let proxy = held.services.get(id).and_then(|service| quorate_json::value(service.proxy.json()).ok());
        proxy.unwrap_or_default()["Config"].take()
    };
    let expected = [serde_json::json!({"a": 1, "b": 1}), serde_json::json!({"a": 1, "b": 2})];
    catalog.until("the defaults", |held| ["door", "edge"].map(|id| config(held, id)) == expected).await;
    catalog.with(|held| held.defaults = "{}");
    catalog.until("no defaults", |held| held.services["door"].proxy.json().is_empty()).await;
}
