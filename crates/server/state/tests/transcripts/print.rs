//! How transcripts print the state's answers.

use quorate_state::{
    Autopilot, Check, Header, Key, KeyEntry, Node, NodeCoordinate, PreparedQuery, Record, Response, Service, Session,
    SessionId, Stamp, Topic, TxnError, TxnResult, ValueShown,
};

pub(crate) fn response(response: &Response) -> String {
    match response {
        Response::Done => "done\n".to_owned(),
        Response::Flag(flag) => format!("{flag}\n"),
        Response::Session(id) => format!("session {}\n", session_id(*id)),
        Response::Txn(outcome) => txn(outcome),
        Response::Acl(entry) => format!("{entry:?}\n"),
        Response::Refused(refusal) => format!("refused: {refusal}\n"),
    }
}

pub(crate) fn txn(outcome: &Result<Vec<TxnResult>, Vec<TxnError>>) -> String {
    match outcome {
        Ok(results) if results.is_empty() => "no results\n".to_owned(),
        Ok(results) => results.iter().map(txn_result).collect(),
        Err(errors) => {
            errors.iter().map(|TxnError { operation, reason }| format!("error in {operation}: {reason}\n")).collect()
        }
    }
}

fn txn_result(result: &TxnResult) -> String {
    match result {
        TxnResult::Key(name, entry, ValueShown::Yes) => key(name, entry),
        TxnResult::Key(name, entry, ValueShown::No) => {
            key(name, &KeyEntry { value: b"(not shown)"[..].into(), ..KeyEntry::clone(entry) })
        }
        TxnResult::Node(entry) => node(entry),
        TxnResult::Service(entry) => service(entry),
        TxnResult::Check(entry) => check(entry),
    }
}

pub(crate) fn key(name: &Key, entry: &KeyEntry) -> String {
    let KeyEntry { value, flags, session, lock_index, stamp } = entry;
    let mut line = format!("{} = {}", show(name.as_bytes()), show(value));
    if *flags != 0 {
        line += &format!(" flags {flags}");
    }
    if *lock_index != 0 {
        line += &format!(" lock {lock_index}");
    }
    if let Some(session) = session {
        line += &format!(" held by {}", session_id(*session));
    }
    line + &self::stamp(stamp)
}

pub(crate) fn node(node: &Node) -> String {
    let mut line = format!("node {} {}", node.name, node.address);
    if !node.id.is_empty() {
        line += &format!(" id {}", node.id);
    }
    for (name, value) in &node.meta {
        line += &format!(" {name}={value}");
    }
    line + &stamp(&node.stamp)
}

pub(crate) fn service(service: &Service) -> String {
    let mut line = format!("service {}/{} {}", service.node, service.id, service.name);
    if !service.tags.is_empty() {
        line += &format!(" tags {}", service.tags.join(","));
    }
    if service.port != 0 {
        line += &format!(" port {}", service.port);
    }
    line + &stamp(&service.stamp)
}

pub(crate) fn check(check: &Check) -> String {
    let mut line = format!("check {}/{} {}", check.node, check.id, check.status.as_str());
    if !check.service_id.is_empty() {
        line += &format!(" of {} {}", check.service_id, check.service_name);
    }
    if !check.service_tags.is_empty() {
        line += &format!(" tags {}", check.service_tags.join(","));
    }
    if !check.output.is_empty() {
        line += &format!(" says {}", check.output);
    }
    line + &stamp(&check.stamp)
}

pub(crate) fn session(session: &Session) -> String {
    let mut line = format!("session {} on {}", session_id(session.id), session.node);
    let checks: Vec<&str> = session.all_checks().collect();
    if !checks.is_empty() {
        line += &format!(" depends on {}", checks.join(","));
    }
    line + &stamp(&session.stamp)
}

pub(crate) fn coordinate(of_node: &NodeCoordinate) -> String {
    let NodeCoordinate { node, segment, coordinate, modified } = of_node;
    let segment = if segment.is_empty() { String::new() } else { format!(" in {segment}") };
    format!("coordinate {node}{segment} at {} ms @{modified}\n", coordinate.position[0] * 1_000.0)
}

pub(crate) fn autopilot(autopilot: &Autopilot) -> String {
    format!("autopilot min quorum {}{}", autopilot.min_quorum, stamp(&autopilot.stamp))
}

pub(crate) fn query(query: &PreparedQuery) -> String {
    let kind = if query.is_template() { "template" } else { "query" };
    let owner = query.session.map(|id| format!(" of {}", session_id(id))).unwrap_or_default();
    let id = query.id.as_u128();
    let name = show(query.name.as_bytes());
    format!("{kind} {id} {name}{owner} for {}{}", query.selector.service, stamp(&query.stamp))
}

