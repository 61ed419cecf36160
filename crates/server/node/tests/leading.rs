//! What a server does while it leads, and how others watch for leadership changes.

#![allow(clippy::disallowed_methods, reason = "tests have their own runtime")]

use std::sync::Arc;
use std::time::Duration;

use quorate_archive::{ArchiveWriter, Contents};
use quorate_base::metrics::{Registry, Value};
use quorate_base::{Account, Host, MemoryDisk};
use quorate_node::{Config, ConsensusConfig, Duty, Handle, Leader, Leadership, View};
use quorate_protocol::codec::{FORMAT_BASELINE, FORMAT_NEWEST};
use quorate_protocol::{
    Body, BoxFuture, Caller, Consistency, NodeId, Proposal, ProposeError, Refusal, Request, StatusFreshness, calls,
};
use quorate_state::{
    Check, CheckStatus, KeyOperation, KeyValue, KeyVerb, Node, Operation, Record, Registration, RestoreStep, Service,
    Session, SessionId,
};

const TIMEOUT: Duration = Duration::from_secs(20);
const OWN_ID: &str = "11111111-0000-4000-8000-000000000000";

fn entries_of_a_server(node: &str) -> (Service, Check) {
    let service = Service { node: node.into(), id: "consul".into(), name: "consul".into(), ..Service::default() };
    let health = Check { node: node.into(), id: "serfHealth".into(), status: CheckStatus::Passing, ..Check::default() };
    (service, health)
}

/// The configuration of a single server.
fn config(format_newest: u8) -> Config {
    let node = Node { id: OWN_ID.into(), name: "n1".into(), address: "127.0.0.1".into(), ..Node::default() };
    let (service, health) = entries_of_a_server("n1");
    Config {
        consensus: Some(ConsensusConfig::new(NodeId::from_u128(1), "/raft")),
        registration: Registration { node, skip_node_update: false, service: Some(service), checks: vec![health] },
        format_newest,
        ..Config::new(NodeId::from_u128(1), "n1", Registry::default())
    }
}

/// Starts a single server with additional duties.
async fn start(duties: Vec<Arc<dyn Duty>>, format_newest: u8) -> Handle {
    start_as(config(format_newest), duties).await
}

async fn start_as(config: Config, duties: Vec<Arc<dyn Duty>>) -> Handle {
    Handle::start_alone(config, duties, host()).await.unwrap()
}

fn host() -> Host {
    let host = Host { disk: Arc::new(MemoryDisk::new(64 << 20)), ..Host::seeded(1) };
    host.disk.create_directory("/".as_ref()).unwrap();
    host
}

fn state(node: &Handle) -> View {
    node.reads().view_now(&Caller::anonymous(), Consistency::STALE).expect("a stale view needs no leader")
}

async fn until(node: &Handle, what: &str, is_so: impl Fn(&View) -> bool) {
    let reached = async {
        while !is_so(&state(node)) {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, reached).await.unwrap_or_else(|_| panic!("{what}"));
}

/// Writes the term in which the duty runs.
struct WriteTerm;

impl Duty for WriteTerm {
    fn run(&self, leader: Leader) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let value = KeyValue { value: leader.term().to_string().into_bytes().into(), flags: 0 };
            let write = KeyOperation { key: "term".into(), verb: KeyVerb::Set(value) };
            leader.propose(&Operation::Key(write)).await.expect("the server leads");
        })
    }
}

#[tokio::test]
async fn added_duties_run_in_the_leaders_term() {
    let node = start(vec![Arc::new(WriteTerm)], FORMAT_NEWEST).await;
    until(&node, "the duty has run", |state| state.key(b"term").is_some()).await;
    let written = state(&node).key(b"term").map(|entry| entry.value.to_vec());
    assert_eq!(written, Some(node.status().term.to_string().into_bytes()));
}

#[tokio::test(start_paused = true)]
async fn other_datacenters_hear_of_a_leader_as_soon_as_it_leads() {
    let node = start(Vec::new(), FORMAT_NEWEST).await;
    let leads = async {
        while !node.leads() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, leads).await.expect("it leads");
    let heartbeat = node.call(calls::heartbeat(0)).await.unwrap().expect("it is news");
    assert!(heartbeat.has_leader);
}

#[tokio::test]
async fn the_newest_format_that_all_can_read_is_activated() {
    let node = start(Vec::new(), FORMAT_NEWEST).await;
    until(&node, "the format is active", |state| state.format() == FORMAT_NEWEST).await;
    let older = start(vec![Arc::new(WriteTerm)], FORMAT_BASELINE).await;
    until(&older, "the server leads", |state| state.key(b"term").is_some()).await;
    assert_eq!(state(&older).format(), FORMAT_BASELINE);
}

