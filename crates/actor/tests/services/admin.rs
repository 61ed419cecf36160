//! The admin endpoint, through a real socket.

use std::time::Duration;

use quorate_actor::admin::{Admin, AdminError};
use quorate_actor::cluster::membership::Settings;
use quorate_actor::cluster::providers::Test;
use quorate_actor::cluster::{ClusterBuilder, Kind};
use quorate_actor::remote::{Block, Protocol};
use quorate_actor::testkit::PATIENCE;
use quorate_actor::{Actor, Context, Failure};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::services::members::{Member, until};

#[derive(Protocol)]
enum Work {
    Pile,
}

/// Never gets to its mailbox.
struct Idler;

impl Actor for Idler {
    type Message = Work;

    async fn started(&mut self, _: &mut Context<Self>) -> Result<(), Failure> {
        std::future::pending().await
    }

    async fn receive(&mut self, _: &mut Context<Self>, _: Work) -> Result<(), Failure> {
        Ok(())
    }
}

fn with_idlers(member: ClusterBuilder) -> ClusterBuilder {
    // Real sockets need a real clock, and a machine that stalls must not end these activations.
    let settings = Settings { lease: PATIENCE, ..Settings::default() };
    member.settings(settings).kind(Kind::new("idler", |_| Idler)).kind(Kind::new("\"odd\"", |_| Idler))
}

async fn start() -> (Member, Admin) {
    let member = Member::start(&Test::new(), with_idlers).await;
    let admin = listen(&member).await;
    (member, admin)
}

async fn listen(member: &Member) -> Admin {
    Admin::listen(member, "127.0.0.1:0".parse().unwrap()).await.unwrap()
}

/// The status and the body of the answer.
async fn request(admin: &Admin, line: &str, host: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(admin.address()).await.unwrap();
    stream.write_all(format!("{line} HTTP/1.1\r\nHost: {host}\r\n\r\n").as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    (answer[9..12].parse().unwrap(), answer.split_once("\r\n\r\n").unwrap().1.to_owned())
}

async fn get(admin: &Admin, path: &str) -> Value {
    let (status, body) = request(admin, &format!("GET {path}"), "localhost:1").await;
    assert_eq!(status, 200, "{body}");
    quorate_json::from_str(&body).unwrap()
}

fn column(rows: &Value, name: &str) -> Value {
    rows.as_array().unwrap().iter().map(|row| row[name].clone()).collect()
}

async fn pile(member: &Member, kind: &str, identity: &str, count: usize) {
    for _ in 0..count {
        member.address(kind, identity).tell(Work::Pile).await.unwrap();
    }
    until(|| member.activations().iter().any(|it| it.identity == identity && it.kind == kind)).await;
}

#[tokio::test]
async fn it_lists_members_kinds_and_blocks() {
    let mut members = Member::many(2, &Test::new(), with_idlers).await;
    let admin = listen(&members[0]).await;
    let view = get(&admin, "/members").await;
    assert_eq!((&view["me"], view["members"].as_array().unwrap().len()), (&json!(members[0].membership().me().id), 2));
    assert_eq!(get(&admin, "/kinds").await[1], json!({ "kind": "idler", "members": 2, "activations": 0 }));

    members[0].remote().block(Block::new("10.0.0.7:1", "noisy", Duration::from_secs(60)));
    let dead = members.pop().unwrap().membership().me().id;
    until(|| !members[0].membership().blocks().is_empty()).await;
    let blocks = get(&admin, "/blocks").await;
    assert_eq!(column(&blocks["members"], "id"), json!([dead]));
    assert!(column(&blocks["nodes"], "reason").as_array().unwrap().contains(&json!("noisy")));
}

#[tokio::test]
async fn activations_come_in_pages_and_mailboxes_longest_first() {
    let (member, admin) = start().await;
    for (identity, count) in [("a", 2), ("b/ü &", 5), ("c", 3)] {
        pile(&member, "idler", identity, count).await;
    }
    pile(&member, "\"odd\"", "z", 1).await;

    let page = get(&admin, "/activations?limit=3").await;
    assert_eq!(column(&page["activations"], "identity"), json!(["z", "a", "b/ü &"]));
    assert_eq!((&page["total"], &page["next"]), (&json!(4), &json!("idler/b/ü &")));
    let page = get(&admin, "/activations?limit=3&after=idler%2Fb/%C3%BC+%26").await;
    assert_eq!((column(&page["activations"], "identity"), &page["next"]), (json!(["c"]), &Value::Null));
    assert_eq!(get(&admin, "/activations?kind=idler").await["total"], 3);

    let longest = get(&admin, "/mailboxes?limit=2").await;
    assert_eq!(column(&longest, "mailbox_len"), json!([5, 3]));
    assert!(longest[1]["actor"].as_str().unwrap().ends_with("idler/c"));
}

#[tokio::test]
async fn it_counts_all_dead_letters_and_shows_the_latest() {
    let (member, admin) = start().await;
    for number in 0..100 {
        member
            .remote()
            .address(member.remote().node(), format!("unknown/{number}"))
            .tell(Work::Pile)
            .await
            .unwrap_err();
    }
    let page = get(&admin, "/dead-letters").await;
    assert_eq!((&page["counts"], page["latest"].as_array().unwrap().len()), (&json!({ "stopped": 100 }), 64));
    assert!(page["latest"][0]["target"].as_str().unwrap().ends_with("unknown/99"));
}

#[tokio::test]
async fn metrics_are_in_the_format_of_prometheus() {
    let (member, admin) = start().await;
    pile(&member, "\"odd\"", "z", 7).await;
    let (_, text) = request(&admin, "GET /metrics", "[::1]:1").await;
    for line in ["members 1", "has_lease 1", "mailbox_length_max 7", r#"activations{kind="\"odd\""} 1"#] {
        assert!(text.contains(&format!("\nquorate_actor_{line}\n")), "{line} is not in:\n{text}");
    }
}

#[tokio::test]
async fn it_refuses_what_it_does_not_understand() {
    let (_member, admin) = start().await;
    for (line, expected) in [
        ("GET /", 200),
        ("GET /nothing", 404),
        ("POST /members", 405),
        ("GET /members?limit=1", 400),
        ("GET /mailboxes?limit=0", 400),
        ("GET /mailboxes?limit=1001", 400),
    ] {
        assert_eq!(request(&admin, line, "127.0.0.1").await.0, expected, "{line}");
    }
}

#[tokio::test]
async fn it_stays_on_this_host_unless_it_is_told_otherwise() {
    let (member, admin) = start().await;
    assert_eq!(request(&admin, "GET /members", "attacker.example").await.0, 403);
    let refused = Admin::listen(&member, "0.0.0.0:0".parse().unwrap()).await;
    assert!(matches!(refused, Err(AdminError::NotLoopback(_))));
    let public = Admin::listen_publicly(&member, "127.0.0.1:0".parse().unwrap()).await.unwrap();
    assert_eq!(request(&public, "GET /members", "actors.example").await.0, 200);
}

#[tokio::test]
async fn silent_callers_take_all_places_only_until_their_time_is_up() {
    let (_member, admin) = start().await;
    let (start, mut silent) = (tokio::time::Instant::now(), Vec::new());
    for _ in 0..16 {
        silent.push(TcpStream::connect(admin.address()).await.unwrap());
    }
    get(&admin, "/").await;
    assert!(start.elapsed() >= Duration::from_secs(5));
    assert_eq!(silent[0].read(&mut [0]).await.unwrap(), 0);
}
