//! The laws that hold for any sequence of commands.

use std::net::IpAddr;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::test_runner::TestCaseError;
use quorate_state::{
    Changes, CheckStatus, Command, KeyEntry, KeyVerb, Operation, Record, Response, RestoreStep, State, Topic,
    TxnOperation, upgrade,
};

use crate::properties::commands::{ADDRESSES, SERVICES};
use crate::properties::queries;

type Law = Result<(), TestCaseError>;

/// The answers to all queries at one moment.
struct Answers {
    index: u64,
    keys: Vec<(Vec<u8>, Arc<KeyEntry>)>,
    each: Vec<(String, u64)>,
    catalog: u64,
    marks_mesh: bool,
}

pub(crate) fn check(commands: Vec<Command>) -> Law {
    let topics = queries::all();
    let mut state = State::new();
    let mut before = answers(&state, &topics);
    let mut restored = false;
    for (position, mut command) in commands.into_iter().enumerate() {
        // These indices are generated relative to the current ones, or their conditions would hardly ever hold.
        match &mut command.operation {
            Operation::Config(change) => change.since += state.last_change(&Topic::Config),
            Operation::SetServiceCa(ca) => ca.modify_index += state.service_ca().map_or(0, |old| old.modify_index),
            _ => {}
        }
        // Positions in the log have gaps, because leaders change. The first two belong to the cluster itself.
        let log_index = position as u64 * 2 + 2;
        reading_transactions_need_no_log(&state, &command.operation)?;
        let mut changes = Changes::default();
        let earlier = state.clone();
        let response = state.apply(log_index, command.clone(), &mut changes);
        let after = answers(&state, &topics);
        let what = format!("{command:?} answered {response:?}");
        restored |= changes.everything;
        an_index_rises_with_its_answer(&topics, &before, &after, &changes, &command.operation, &what)?;
        an_index_means_a_change(&before, &after, &changes, &command.operation, &response, &what)?;
        lock_indices_only_grow(&before, &after, &changes, &what)?;
        parents_exist(&state, &what)?;
        crate::properties::acl::no_orphans(&state, &what)?;
        addresses_lead_to_their_entries(&state, &what)?;
        the_mesh_finds_proxies_and_native_instances(&state, &what)?;
        crate::properties::gateways::changes_wake_their_queries(&earlier, &state, &changes, &what)?;
        crate::properties::gateways::virtual_ips_are_unique_and_stable(&earlier, &state, &what)?;
        if !restored {
            sessions_end_with_their_checks(&state, &what)?;
        }
        prop_assert_eq!(&rebuilt(&state), &state, "its records build a different state after {}", what);
        before = after;
    }
    Ok(())
}

fn answers(state: &State, topics: &[Topic]) -> Answers {
    Answers {
        index: state.index(),
        keys: state.keys_under(b"").map(|(key, entry)| (key.as_bytes().to_vec(), entry.clone())).collect(),
        each: topics.iter().map(|topic| (queries::answer(state, topic), state.last_change(topic))).collect(),
        catalog: state.last_change_of_catalog(),
        marks_mesh: state.format() >= upgrade::MESH,
    }
}

/// A query's index never goes back. If the answer changes, the index rises and the topic is touched. The index rises
/// only if the topic was touched, something was forgotten, or the state was replaced.
fn an_index_rises_with_its_answer(
    topics: &[Topic],
    before: &Answers,
    after: &Answers,
    changes: &Changes,
    operation: &Operation,
    what: &str,
) -> Law {
    for (topic, (old, new)) in topics.iter().zip(before.each.iter().zip(&after.each)) {
        prop_assert!(old.1 >= 1 && new.1 >= old.1, "{topic:?} went from {} to {} after {what}", old.1, new.1);
        let touched = changes.everything || is_touched(topic, changes);
        if old.0 != new.0 {
            prop_assert!(new.1 > old.1, "{topic:?} has a different answer at the same index after {what}");
            prop_assert!(touched, "{topic:?} has a different answer but was not touched by {what}");
            let is_health = matches!(topic, Topic::Health(_) | Topic::MeshHealth(_));
            prop_assert!(
                !is_health || after.catalog > before.catalog,
                "{topic:?} changed but the catalog did not, after {what}"
            );
        }
        // Until they have marks, these have the index of the whole catalog.
        if !before.marks_mesh && matches!(topic, Topic::MeshService(_) | Topic::MeshHealth(_)) {
            continue;
        }
        let forgets = matches!(operation, Operation::Reap(_));
        prop_assert!(new.1 == old.1 || touched || forgets, "the index of {topic:?} rose without a reason after {what}");
    }
    Ok(())
}