/// A session on a node, which is tied to the node's health.
fn session(id: SessionId, node: &str) -> Session {
    Session { node: node.into(), node_checks: Some(vec!["serfHealth".into()]), ..Session::new(id) }
}

/// How often something was timed.
fn times(metrics: &Registry, name: &str) -> u64 {
    let readings = metrics.read().readings;
    let count = readings.iter().find_map(|reading| match &reading.value {
        Value::Sample { count, .. } if reading.name.name == name => Some(*count),
        _ => None,
    });
    count.unwrap_or_else(|| panic!("{name} is not measured"))
}

#[tokio::test]
async fn a_leaders_work_is_timed() {
    // Deleted keys are forgotten immediately.
    let config = Config { tombstone_ttl_ms: 0, ..config(FORMAT_NEWEST) };
    let metrics = config.metrics.clone();
    let node = start_as(config, Vec::new()).await;
    until(&node, "it has registered itself", |state| state.node("n1").is_some()).await;
    let id = SessionId::new(uuid::Uuid::from_u128(7)).expect("it is not zero");
    let short = Session { ttl: "1ms".into(), ttl_ms: 1, ..session(id, "n1") };
    node.propose(Operation::SessionCreate(short)).await.unwrap();
    for name in ["consul.leader.reapTombstones", "consul.session_ttl.invalidate"] {
        until(&node, name, |_| times(&metrics, name) > 0).await;
    }
    for consistency in [Consistency::Consistent, Consistency::Default, Consistency::STALE] {
        let status = Body::Status(StatusFreshness::After(consistency));
        node.serve(Request::local(status)).await.reply().await.unwrap();
    }
    assert_eq!(times(&metrics, "consul.rpc.consistentRead"), 1);
}

/// What the server NAME had in its catalog, with a session that is tied to its health.
fn records_of_an_earlier_server(name: &str, session: SessionId) -> Vec<Record> {
    let node =
        Node { id: "an earlier server".into(), name: name.into(), address: "10.0.0.1".into(), ..Node::default() };
    let (service, health) = entries_of_a_server(name);
    vec![
        Record::Node(node.into()),
        Record::Service(service.into()),
        Record::Check(health.into()),
        Record::Session(self::session(session, name).into()),
    ]
}

/// An archive of these records, at index 900.
fn archive_of(records: &[Record]) -> Vec<u8> {
    let mut builder = quorate_state::State::from_records();
    records.iter().cloned().for_each(|record| builder.push(record));
    let earlier = builder.finish();
    let mut contents = Contents::new("dc1", 900);
    contents.count(records, &earlier);
    let mut archive = ArchiveWriter::begin(contents, 1, 0).unwrap();
    archive.write(records, &earlier).unwrap();
    [archive.take(), archive.finish().unwrap()].concat()
}

/// A server with the name n1 that has just restored these records.
async fn start_and_restore(records: &[Record]) -> Handle {
    let node = start(Vec::new(), FORMAT_NEWEST).await;
    until(&node, "it has registered itself", |state| state.node("n1").is_some()).await;
    let mut restore = quorate_node::Restore::begin(&node, "", Caller::anonymous(), None).unwrap();
    restore.feed(&archive_of(records)).await.unwrap();
    assert_eq!(restore.finish().await.unwrap().meta.index, 900);
    node
}

#[tokio::test]
async fn a_server_takes_over_what_an_earlier_one_of_its_name_left_in_a_snapshot() {
    let session = SessionId::new(uuid::Uuid::from_u128(7)).expect("it is not zero");
    let node = start_and_restore(&records_of_an_earlier_server("n1", session)).await;
    until(&node, "the entry is its own", |state| state.node("n1").is_some_and(|node| node.id == OWN_ID)).await;
    assert!(state(&node).session(session).is_some() && state(&node).index() > 900);
}

#[tokio::test]
async fn leadership_can_be_followed() {
    let node = start(Vec::new(), FORMAT_NEWEST).await;
    let mut watch = node.leadership().expect("it is a server");
    let follow = async {
        while !watch.current().is_here {
            watch.changed().await.expect("the server is running");
        }
    };
    tokio::time::timeout(TIMEOUT, follow).await.expect("the server leads");
    let Leadership { term, leader, .. } = watch.current().clone();
    assert_eq!((term, leader.map(|(id, _)| id)), (node.status().term, Some(node.status().id)));
    node.shutdown().await;
    let end = async { while watch.changed().await.is_some() {} };
    tokio::time::timeout(TIMEOUT, end).await.expect("the watch ends with the server");
}

