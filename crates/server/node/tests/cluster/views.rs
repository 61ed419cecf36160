//! What a client agent answers by itself.

use std::time::Duration;

use quorate_node::{Subject, View};
use quorate_protocol::{Answer, Ask, Caller, Consistency, FilterText, HealthQuery, NodeMeta, Query, Tags};
use quorate_state::{Deregistration, Node, Operation, Reach, Registration, Service};

use crate::cluster::world::*;

fn register(node: &str, service: &str) -> Operation {
    let node = Node { name: node.into(), address: "10.1.0.1".into(), ..Node::default() };
    let service = Service { name: service.into(), ..Service::default() };
    Operation::Register(Box::new(Registration { node, service: Some(service), ..Registration::default() }))
}

fn health(consistency: Consistency) -> Ask {
    let query = HealthQuery {
        service: "Web".into(),
        tags: Tags::default(),
        only_passing: true,
        is_imported: false,
        meta: NodeMeta::default(),
        filter: FilterText::default(),
    };
    now(Query::Health(Box::new(query)), consistency)
}

fn at_most(seconds: u64) -> Consistency {
    Consistency::Stale(Some(Duration::from_secs(seconds)))
}

/// What a client agent knows now.
fn view(world: &World, client: u8) -> View {
    world.node(client).reads().view_now(&Caller::anonymous(), Consistency::STALE).expect("it takes no waiting")
}

/// How many instances of a service a client agent knows of; `None` if it has no view of the service.
fn known(world: &World, client: u8, service: &str) -> Option<usize> {
    Some(view(world, client).edition_of_service(service)?.0.instances(service).count())
}

#[tokio::test(start_paused = true)]
async fn a_service_is_followed_once_it_was_asked_for() {
    let world = World::start().await;
    world.propose(5, register("one", "web")).await;
    assert_eq!(known(&world, 4, "web"), None);
    let subjects = vec![Subject::service("WEB"), Subject::node("one"), Subject::Address([10, 1, 0, 1].into())];
    let learnt = world.node(4).reads().complete(view(&world, 4), Consistency::STALE, subjects).await.unwrap();
    assert_eq!(learnt.edition_of_service("web").map(|(state, _)| state.instances("web").count()), Some(1));
    assert!(learnt.about_node("One").is_some_and(|state| state.node("one").is_some()));
    assert_eq!(
        learnt.about_address([10, 1, 0, 1].into()).map(|state| state.nodes_at([10, 1, 0, 1].into()).count()),
        Some(1)
    );
    let index = view(&world, 4).index();
    for (node, count) in [("two", 2), ("three", 3)] {
        world.propose(5, register(node, "web")).await;
        let ((), lag) = timed(until("it is known", async || known(&world, 4, "web") == Some(count))).await;
        assert!(lag < Duration::from_millis(50), "{lag:?}");
    }
    let gone = Deregistration { node: "one".into(), ..Deregistration::default() };
    world.propose(5, Operation::Deregister(gone)).await;
    until("it is gone", async || known(&world, 4, "web") == Some(2)).await;
    until("it is gone", async || view(&world, 4).about_node("one").is_some_and(|state| state.node("one").is_none()))
        .await;
    assert!(view(&world, 4).index() > index);
}

#[tokio::test(start_paused = true)]
async fn the_proxies_of_a_service_are_followed_apart_from_its_instances() {
    let world = World::start().await;
    world.propose(5, register("one", "web")).await;
    world
        .node(4)
        .reads()
        .complete(view(&world, 4), Consistency::STALE, vec![Subject::instances(Reach::Mesh, "Web")])
        .await
        .unwrap();
    let proxies = || Some(view(&world, 4).edition_of(Reach::Mesh, "web")?.0.mesh_instances("web").count());
    assert_eq!(proxies(), Some(0));
    for (destination, count) in [("web", 1), ("db", 0)] {
        let Operation::Register(mut registration) = register("one", "sidecar") else { panic!("a registration") };
        let sidecar = registration.service.as_mut().unwrap();
        sidecar.kind = "connect-proxy".into();
        sidecar.proxy = quorate_mesh::parts::read(format!(r#"{{"DestinationServiceName":"{destination}"}}"#));
        world.propose(5, Operation::Register(registration)).await;
        until("it is known", async || proxies() == Some(count)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn stale_queries_are_answered_without_servers_for_as_long_as_they_allow() {
    let world = World::start().await;
    world.propose(5, register("one", "web")).await;
    let count = async |consistency| {
        let answered = world.ask(4, health(consistency)).await.ok()?;
        let Answer::Health(instances) = &answered.answer.answer else { panic!("{answered:?}") };
        Some((instances.len(), answered.freshness))
    };
    let (instances, fresh) = count(Consistency::STALE).await.expect("it is answered");
    assert_eq!((instances, fresh.known_leader, fresh.last_contact_ms), (1, true, 0));
    SERVERS.iter().for_each(|server| world.kill(*server));
    tokio::time::sleep(Duration::from_secs(60)).await;
    let (instances, old) = count(at_most(100)).await.expect("it is answered");
    assert_eq!((instances, old.known_leader), (1, false));
    assert!((55_000..70_000).contains(&old.last_contact_ms), "{old:?}");
    for consistency in [at_most(30), Consistency::Default, Consistency::Consistent] {
        let (answer, waited) = timed(count(consistency)).await;
        assert!(answer.is_none() && waited < Duration::from_secs(1), "{consistency:?} {waited:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn views_follow_a_rebuilt_cluster_with_smaller_indices() {
    let mut world = World::start().await;
    for number in 0..50 {
        world.propose(5, register(&format!("web-{number}"), "web")).await;
    }
    world.ask(4, health(Consistency::STALE)).await.unwrap();
    until("all are known", async || known(&world, 4, "web") == Some(50)).await;
    SERVERS.iter().for_each(|server| world.kill(*server));
    tokio::time::sleep(Duration::from_secs(60)).await;
    for server in SERVERS {
        world.wipe(server, SERVERS.len()).await;
    }
    until("the agent is back", async || world.write(4, "a", "1").await.is_ok()).await;
    let ((), took) = timed(until("none is known", async || known(&world, 4, "web").unwrap_or(0) == 0)).await;
    assert!(took < Duration::from_secs(5), "{took:?}");
}