fn is_touched(topic: &Topic, changes: &Changes) -> bool {
    match topic {
        Topic::KeysUnder(prefix) => changes.topics.iter().any(|touched| match touched {
            Topic::Key(key) => key.as_bytes().starts_with(prefix.as_bytes()),
            _ => false,
        }),
        topic => changes.topics.contains(topic),
    }
}

/// A command that is refused, or that leaves all answers as they were, uses up no index and touches nothing. (One step
/// of a transaction may undo another; that does cost an index.)
fn an_index_means_a_change(
    before: &Answers,
    after: &Answers,
    changes: &Changes,
    operation: &Operation,
    response: &Response,
    what: &str,
) -> Law {
    prop_assert!(after.index >= before.index, "the index went back after {what}");
    let failed = matches!(response, Response::Refused(_) | Response::Flag(false) | Response::Txn(Err(_)));
    let same = before.each.iter().zip(&after.each).all(|(old, new)| old.0 == new.0);
    prop_assert!(!failed || same, "answers changed after {what}");
    let may_cost = changes.everything || (matches!(operation, Operation::Txn(_)) && !failed);
    if same && !may_cost {
        prop_assert_eq!(after.index, before.index, "an index was used up by {}", what);
        prop_assert!(changes.is_empty(), "{changes:?} reported without a change after {what}");
    }
    Ok(())
}

/// While a key exists, its lock index never falls, and rises whenever the lock gets a new holder.
fn lock_indices_only_grow(before: &Answers, after: &Answers, changes: &Changes, what: &str) -> Law {
    if changes.everything {
        return Ok(());
    }
    for (key, old) in &before.keys {
        let same_life =
            |(other, new): &&(Vec<u8>, Arc<KeyEntry>)| other == key && new.stamp.created == old.stamp.created;
        let Some((_, new)) = after.keys.iter().find(same_life) else { continue };
        prop_assert!(new.lock_index >= old.lock_index, "the lock index of {key:?} fell after {what}");
        let taken = new.session.is_some() && new.session != old.session;
        prop_assert!(!taken || new.lock_index > old.lock_index, "{key:?} was locked at an old lock index after {what}");
    }
    Ok(())
}

/// The holder of each lock exists, and so do the parents of sessions, services and checks.
fn parents_exist(state: &State, what: &str) -> Law {
    for (key, entry) in state.keys_under(b"") {
        if let Some(session) = entry.session {
            prop_assert!(state.session(session).is_some(), "{key:?} is held by a missing session after {what}");
            prop_assert!(entry.lock_index > 0);
        }
    }
    for session in state.sessions() {
        prop_assert!(state.node(&session.node).is_some(), "{session:?} has no node after {what}");
    }
    for service in state.services() {
        prop_assert!(state.node(&service.node).is_some(), "{service:?} has no node after {what}");
    }
    for query in state.queries() {
        prop_assert!(query.session.is_none_or(|id| state.session(id).is_some()), "{query:?} is orphaned after {what}");
        let is_found = state.query_for(&query.name) == Some(query);
        prop_assert_eq!(is_found, query.is_template() || !query.name.is_empty(), "{:?} after {}", query, what);
    }
    for coordinate in state.coordinates() {
        prop_assert!(state.node(&coordinate.node).is_some(), "{coordinate:?} has no node after {what}");
    }
    for check in state.checks() {
        prop_assert!(state.node(&check.node).is_some(), "{check:?} has no node after {what}");
        let service = state.service_on(&check.node, &check.service_id);
        prop_assert!(check.service_id.is_empty() || service.is_some(), "{check:?} has no service after {what}");
    }
    Ok(())
}