fn stamp(stamp: &Stamp) -> String {
    format!(" @{}-{}\n", stamp.created, stamp.modified)
}

pub(crate) fn record(record: &Record) -> String {
    match record {
        Record::Federation(record) => format!("{record:?}"),
        Record::Header(Header { index, offset, reaped, restored, clock_ms, format: _ }) => {
            format!("header index {index} offset {offset} reaped {reaped} restored {restored} clock {clock_ms}\n")
        }
        Record::Key(name, entry) => format!("key {}", key(name, entry)),
        Record::Tombstone(name, index) => format!("tombstone {} @{index}\n", show(name.as_bytes())),
        Record::Node(entry) => node(entry),
        Record::Service(entry) => service(entry),
        Record::Check(entry) => check(entry),
        Record::Session(entry) => session(entry),
        Record::LockDelay(name, until_ms) => format!("lock delay {} until {until_ms}\n", show(name.as_bytes())),
        Record::Mark(of, index) => format!("mark {} @{index}\n", topic(of)),
        Record::Staging(id, steps) => format!("staging {} steps {steps}\n", id.as_u128()),
        Record::Coordinate(entry) => coordinate(entry),
        Record::Autopilot(entry) => autopilot(entry),
        Record::Query(entry) => query(entry),
        Record::Acl(entry) => format!("{entry:?}\n"),
        Record::AclBootstrap(index) => format!("bootstrapped @{index}\n"),
        Record::Config(entry) => format!("{entry:?}\n"),
        Record::VirtualIp(entry) => format!("{entry:?}\n"),
        Record::LastVirtualIp(offset) => format!("last virtual IP {offset}\n"),
        Record::History(record) => format!("{record:?}\n"),
        Record::Migration(migration) => format!("{migration:?}\n"),
        Record::ServiceCa(ca) => format!("{ca:?}\n"),
        Record::Roster(roster) => format!("roster of {} nodes\n", roster.nodes.len()),
        Record::Ca(ca) => format!("authority revision {}\n", ca.revision),
        Record::Document(name, content) => format!("document {} = {}\n", show(name.as_bytes()), show(content)),
        Record::DocumentsChanged(index) => format!("documents changed @{index}\n"),
        Record::Kept(replaced) => format!("kept @{}\n", replaced.index),
        Record::Tokens(record) => format!("{record:?}\n"),
        Record::Staged(inner) => format!("staged {}", self::record(inner)),
    }
}

pub(crate) fn topic(topic: &Topic) -> String {
    match topic {
        Topic::Federation => "federation".into(),
        Topic::Replicas => "replicas".into(),
        Topic::Key(key) => format!("key:{}", show(key.as_bytes())),
        Topic::KeysUnder(prefix) => format!("under:{}", show(prefix.as_bytes())),
        Topic::Nodes => "nodes".to_owned(),
        Topic::Node(name) => format!("node:{name}"),
        Topic::NodeChecks(name) => format!("node-checks:{name}"),
        Topic::Services => "services".to_owned(),
        Topic::Instances => "instances".to_owned(),
        Topic::Service(name) => format!("service:{name}"),
        Topic::Health(name) => format!("health:{name}"),
        Topic::Checks => "checks".to_owned(),
        Topic::ChecksIn(status) => format!("checks-in:{}", status.as_str()),
        Topic::Sessions => "sessions".to_owned(),
        Topic::NodeSessions(name) => format!("node-sessions:{name}"),
        Topic::Session(id) => format!("session:{}", session_id(*id)),
        Topic::Coordinates => "coordinates".to_owned(),
        Topic::NodeCoordinate(name) => format!("node-coordinate:{name}"),
        Topic::Autopilot => "autopilot".to_owned(),
        Topic::Queries => "queries".to_owned(),
        Topic::Tokens => "tokens".to_owned(),
        Topic::Token(accessor) => format!("token:{}", accessor.as_u128()),
        Topic::Rules => "rules".to_owned(),
        Topic::Logins => "logins".to_owned(),
        Topic::MeshService(_)
        | Topic::MeshHealth(_)
        | Topic::BeforeMesh
        | Topic::Config
        | Topic::ConfigKind(_)
        | Topic::ConfigEntry(_)
        | Topic::ServiceCa
        | Topic::VirtualIps
        | Topic::ServiceRoots => format!("{topic:?}"),
    }
}

fn session_id(id: SessionId) -> String {
    format!("s{}", id.get().as_u128())
}

/// Bytes as text, with unprintable ones escaped.
fn show(bytes: &[u8]) -> String {
    if bytes.is_empty() { "(empty)".to_owned() } else { bytes.escape_ascii().to_string() }
}
