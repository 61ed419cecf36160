//! The part of the catalog that a client agent has about one subject.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_mesh::Tree as _;
use quorate_protocol::feed::{Cursor, Patch};
use quorate_protocol::{Answer, Indexed, Instance, Refusal};
use quorate_state::{ConfigEntry, FORMAT_NEWEST, Header, Index, Links, Record, Stamp, State, VirtualIp};

use super::Subject;

/// What is known about a subject.
pub(crate) struct Part {
    /// A state that contains only this subject.
    pub(crate) state: Arc<State>,
    /// The index of the answers that it was built from.
    pub(crate) index: Index,
    /// Whether the servers reported that they left something out.
    pub(crate) is_filtered: bool,
    /// Shared only by parts that were patched from one another. Those for different permissions may have the same index.
    pub(crate) edition: u64,
    /// Where the change feed goes on; `None` if this didn't come from there.
    pub(super) cursor: Option<Cursor>,
    pub(super) entries: usize,
}

impl Part {
    /// Puts a state together. This takes about a microsecond for each entry.
    pub(crate) fn new(subject: &Subject, answers: &[Arc<Indexed>]) -> Self {
        static EDITIONS: AtomicU64 = AtomicU64::new(1);
        let mut builder = State::from_records();
        builder.push(Record::Header(Header { format: FORMAT_NEWEST, ..Header::default() }));
        for answer in answers {
            records(subject, &answer.answer).into_iter().for_each(|record| builder.push(record));
        }
        let index = answers.iter().map(|answer| answer.index).max().unwrap_or(1);
        builder.push(Record::Mark(subject.topic(), index));
        let state = builder.finish();
        Self {
            entries: entries(&state),
            state: Arc::new(state),
            index,
            is_filtered: answers.iter().any(|answer| answer.is_filtered),
            edition: EDITIONS.fetch_add(1, Ordering::Relaxed),
            cursor: None,
        }
    }

    /// This part after changes to its service. The two share all other entries.
    pub(super) fn patched(&self, subject: &Subject, patch: &Patch) -> Result<Self, Refusal> {
        let index = patch.written.index;
        let removed: Vec<_> = patch.removed_instances().collect();
        let instances = patch.written.answer.health()?;
        let written: Vec<_> = instances.iter().map(|it| ((&it.node, &it.service), &it.checks[..])).collect();
        let mut state = State::clone(&self.state);
        state.mirror(&subject.topic(), index, &removed, &written);
        let is_filtered = patch.is_filtered.unwrap_or(self.is_filtered);
        Ok(Self { entries: entries(&state), state: Arc::new(state), index, is_filtered, ..*self })
    }

    /// Whether the subject exists.
    pub(super) fn exists(&self) -> bool {
        self.entries > 0
    }
}

fn entries(state: &State) -> usize {
    state.node_count() + state.instance_count() + state.check_count() + state.virtual_ips().count()
}

/// The entries in an answer, nodes first.
fn records(subject: &Subject, answer: &Answer) -> Vec<Record> {
    match answer {
        Answer::Health(instances) => instances
            .iter()
            .flat_map(|instance| {
                let place = [Record::Node(instance.node.clone()), Record::Service(instance.service.clone())];
                place
                    .into_iter()
                    .chain(instance.checks.iter().cloned().map(Record::Check))
                    .chain(link(subject, instance))
            })
            .collect(),
        Answer::Instances(instances) => instances
            .iter()
            .flat_map(|(node, service)| [Record::Node(node.clone()), Record::Service(service.clone())])
            .collect(),
        Answer::Json(json) => Vec::from_iter(virtual_ip(json)),
        Answer::Nodes(nodes) => nodes.iter().cloned().map(Record::Node).collect(),
        // Servers also match nodes by id prefix. Such a node has a different name.
        Answer::NodeServices(Some(found)) if *subject == Subject::node(&found.node.name) => {
            vec![Record::Node(found.node.clone())]
        }
        _ => Vec::new(),
    }
}

/// The config entry that makes an instance a gateway of the subject, if it is one.
fn link(subject: &Subject, Instance { service: gateway, .. }: &Instance) -> Option<Record> {
    let Subject::Instances(reach, service) = subject else { return None };
    let kind = reach.gateway_kind().filter(|kind| *kind == gateway.kind)?.to_owned();
    let links = Links { services: vec![(**service).to_owned()], ..Links::default() };
    Some(Record::Config(Arc::new(ConfigEntry { kind, name: gateway.name.clone(), links, ..ConfigEntry::default() })))
}

fn virtual_ip(json: &str) -> Option<Record> {
    let found = &quorate_json::value(json).ok()?[0];
    let address = found["VirtualIPs"][0].as_str()?.parse().ok()?;
    let service = found.text("Name").to_owned();
    Some(Record::VirtualIp(Arc::new(VirtualIp { service, address, manual: Vec::new(), stamp: Stamp::default() })))
}