/// A lookup by address finds exactly the entries that have it now, however they spell it.
fn addresses_lead_to_their_entries(state: &State, what: &str) -> Law {
    for text in ADDRESSES {
        let Ok(address) = text.parse::<IpAddr>() else { continue };
        let is_at = |text: &str| text.parse::<IpAddr>().is_ok_and(|at| at.to_canonical() == address.to_canonical());
        let nodes = state.nodes().filter(|node| is_at(&node.address));
        prop_assert!(state.nodes_at(address).eq(nodes), "the wrong nodes are at {address} after {what}");
        let services = state.services().filter(|service| is_at(&service.address));
        prop_assert!(state.services_at(address).eq(services), "the wrong services are at {address} after {what}");
    }
    Ok(())
}

fn the_mesh_finds_proxies_and_native_instances(state: &State, what: &str) -> Law {
    for name in SERVICES {
        let expected = state.services().filter(|service| match service.proxy_destination() {
            Some(destination) => destination.eq_ignore_ascii_case(name),
            None => service.is_native() && service.name.eq_ignore_ascii_case(name),
        });
        prop_assert!(state.mesh_instances(name).map(|(_, service)| service).eq(expected), "{name} after {what}");
    }
    Ok(())
}

/// No session outlives any of its checks, or survives one that turns critical. (A restore may bring such a session if
/// the archive has one.)
fn sessions_end_with_their_checks(state: &State, what: &str) -> Law {
    for session in state.sessions() {
        for id in session.all_checks() {
            let status = state.check(&session.node, id).map(|check| check.status);
            let alive = status.is_some_and(|status| status != CheckStatus::Critical);
            prop_assert!(alive, "{session:?} still exists after {what}");
        }
    }
    Ok(())
}

/// A transaction that only reads has the same answer with and without the log.
fn reading_transactions_need_no_log(state: &State, operation: &Operation) -> Law {
    let Operation::Txn(operations) = operation else { return Ok(()) };
    let reads: Vec<TxnOperation> = operations.iter().filter(|operation| only_reads(operation)).cloned().collect();
    let direct = state.read_txn(&reads);
    let command = Command::new(0, Operation::Txn(reads));
    let logged = state.clone().apply(u64::MAX / 4, command, &mut Changes::default());
    prop_assert_eq!(Response::Txn(direct), logged);
    Ok(())
}

fn only_reads(operation: &TxnOperation) -> bool {
    use quorate_state::CatalogVerb::Get;
    match operation {
        TxnOperation::Key(operation) => matches!(
            operation.verb,
            KeyVerb::Get
                | KeyVerb::GetOrEmpty
                | KeyVerb::GetTree
                | KeyVerb::CheckIndex(_)
                | KeyVerb::CheckSession(_)
                | KeyVerb::CheckNotExists
        ),
        TxnOperation::Node(verb, _) | TxnOperation::Service(verb, _) | TxnOperation::Check(verb, _) => *verb == Get,
    }
}

pub(crate) fn rebuilt(state: &State) -> State {
    let mut builder = State::from_records();
    state.records().for_each(|record: Record| builder.push(record));
    builder.finish()
}

/// A restore brings back everything that the saved state held.
#[test]
fn a_restored_state_answers_like_the_saved_one() {
    let mut runner = proptest::test_runner::TestRunner::new(crate::properties::config());
    let outcome = runner.run(&crate::properties::commands::lively(), |commands| {
        let mut saved = State::new();
        for (position, command) in commands.into_iter().enumerate() {
            saved.apply(position as u64 + 1, command, &mut Changes::default());
        }
        let id = uuid::Uuid::from_u128(7);
        let records: Vec<Record> = saved.records().collect();
        let mut steps: Vec<RestoreStep> = vec![RestoreStep::Begin(id)];
        for (number, records) in records.chunks(3).enumerate() {
            steps.push(RestoreStep::Add { id, number: number as u64, records: records.to_vec() });
        }
        steps.push(RestoreStep::Commit { id, steps: steps.len() as u64 - 1 });
        let mut state = State::new();
        for (position, step) in steps.into_iter().enumerate() {
            let command = Command::new(0, Operation::Restore(step));
            let response = state.apply(position as u64 + 1, command, &mut Changes::default());
            prop_assert_eq!(response, Response::Done);
        }
        for topic in queries::all() {
            prop_assert_eq!(queries::answer(&state, &topic), queries::answer(&saved, &topic));
            prop_assert!(state.last_change(&topic) > saved.index());
        }
        Ok(())
    });
    outcome.unwrap_or_else(|failure| panic!("{failure}"));
}
