//! Config entries in two datacenters. `far` is the primary, so the client agent's writes have the longest way.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_protocol::{
    Answer, Ask, Caller, ConfigQuery, ConfigRequest, Consistency, FederationReply, FederationRequest, Refusal, Reply,
};
use serde_json::{Value, json};

use super::datacenters::{CLIENT, FAR, federation_with};
use super::world::{SERVERS, World, newer, now, timed, until};

const KIND: &str = "service-defaults";

async fn federation() -> World {
    federation_with(|config| (config.connect, config.primary_datacenter) = (true, Some("far".into()))).await
}

async fn change(world: &World, node: u8, request: ConfigRequest) -> Result<bool, Refusal> {
    match world.serve(node, request.into()).await? {
        Reply::Configured(outcome) => Ok(outcome.is_done),
        other => panic!("{other:?}"),
    }
}

fn put(name: &str, protocol: &str, cas: Option<u64>) -> ConfigRequest {
    ConfigRequest::Put { entry: json!({"Kind": KIND, "Name": name, "Protocol": protocol}).to_string(), cas }
}

fn delete(cas: Option<u64>) -> ConfigRequest {
    ConfigRequest::Delete { kind: KIND.into(), name: "web".into(), cas }
}

fn web() -> Ask {
    now(ConfigQuery::Entry { kind: KIND.into(), name: "web".into() }.into(), Consistency::Default)
}

async fn read(world: &World, node: u8, ask: Ask) -> Value {
    let answered = world.ask(node, ask).await.unwrap();
    let Answer::Json(text) = &answered.answer.answer else { panic!("{answered:?}") };
    quorate_json::from_str(text).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_secondary_reads_its_own_writes_and_compares_its_own_indices() {
    let world = federation().await;
    let copies = world.serve(CLIENT, FederationRequest::Replication.into()).await.unwrap();
    let Reply::Federation(copies) = copies else { panic!("{copies:?}") };
    assert_eq!(*copies, FederationReply::Replication(Vec::new()), "there is nothing to copy");
    assert_eq!(change(&world, CLIENT, delete(None)).await, Ok(true));
    assert_eq!(change(&world, CLIENT, put("web", "http", Some(0))).await, Ok(true));
    let index = async |node| read(&world, node, web()).await["ModifyIndex"].as_u64();
    let here = index(CLIENT).await;
    let there = index(FAR).await;
    assert!(here.is_some() && here != there, "{here:?}");
    assert_eq!(change(&world, CLIENT, put("web", "grpc", there)).await, Ok(false));
    assert_eq!(change(&world, CLIENT, put("web", "grpc", here)).await, Ok(true));
    assert_eq!(change(&world, CLIENT, delete(here)).await, Ok(false));
    assert_eq!(change(&world, CLIENT, delete(index(CLIENT).await)).await, Ok(true));
    assert_eq!((index(CLIENT).await, index(FAR).await), (None, None));
}

#[tokio::test(start_paused = true)]
async fn concurrent_intentions_for_one_destination_are_all_kept() {
    let world = federation().await;
    let intention = |number| json!({"SourceName": format!("s{number}"), "DestinationName": "db", "Action": "allow"});
    let writes = (0..15).map(|it| change(&world, CLIENT, ConfigRequest::CreateIntention(intention(it).to_string())));
    assert_eq!(join_all(writes).await, vec![Ok(true); 15]);
    let all = now(ConfigQuery::Intentions { filter: String::new() }.into(), Consistency::Default);
    assert_eq!(read(&world, CLIENT, all).await.as_array().map(Vec::len), Some(15));
}

#[tokio::test(start_paused = true)]
async fn a_wait_sleeps_through_other_entries_and_outlasts_a_cut_link() {
    let world = federation().await;
    let wait = timed(read(&world, CLIENT, newer(web(), 1, Duration::from_secs(300))));
    let write = async {
        assert_eq!(change(&world, CLIENT, put("db", "tcp", None)).await, Ok(true));
        world.cut(FAR, &SERVERS);
        assert!(matches!(change(&world, CLIENT, put("db", "http", None)).await, Err(Refusal::Remote(_))));
        assert_eq!(change(&world, FAR, put("web", "http", None)).await, Ok(true));
        // This one is valid only with the last, and comes before it in a copy.
        let listener = json!({"Port": 80, "Protocol": "http", "Services": [{"Name": "web"}]});
        let entry = json!({"Kind": "ingress-gateway", "Name": "in", "Listeners": [listener]}).to_string();
        assert_eq!(change(&world, FAR, ConfigRequest::Put { entry, cas: None }).await, Ok(true));
        world.mend();
    };
    let ((entry, waited), ()) = tokio::join!(wait, write);
    assert!(entry["Protocol"] == "http" && waited < Duration::from_secs(60), "{entry} after {waited:?}");
}

#[tokio::test(start_paused = true)]
async fn entries_move_with_the_primary() {
    let world = federation().await;
    // Each move follows a write immediately. At the first, the copy has not even started.
    for (old, new, protocol) in [(FAR, CLIENT, "http"), (CLIENT, FAR, "grpc")] {
        assert_eq!(change(&world, old, put("web", protocol, None)).await, Ok(true));
        world.serve(new, FederationRequest::Promote.into()).await.unwrap();
        assert_eq!(read(&world, new, web()).await["Protocol"], protocol);
        assert_eq!(change(&world, old, delete(None)).await, Ok(true));
        assert_eq!([read(&world, old, web()).await, read(&world, new, web()).await], [Value::Null, Value::Null]);
    }
}

async fn intentions(world: &World) -> Result<(), Refusal> {
    world.ask(1, now(ConfigQuery::Rules("db".into()).into(), Consistency::Default)).await.map(drop)
}

#[tokio::test(start_paused = true)]
async fn a_secondary_that_never_heard_from_its_primary_does_not_authorize() {
    let world =
        World::start_with(|config, _| (config.connect, config.primary_datacenter) = (true, Some("far".into()))).await;
    let refusal = intentions(&world).await.unwrap_err();
    assert!(refusal.to_string().contains("have not arrived"), "{refusal}");
}

#[tokio::test(start_paused = true)]
async fn a_secondary_remembers_that_its_primary_has_no_entries_until_it_has_some() {
    let is_noted = |world: &World| {
        let view = world.node(1).reads().view_now(&Caller::anonymous(), Consistency::STALE);
        view.map(|view| view.empty_primary() == Some("far"))
    };
    let mut world = federation().await;
    until("it is stored", async || is_noted(&world) == Some(true)).await;
    // Without a WAN, it never gets a heartbeat.
    world.restart(1, |config, _| (config.connect, config.primary_datacenter) = (true, Some("far".into()))).await;
    until("it authorizes", async || intentions(&world).await.is_ok()).await;

    let world = federation().await;
    until("it is stored", async || is_noted(&world) == Some(true)).await;
    assert_eq!(change(&world, FAR, put("web", "http", None)).await, Ok(true));
    until("it is forgotten", async || is_noted(&world) == Some(false)).await;
}
