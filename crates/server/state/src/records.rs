//! Turns the state into records, and records into a state.

use std::sync::Arc;

use uuid::Uuid;

use crate::apply::Staging;
use crate::{
    AclEntry, Header, Index, KeptState, Key, KeyEntry, Record, Replaced, SessionId, State, TokenRecord, Topic,
};

impl State {
    /// All records, including those of an unfinished restore and of kept states. Nodes come before what is on them.
    pub fn records(&self) -> impl Iterator<Item = Record> + '_ {
        let staging = self.staging.iter().map(|staging| (Record::Staging(staging.id, staging.steps), &staging.state));
        let kept = self.kept.iter().map(|kept| (Record::Kept(kept.replaced), &kept.state));
        let nested = staging.chain(kept).flat_map(|(head, state)| {
            std::iter::once(head).chain(state.own_records().map(|record| Record::Staged(Box::new(record))))
        });
        self.own_records().chain(nested)
    }

    /// All records except those of an unfinished restore and of kept states.
    pub fn own_records(&self) -> impl Iterator<Item = Record> + '_ {
        let Self {
            header,
            keys,
            catalog: _,
            sessions,
            coordinates,
            autopilot,
            queries,
            acl,
            ca,
            roster,
            documents,
            federated,
            config,
            virtual_ips,
            service_ca,
            migration,
            history,
            marks,
            journal: _,
            timeline: _,
            staging: _,
            kept: _,
        } = self;
        std::iter::once(Record::Header(*header))
            .chain(self.nodes().cloned().map(Record::Node))
            .chain(self.services().cloned().map(Record::Service))
            .chain(self.checks().cloned().map(Record::Check))
            .chain(sessions.iter().cloned().map(Record::Session))
            .chain(coordinates.iter().cloned().map(Record::Coordinate))
            .chain(autopilot.iter().cloned().map(Record::Autopilot))
            .chain(queries.iter().cloned().map(Record::Query))
            .chain(acl.iter().map(Record::Acl))
            .chain(acl.bootstrapped.map(Record::AclBootstrap))
            .chain(
                acl.deleted
                    .records()
                    .chain(acl.imported.keys().copied().map(TokenRecord::Imported))
                    .map(Record::Tokens),
            )
            .chain(ca.iter().cloned().map(Record::Ca))
            .chain(roster.iter().cloned().map(Record::Roster))
            .chain(documents.contents.iter().map(|(key, content)| Record::Document(key.clone(), content.clone())))
            .chain(documents.changed.map(Record::DocumentsChanged))
            .chain(federated.records().map(|record| Record::Federation(Box::new(record))))
            .chain(config.iter().cloned().map(Record::Config))
            .chain(virtual_ips.iter().cloned().map(Record::VirtualIp))
            .chain((virtual_ips.last > 0).then_some(Record::LastVirtualIp(virtual_ips.last)))
            .chain(service_ca.iter().cloned().map(Record::ServiceCa))
            .chain(migration.iter().cloned().map(Record::Migration))
            .chain(history.iter().flat_map(|history| history.records()).map(|record| Record::History(record.into())))
            .chain(keys.entries().map(|(key, entry)| Record::Key(key.clone(), entry.clone())))
            .chain(keys.tombstones().map(|(key, index)| Record::Tombstone(key.clone(), *index)))
            .chain(keys.delays().map(|(key, until_ms)| Record::LockDelay(key.clone(), *until_ms)))
            .chain(marks.iter().map(|(topic, index)| Record::Mark(topic.clone(), index)))
    }

    /// Starts building a state from records.
    pub fn from_records() -> StateBuilder {
        StateBuilder::default()
    }
}

/// How many keys are collected before they are put into the table together.
const KEYS_MAX: usize = 4096;