#[tokio::test]
async fn an_operation_for_a_different_term_is_refused() {
    let node = start(vec![Arc::new(WriteTerm)], FORMAT_NEWEST).await;
    until(&node, "the server leads", |state| state.key(b"term").is_some()).await;
    let operation = Operation::Key(KeyOperation { key: "term".into(), verb: KeyVerb::Delete });
    let proposal = Proposal { operation, term: Some(node.status().term - 1) };
    let reply = node.serve(Request::local(Body::Propose(proposal))).await.reply().await;
    assert!(matches!(reply, Err(Refusal::NotWritten(ProposeError::NotLeader { .. }))), "{reply:?}");
    assert!(state(&node).key(b"term").is_some());
}

#[tokio::test]
async fn a_restore_may_exceed_the_share_of_a_client_that_also_watches() {
    let account = Account::new(400_000, &Registry::default());
    let node = start_as(Config { account, restore_step_bytes: 10_000, ..config(FORMAT_NEWEST) }, Vec::new()).await;
    let client = Some([127, 0, 0, 1].into());
    let _watch = node.wait_permit(client).unwrap();
    let record = |number| Record::Node(Arc::new(Node { name: format!("node-{number}"), ..Node::default() }));
    let mut restore = quorate_node::Restore::begin(&node, "", Caller::anonymous(), client).unwrap();
    restore.feed(&archive_of(&(0..2_000).map(record).collect::<Vec<_>>())).await.unwrap();
    restore.finish().await.unwrap();
}

#[tokio::test]
async fn the_only_server_drops_an_unfinished_restore_when_it_restarts() {
    let host = host();
    let start = async || Handle::start_alone(config(FORMAT_NEWEST), Vec::new(), host.clone()).await.unwrap();
    let node = start().await;
    node.propose(Operation::Restore(RestoreStep::Begin(NodeId::from_u128(7)))).await.unwrap();
    node.shutdown().await;
    let node = start().await;
    node.reads().view(&Caller::anonymous(), Consistency::Consistent).await.unwrap();
    until(&node, "the restore is gone", |state| state.restore_under_way().is_none()).await;
}

/// Overwrites ever different keys, whose old values the history keeps. Returns the first refusal.
async fn churn(node: &Handle, rounds: std::ops::Range<usize>) -> Result<(), ProposeError> {
    for round in rounds {
        let key = round.to_string();
        for verb in [KeyVerb::Set(KeyValue { value: vec![0; 20_000].into(), flags: 0 }), KeyVerb::Delete] {
            let operation = Operation::Key(KeyOperation { key: key.as_str().into(), verb });
            // A snapshot makes room again within moments, if it fits.
            let mut attempts = 0..100;
            while let Err(error) = node.propose(operation.clone()).await {
                attempts.next().ok_or(error)?;
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
    }
    Ok(())
}

/// A single server whose disk has five times the size of a log file, and less than its history may take.
async fn on_small_disk() -> (Handle, quorate_fakes::FaultyDisk) {
    let disk = quorate_fakes::FaultyDisk::new(5 << 20);
    let host = Host { disk: Arc::new(disk.clone()), ..Host::seeded(1) };
    host.disk.create_directory("/".as_ref()).unwrap();
    let consensus = ConsensusConfig::new(NodeId::from_u128(1), "/raft").with_segment_bytes(1 << 20);
    let config = Config { consensus: Some(consensus), ..config(FORMAT_NEWEST) };
    let node = Handle::start_alone(config, Vec::new(), host).await.unwrap();
    until(&node, "the history fits the disk", |state| state.history().is_some_and(|it| it.disk_limit().is_some()))
        .await;
    (node, disk)
}

#[tokio::test]
async fn old_values_do_not_fill_a_small_disk() {
    let (node, _) = on_small_disk().await;
    assert_eq!(churn(&node, 0..300).await, Ok(()));
}

#[tokio::test]
async fn a_full_disk_still_takes_the_writes_that_make_room() {
    let (node, disk) = on_small_disk().await;
    disk.set_capacity(0);
    for bytes in [20_000, 0] {
        let verb = KeyVerb::Set(KeyValue { value: vec![0; bytes].into(), flags: 0 });
        while node.propose(Operation::Key(KeyOperation { key: "a".into(), verb: verb.clone() })).await.is_ok() {}
    }
    let change = quorate_state::history::SettingsChange { keeps_values: Some(false), ..Default::default() };
    for operation in [
        Operation::History(quorate_state::history::Operation::Configure(change).into()),
        Operation::Key(KeyOperation { key: "a".into(), verb: KeyVerb::DeleteTree }),
    ] {
        node.propose(operation).await.unwrap();
    }
}
