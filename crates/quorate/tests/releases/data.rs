//! The data directories and archives in `fixtures/releases`, which `testing/acceptance/upgrade/record.py` made with the binary
//! of each release.

use std::collections::BTreeMap;
use std::process::Command;

use quorate_actor::Epoch;
use quorate_actor::persistence::{Journal as _, KvJournal};
use quorate_api::client::{Client, ClientSettings};
use quorate_protocol::archive::{ArchiveError, ArchiveReader, Next};
use serde_json::Value;

use crate::running::requests::ask_at;
use crate::running::{Agent, QUORATE, Scratch, free_port, release, wait_until};

const FIRST: &str = "6d91b3e";
const SECOND: &str = "058a797";
const THIRD: &str = "090f572";
const FOURTH: &str = "424b236e";

/// The management token of the releases that have ACLs.
const TOKEN: &str = "11111111-0000-4000-8000-000000000000";

/// A server with the name and the settings that the release had.
struct Server {
    agent: Agent,
    /// The address of orchestrator's API.
    failover: String,
    gossip_port: u16,
}

impl Server {
    fn start(commit: &str, scratch: &Scratch, name: &str, more: &[&str]) -> Self {
        let api_port = free_port();
        let gossip_port = free_port();
        let mut flags = vec![format!("-node={name}"), format!("-serf-lan-port={gossip_port}")];
        flags.push(format!("-data-dir={}", scratch.path(&format!("{name}/data"))));
        flags.push(r#"-hcl=autopilot { server_stabilization_time = "0s" }"#.to_owned());
        if commit != FIRST {
            let tokens = format!(r#"tokens {{ initial_management = "{TOKEN}", agent = "{TOKEN}" }}"#);
            flags.push(format!(r#"-hcl=acl {{ enabled = true, default_policy = "deny", {tokens} }}"#));
            flags.push(format!(r#"-hcl=failover {{ database {{ user = "watcher" }} api {{ port = {api_port} }} }}"#));
        }
        let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
        let agent = Agent::start(&[&["-server", "-bind=127.0.0.1"], &flags[..], more].concat());
        Self { agent, failover: format!("127.0.0.1:{api_port}"), gossip_port }
    }

    fn on_data_of(commit: &str, scratch: &Scratch) -> Self {
        release::unpack(commit, &scratch.0.join("laptop"));
        Self::start(commit, scratch, "laptop", &["-bootstrap-expect=1"])
    }

    /// The body of an answer with the status 200.
    fn get(&self, path: &str) -> Option<Value> {
        let answer = match path {
            _ if path.starts_with("/api/") => ask_at(&self.failover, "GET", path),
            _ if path.contains("token=") => self.agent.ask("GET", path, ""),
            _ => {
                self.agent.ask("GET", &format!("{path}{}token={TOKEN}", if path.contains('?') { '&' } else { '?' }), "")
            }
        };
        let (head, body) = answer.split_once("\r\n\r\n")?;
        head.starts_with("HTTP/1.1 200").then(|| quorate_json::from_str(body).unwrap())
    }

    fn assert_answers(&self, answers: impl IntoIterator<Item = (String, Value)>) {
        for (path, before) in answers {
            let mut now = None;
            wait_until(&format!("{path} is answered"), || {
                now = self.get(&path);
                // The failover controller reads its documents a moment after the state has them.
                now.as_ref().is_some_and(|now| !path.starts_with("/api/") || is_within(&before, now))
            });
            assert!(is_within(&before, now.as_ref().unwrap()), "{path}\n{before}\n{}", now.unwrap());
        }
    }
}

/// What the release answered before it was killed, by path.
fn answers(commit: &str) -> BTreeMap<String, Value> {
    quorate_json::from_slice(&std::fs::read(release::file(commit, "answers.json")).unwrap()).unwrap()
}

/// Whether an answer still says the same, indices included. A later release may add fields.
fn is_within(before: &Value, now: &Value) -> bool {
    match (before, now) {
        (Value::Object(before), Value::Object(now)) => {
            before.iter().all(|(key, value)| now.get(key).is_some_and(|now| is_within(value, now)))
        }
        (Value::Array(before), Value::Array(now)) => {
            before.len() == now.len() && before.iter().zip(now).all(|(before, now)| is_within(before, now))
        }
        _ => before == now,
    }
}

/// Opens the data, and does so again after the start that may have converted it.
fn assert_opens(commit: &str) {
    let scratch = Scratch::new(&format!("opens-{commit}"));
    let server = Server::on_data_of(commit, &scratch);
    server.assert_answers(answers(commit));
    drop(server);
    let server = Server::start(commit, &scratch, "laptop", &[]);
    server.assert_answers(answers(commit));
    // These are in the agent's own files.
    let checks = server.get("/v1/agent/checks").unwrap();
    for name in ["in-snapshot", "in-log"] {
        assert_eq!(checks[format!("service:{name}-api")]["Output"], "fine", "{checks}");
        assert_eq!(checks[format!("_service_maintenance:{name}-idle")]["Notes"], "repairs", "{checks}");
    }
}

#[test]
fn the_directory_of_6d91b3e_opens() {
    assert_opens(FIRST);
}

#[test]
fn the_directory_of_058a797_opens() {
    assert_opens(SECOND);
}

#[test]
fn the_directory_of_090f572_opens() {
    assert_opens(THIRD);
}

#[test]
fn the_directory_of_424b236e_opens() {
    assert_opens(FOURTH);
}

/// The new servers get the converted snapshot, since the log begins after it.
#[test]
fn the_server_of_6d91b3e_grows_to_three() {
    let scratch = Scratch::new("grows");
    let first = Server::on_data_of(FIRST, &scratch);
    let join = format!("-retry-join=127.0.0.1:{}", first.gossip_port);
    let others = ["second", "third"].map(|name| Server::start(FIRST, &scratch, name, &[&join]));
    let voters = |server: &Server| {
        let raft = server.get("/v1/operator/raft/configuration?stale").unwrap_or_default();
        raft["Servers"].as_array().map_or(0, |servers| servers.iter().filter(|it| it["Voter"] == true).count())
    };
    wait_until("all know that three vote", || others.iter().chain([&first]).all(|server| voters(server) == 3));
    others.iter().for_each(|server| server.assert_answers(answers(FIRST)));
    drop(first);
    wait_until("the others take writes", || others[0].agent.ask("PUT", "/v1/kv/later", "").ends_with("true"));
}

#[test]
fn the_archives_are_restored() {
    for commit in [FIRST, SECOND, THIRD, FOURTH] {
        let scratch = Scratch::new(&format!("archive-{commit}"));
        let server = Server::start(commit, &scratch, "elsewhere", &["-bootstrap-expect=1"]);
        wait_until("it leads", || server.get("/v1/catalog/node/elsewhere").is_some_and(|node| !node.is_null()));
        let archive = release::file(commit, "archive.snap").display().to_string();
        assert!(Command::new(QUORATE).args(["snapshot", "inspect", &archive]).output().unwrap().status.success());
        server.agent.tell(&["snapshot", "restore", &format!("-token={TOKEN}"), &archive], b"");
        // The leader removes the node that saved the archive, and with it that node's services, sessions and locks.
        let is_of_laptop =
            |path: &str, answer: &Value| answer.to_string().contains("laptop") || path.contains("recurse");
        let (of_laptop, rest): (Vec<_>, Vec<_>) =
            answers(commit).into_iter().partition(|(path, it)| is_of_laptop(path, it));
        server.assert_answers(rest);
        let keys =
            of_laptop.iter().filter(|(path, _)| path.contains("recurse")).flat_map(|(_, it)| it.as_array().unwrap());
        let keys =
            keys.map(|pair| (pair["Key"].as_str().unwrap(), pair)).filter(|(key, _)| !key.ends_with("locks/own"));
        server.assert_answers(keys.map(|(key, pair)| (format!("/v1/kv/{key}"), Value::Array(vec![pair.clone()]))));
    }
}

/// How many records an archive has that arrives in pieces of this length.
fn read_archive(bytes: &[u8], piece: usize) -> Result<usize, ArchiveError> {
    let mut reader = ArchiveReader::default();
    let mut records = Vec::new();
    let mut pieces = bytes.chunks(piece);
    loop {
        match (reader.next(&mut records)?, &mut pieces) {
            (Next::End, _) => return Ok(records.len()),
            (Next::Starved, pieces) => match pieces.next() {
                Some(piece) => reader.feed(piece),
                None => reader.end_input(),
            },
            _ => {}
        }
    }
}

#[test]
fn any_damage_to_an_archive_of_6d91b3e_is_noticed() {
    let whole = std::fs::read(release::file(FIRST, "archive.snap")).unwrap();
    assert_eq!(read_archive(&whole, 1).unwrap(), read_archive(&whole, whole.len()).unwrap());
    assert!(read_archive(&[&whole[..], &[0]].concat(), 100).is_err());
    for byte in 1..whole.len() {
        let mut changed = whole.clone();
        changed[byte] ^= 0x10;
        assert!(read_archive(&changed, 1000).is_err(), "byte {byte} was changed");
        assert_eq!(read_archive(&whole[..byte], 1000), Err(ArchiveError::CutShort), "it was cut at {byte}");
    }
}

#[tokio::test]
async fn the_journals_of_058a797_open() {
    assert_journals_open(SECOND).await;
}

#[tokio::test]
async fn the_journals_of_090f572_open() {
    assert_journals_open(THIRD).await;
}

#[tokio::test]
async fn the_journals_of_424b236e_open() {
    assert_journals_open(FOURTH).await;
}

async fn assert_journals_open(commit: &str) {
    let scratch = Scratch::new(&format!("journals-{commit}"));
    let server = Server::on_data_of(commit, &scratch);
    wait_until("it leads", || server.get("/v1/kv/in-log/colour").is_some());
    let settings = ClientSettings { token: TOKEN.to_owned(), ..ClientSettings::default() };
    let client = Client::with_settings(server.agent.address().parse().unwrap(), settings);
    let latest = Epoch { view: u64::MAX, serial: 0 };

    let bank = KvJournal::new(client.clone(), "bank/journal");
    assert_eq!(bank.open("account/bob", latest).await.unwrap().head.last, 1);
    let credit = br#"{"Credited":{"payer":"ada","number":1,"amount":30}}"#;
    assert_eq!(bank.read("account/bob", 0).await.unwrap(), [credit]);
}