/// Builds a state from its records. It accepts any records: one without its parent is dropped, and a lock whose session
/// is missing is released. A prepared query is dropped if its name is taken or its session is missing. References between
/// ACL entries end as if what is missing had been deleted, and an entry whose name or secret is taken is dropped.
#[derive(Debug, Default)]
pub struct StateBuilder {
    state: State,
    /// Keys that arrived in ascending order and are larger than any in the state.
    keys: Vec<(Key, Arc<KeyEntry>)>,
    /// The largest key so far.
    last: Option<Key>,
    marks: Vec<(Topic, Index)>,
    /// The state of an unfinished restore, and those that restores have replaced.
    nested: Vec<(Nested, StateBuilder)>,
}

/// What a state within a state is.
#[derive(Debug)]
enum Nested {
    Staging { id: Uuid, steps: u64 },
    Kept(Replaced),
}

impl StateBuilder {
    /// Continues a state returned by [`Self::pause`].
    pub(crate) fn continuing(state: State) -> Self {
        let last = state.keys.last().cloned();
        Self { state, last, ..Self::default() }
    }

    /// Adds a record.
    pub fn push(&mut self, record: Record) {
        let state = &mut self.state;
        state.header.index = state.header.index.max(carried_index(&record));
        match record {
            Record::Header(saved) => state.header = Header { index: state.header.index, ..saved },
            Record::Key(key, entry) => self.push_key(key, entry),
            Record::Tombstone(key, index) => {
                self.flush();
                if self.state.keys.get(&key).is_none() {
                    self.state.keys.put_tombstone(key, index);
                }
            }
            Record::Node(node) => state.catalog.put_node(node),
            Record::Service(service) => {
                if state.node(&service.node).is_some() {
                    state.catalog.put_service(service);
                }
            }
            Record::Check(mut check) => {
                let service = state.service_on(&check.node, &check.service_id);
                if state.node(&check.node).is_none() || (service.is_none() && !check.service_id.is_empty()) {
                    return;
                }
                // All checks of a service share one copy of its tags, as they did when they were registered.
                if let Some(service) = service.filter(|service| service.tags == check.service_tags)
                    && let Some(check) = Arc::get_mut(&mut check)
                {
                    check.service_tags = service.tags.clone();
                }
                state.catalog.put_check(check);
            }
            Record::Session(session) => {
                if state.node(&session.node).is_some() {
                    state.sessions.remove(session.id);
                    state.sessions.put(session);
                }
            }
            Record::Coordinate(coordinate) => {
                if state.node(&coordinate.node).is_some() && coordinate.coordinate.is_valid() {
                    state.coordinates.put(coordinate);
                }
            }
            Record::Autopilot(saved) => state.autopilot = Some(saved),
            Record::Query(query) if state.queries.is_name_taken(&query) => {}
            Record::Query(query) => state.queries.put(query),
            Record::Acl(entry) if state.acl.is_taken(&entry) => {}
            Record::Acl(entry) => Arc::make_mut(&mut state.acl).put(entry),
            Record::AclBootstrap(index) => Arc::make_mut(&mut state.acl).bootstrapped = Some(index),
            Record::Config(entry) => state.config.put(entry),
            Record::VirtualIp(entry) => state.virtual_ips.put(entry),
            Record::LastVirtualIp(offset) => state.virtual_ips.last = offset,
            Record::ServiceCa(saved) => state.service_ca = Some(saved),
            Record::Migration(saved) => state.migration = Some(saved),
            Record::History(record) => Arc::make_mut(state.history.get_or_insert_default()).load(*record),
            Record::Ca(saved) => state.ca = Some(saved),
            Record::Roster(saved) => state.roster = Some(saved),
            Record::Document(key, content) => drop(state.documents.contents.insert(key, content)),
            Record::DocumentsChanged(index) => state.documents.changed = Some(index),
            Record::Federation(record) => Arc::make_mut(&mut state.federated).push(*record),
            Record::LockDelay(key, until_ms) => state.keys.delay(key, until_ms),
            Record::Mark(topic, index) => self.marks.push((topic, index)),
            Record::Tokens(record) => Arc::make_mut(&mut state.acl).load(record),
            Record::Staging(id, steps) => self.nested.push((Nested::Staging { id, steps }, Self::default())),
            Record::Kept(replaced) => self.nested.push((Nested::Kept(replaced), Self::default())),
            Record::Staged(record) => {
                if let Some((_, builder)) = self.nested.last_mut() {
                    builder.push(*record);
                }
            }
        }
    }

