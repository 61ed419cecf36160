//! A client agent's copy of a service, and an answer that is kept current on that copy.

use std::sync::{Arc, LazyLock};

use quorate_protocol::feed::Patch;
use quorate_protocol::{Answer, Caller, Evaluator, Indexed, Permissions};
use quorate_state::{Header, Node, Record, Service, State, upgrade};

use super::SITE;

/// A copy's journal grows with its instances. This many others give it room for a few changes.
const BALLAST: usize = 64;

static WITHOUT_THE_SERVICE: LazyLock<State> = LazyLock::new(|| {
    let mut builder = State::from_records();
    builder.push(Record::Header(Header { format: upgrade::MESH, ..Header::default() }));
    builder.push(Record::Node(Arc::new(Node { name: "ballast".into(), ..Node::default() })));
    for id in (0..BALLAST).map(|number| number.to_string()) {
        let service = Service { node: "ballast".into(), name: "ballast".into(), id, ..Service::default() };
        builder.push(Record::Service(Arc::new(service)));
    }
    builder.finish()
});

pub(super) struct Mirror {
    state: State,
    answer: Option<Indexed>,
}

impl Mirror {
    pub(super) fn new() -> Self {
        Self { state: State::clone(&WITHOUT_THE_SERVICE), answer: None }
    }

    /// Applies a patch, and compares the copy with the server's answer. Only the health of services is mirrored.
    pub(super) fn follow(&mut self, list: &Evaluator, patch: &Patch, fresh: &Indexed) {
        let Answer::Health(rows) = &patch.written.answer else { return };
        let removed = Vec::from_iter(patch.removed_instances());
        let written = Vec::from_iter(rows.iter().map(|it| ((&it.node, &it.service), &it.checks[..])));
        let topic = list.query.topics(&self.state).remove(0);
        self.state.mirror(&topic, patch.written.index, &removed, &written);

        let all = Permissions::all(Caller::anonymous());
        let answer = list.evaluate(&self.state, SITE, &all).unwrap();
        assert_eq!((answer.index, &answer.answer), (fresh.index, &fresh.answer), "the mirror of {:?}", list.query);
        if let Some(before) = &self.answer {
            let updated = list.update(before, &self.state, SITE, &all).unwrap();
            assert_eq!(updated, answer, "an update on the mirror of {:?}", list.query);
        }
        let is_used = |node: &Arc<Node>| self.state.services_on(&node.name).next().is_some();
        assert!(self.state.nodes().all(is_used), "the mirror of {:?} keeps a node without instances", list.query);
        self.answer = Some(answer);
    }
}