    fn push_key(&mut self, key: Key, entry: Arc<KeyEntry>) {
        if self.last.as_ref().is_some_and(|last| *last >= key) {
            self.flush();
            self.state.keys.put(key, entry);
            return;
        }
        self.last = Some(key.clone());
        self.keys.push((key, entry));
        if self.keys.len() == KEYS_MAX {
            self.flush();
        }
    }

    fn flush(&mut self) {
        let keys = std::mem::take(&mut self.keys);
        self.state.keys.extend_sorted(keys);
    }

    /// The state so far. More records may be added later.
    pub(crate) fn pause(mut self) -> State {
        self.flush();
        for (topic, index) in std::mem::take(&mut self.marks) {
            self.state.mark(&topic, index);
        }
        for (nested, builder) in self.nested {
            let state = builder.pause();
            match nested {
                Nested::Staging { id, steps } => self.state.staging = Some(Arc::new(Staging { id, steps, state })),
                Nested::Kept(replaced) => self.state.kept.push(Arc::new(KeptState { replaced, state })),
            }
        }
        self.state
    }

    pub fn finish(self) -> State {
        // A restore brings no marks: its own index covers everything.
        let has_marks = !self.marks.is_empty();
        let mut state = self.pause();
        if has_marks {
            state.mark_services_on_changed_nodes();
        }
        let orphans: Vec<(SessionId, Key)> =
            state.keys.holds().filter(|(session, _)| state.sessions.get(*session).is_none()).cloned().collect();
        for (_, key) in orphans {
            if let Some(entry) = state.keys.get(&key) {
                let entry = KeyEntry { session: None, ..KeyEntry::clone(entry) };
                state.keys.put(key, Arc::new(entry));
            }
        }
        let is_missing = |session| state.sessions.get(session).is_none();
        let orphans = state.queries.iter().filter(|query| query.session.is_some_and(is_missing));
        for id in orphans.map(|query| query.id).collect::<Vec<_>>() {
            state.queries.remove(id);
        }
        for missing in state.acl.missing() {
            // In a federation, a global token's auth method may be in a different datacenter.
            let copies = if state.federation().is_some() { state.acl.global_tokens_of(&missing) } else { Vec::new() };
            let acl = Arc::make_mut(&mut state.acl);
            acl.release(&missing);
            copies.into_iter().for_each(|token| acl.put(AclEntry::Token(token)));
        }
        state
    }
}

/// The largest index in a record. The state that it belongs to had reached that index.
fn carried_index(record: &Record) -> Index {
    let stamp = match record {
        Record::Header(header) => return header.index.max(header.reaped).max(header.restored),
        Record::Tombstone(_, index)
        | Record::Mark(_, index)
        | Record::AclBootstrap(index)
        | Record::DocumentsChanged(index) => return *index,
        Record::Coordinate(coordinate) => return coordinate.modified,
        Record::LockDelay(..)
        | Record::Staging(..)
        | Record::Staged(_)
        | Record::Kept(_)
        | Record::Tokens(_)
        | Record::Ca(_)
        | Record::Roster(_)
        | Record::Migration(_)
        | Record::History(_)
        | Record::LastVirtualIp(_)
        | Record::Document(..)
        | Record::Federation(_) => {
            return 0;
        }
        Record::ServiceCa(ca) => return ca.modify_index.max(ca.roots_index),
        Record::Config(entry) => entry.stamp,
        Record::VirtualIp(entry) => entry.stamp,
        Record::Key(_, entry) => entry.stamp,
        Record::Node(node) => node.stamp,
        Record::Service(service) => service.stamp,
        Record::Check(check) => check.stamp,
        Record::Session(session) => session.stamp,
        Record::Autopilot(autopilot) => autopilot.stamp,
        Record::Query(query) => query.stamp,
        Record::Acl(entry) => entry.stamp(),
    };
    stamp.modified.max(stamp.created)
}
