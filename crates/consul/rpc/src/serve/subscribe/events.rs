//! The events that take an agent from one answer to the next.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_base::schema::Shape::{Embedded, Int, Record};
use quorate_base::schema::catalog::INSTANCE;
use quorate_base::schema::{Field, tagged};
use quorate_grpc::put_message;
use quorate_protocol::feed::Patch;
use quorate_protocol::{Indexed, Instance, Refusal};
use quorate_state::Index;
use serde_json::{Value as Json, json};

use crate::protobuf::{self, put_bytes, put_number};
use crate::serve::entries;

/// The longest batch of several events. Agents refuse a message of more than 4 MiB.
const BATCH_BYTES_MAX: usize = 3 << 20;

/// The fields of an event.
const INDEX: u64 = 1;
const END_OF_SNAPSHOT: u64 = 2;
const NEW_SNAPSHOT_TO_FOLLOW: u64 = 3;
const BATCH: u64 = 4;
/// The field of a batch.
const EVENTS: u64 = 1;

/// An event within a batch.
const BATCHED: &[Field] = &[tagged(10, "ServiceHealth", Embedded(CHANGE))];
const CHANGE: &[Field] = &[tagged(1, "Op", Int), tagged(2, "Instance", Record(INSTANCE))];

/// The next version of a service.
pub(super) enum Update {
    Whole(Arc<Indexed>),
    Patch(Patch),
}

impl Update {
    pub(super) fn index(&self) -> Index {
        let (Self::Whole(answer) | Self::Patch(Patch { written: answer, .. })) = self;
        answer.index
    }
}

/// What a stream has sent.
pub(super) enum Sent {
    /// The index is that of the agent's copy from an earlier stream; 0 if it has none.
    Nothing(Index),
    /// The agent has exactly this answer.
    Whole(Arc<Indexed>),
    /// Patches up to this index. To know the agent's instances, each stream would need its own copy of the service.
    Patches(Index),
}

impl Sent {
    pub(super) fn index(&self) -> Index {
        match self {
            Self::Nothing(index) | Self::Patches(index) => *index,
            Self::Whole(answer) => answer.index,
        }
    }

    /// The messages for an update, and what has been sent after them. `None` if the agent must subscribe again, because
    /// it accepts a snapshot only at the start of a stream.
    pub(super) fn advance(self, update: Update, datacenter: &str) -> Result<Option<(Self, Vec<u8>)>, Refusal> {
        let events = Events::new(datacenter, self.index(), update.index());
        let messages = match (&self, &update) {
            (_, Update::Patch(patch)) => events.changes(patch.written.answer.health()?, patch.removed_instances()),
            (Self::Nothing(_), Update::Whole(new)) => events.snapshot(new.answer.health()?),
            (Self::Whole(old), Update::Whole(new)) => events.differences(old.answer.health()?, new.answer.health()?),
            (Self::Patches(_), Update::Whole(_)) => return Ok(None),
        };
        let sent = match update {
            Update::Whole(new) => Self::Whole(new),
            Update::Patch(_) if messages.is_empty() => self,
            Update::Patch(patch) => Self::Patches(patch.written.index),
        };
        Ok(Some((sent, messages)))
    }
}

#[derive(Clone, Copy)]
enum Change {
    Register = 0,
    Deregister = 1,
}

/// Writes events as gRPC messages. Only the last has the new index, so the agent's waiters see no half of a change.
struct Events {
    datacenter: String,
    from: Index,
    to: Index,
    batch: Vec<u8>,
    messages: Vec<u8>,
}

impl Events {
    fn new(datacenter: &str, from: Index, to: Index) -> Self {
        Self { datacenter: datacenter.to_owned(), from, to, batch: Vec::new(), messages: Vec::new() }
    }

    /// The start of a stream. An agent that resumes starts over too: its permissions may have changed.
    fn snapshot(mut self, instances: &[Instance]) -> Vec<u8> {
        if self.from > 0 {
            self.put_mark(0, NEW_SNAPSHOT_TO_FOLLOW);
        }
        instances.iter().for_each(|it| self.add(Change::Register, entries::instance(it, &self.datacenter)));
        self.put_batch(self.from);
        self.put_mark(self.to, END_OF_SNAPSHOT);
        self.messages
    }

    /// The changes between two answers. Agents tell instances apart by the exact spelling of names.
    fn differences(self, old: &[Instance], new: &[Instance]) -> Vec<u8> {
        // Usually one instance differs, and those around it need no table.
        let start = old.iter().zip(new).take_while(|(old, new)| old == new).count();
        let end = old[start..].iter().rev().zip(new[start..].iter().rev()).take_while(|(old, new)| old == new).count();
        let [old, new] = [old, new].map(|all| &all[start..all.len() - end]);
        let mut gone = BTreeMap::from_iter(old.iter().map(|it| ((&*it.node.name, &*it.service.id), it)));
        let mut written = Vec::new();
        for instance in new {
            if gone.remove(&(&*instance.node.name, &*instance.service.id)) != Some(instance) {
                written.push(instance.clone());
            }
        }
        self.changes(&written, gone.into_keys())
    }

    /// What is new or different, and then the nodes and ids of what is gone.
    fn changes<'a>(mut self, written: &[Instance], gone: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
        written.iter().for_each(|it| self.add(Change::Register, entries::instance(it, &self.datacenter)));
        for (node, id) in gone {
            self.add(Change::Deregister, json!({"Node": {"Node": node}, "Service": {"ID": id}}));
        }
        if !self.batch.is_empty() || self.to != self.from {
            self.put_batch(self.to);
        }
        self.messages
    }

    fn add(&mut self, change: Change, instance: Json) {
        let update = Json::from_iter([("Op", Json::from(change as u8)), ("Instance", instance)]);
        let event = protobuf::encode(&update, BATCHED);
        if self.batch.len() + event.len() > BATCH_BYTES_MAX {
            self.put_batch(self.from);
        }
        put_bytes(&mut self.batch, EVENTS, &event);
    }

    fn put_batch(&mut self, index: Index) {
        let mut event = Vec::new();
        put_number(&mut event, INDEX, index);
        put_bytes(&mut event, BATCH, &std::mem::take(&mut self.batch));
        put_message(&mut self.messages, &event);
    }

    fn put_mark(&mut self, index: Index, mark: u64) {
        let mut event = Vec::new();
        put_number(&mut event, INDEX, index);
        put_number(&mut event, mark, 1);
        put_message(&mut self.messages, &event);
    }
}

#[cfg(test)]
mod tests {
    use quorate_base::schema::Shape::{Bool, List, Text};
    use quorate_grpc::take_message;
    use quorate_protocol::Answer;
    use quorate_protocol::feed::RowId;
    use quorate_state::{Node, Service};

    use super::*;

    const UPDATE: &[Field] =
        &[tagged(1, "Op", Int), tagged(2, "Of", Record(&[tagged(1, "Node", Record(&[tagged(2, "Name", Text)]))]))];
    const EVENT: &[Field] = &[
        tagged(1, "Index", Int),
        tagged(2, "end", Bool),
        tagged(3, "reset", Bool),
        tagged(4, "Batch", Record(&[tagged(1, "Events", List(&Record(&[tagged(10, "Update", Record(UPDATE))])))])),
    ];

    fn on(node: &str, address: &str) -> Instance {
        let node = Node { name: node.into(), address: address.into(), ..Node::default() };
        Instance { node: node.into(), service: Service::default().into(), checks: Vec::new() }
    }

    /// Each message as its index, its mark, and the nodes that it adds and removes.
    fn lines(mut messages: &[u8]) -> Vec<String> {
        let line = |message| {
            let event = protobuf::decode(message, EVENT).unwrap();
            let mut words = vec![event["Index"].to_string()];
            words.extend(["end", "reset"].into_iter().filter(|mark| event[mark] == true).map(String::from));
            for update in event["Batch"]["Events"].as_array().into_iter().flatten().map(|it| &it["Update"]) {
                let sign = if update["Op"] == 1 { '-' } else { '+' };
                words.push(format!("{sign}{}", update["Of"]["Node"]["Name"].as_str().unwrap()));
            }
            words.join(" ")
        };
        std::iter::from_fn(|| take_message(&mut messages)).map(line).collect()
    }

    #[test]
    fn only_an_agent_that_resumes_is_told_to_start_over() {
        assert_eq!(lines(&Events::new("dc1", 0, 7).snapshot(&[on("a", "")])), ["0 +a", "7 end"]);
        assert_eq!(lines(&Events::new("dc1", 5, 7).snapshot(&[])), ["0 reset", "5", "7 end"]);
    }

    #[test]
    fn only_differences_are_sent() {
        let old = [on("a", ""), on("b", ""), on("c", "")];
        let new = [on("a", ""), on("b", "moved"), on("C", "")];
        assert_eq!(lines(&Events::new("dc1", 5, 7).differences(&old, &new)), ["7 +b +C -c"]);
        assert_eq!(lines(&Events::new("dc1", 5, 7).differences(&old, &old)), ["7"]);
        assert!(Events::new("dc1", 5, 5).differences(&old, &old).is_empty());
    }

    fn answer(index: Index, nodes: &[&str]) -> Arc<Indexed> {
        Arc::new(Indexed::new(index, Answer::Health(nodes.iter().map(|node| on(node, "")).collect())))
    }

    fn patch(index: Index, written: &[&str], removed: &[&str]) -> Update {
        let removed = removed.iter().map(|&node| RowId::Instance { node: node.into(), id: String::new() }).collect();
        Update::Patch(Patch { removed, written: answer(index, written), is_filtered: None })
    }

    #[test]
    fn a_whole_answer_resets_the_agent_only_after_patches() {
        let mut sent = Sent::Nothing(0);
        for (update, expected) in [
            (Update::Whole(answer(5, &["a", "c"])), "0 +a +c, 5 end"),
            (patch(5, &[], &[]), ""),
            (Update::Whole(answer(5, &["a", "b", "c"])), "5 +b"),
            (Update::Whole(answer(6, &["b", "c"])), "6 -a"),
            (patch(7, &["C"], &["c"]), "7 +C -c"),
            (patch(8, &[], &[]), "8"),
        ] {
            let (advanced, messages) = sent.advance(update, "dc1").unwrap().unwrap();
            assert_eq!(lines(&messages).join(", "), expected);
            sent = advanced;
        }
        assert!(sent.advance(Update::Whole(answer(8, &["b"])), "dc1").unwrap().is_none());
    }

    #[test]
    fn a_long_change_gets_its_index_with_the_last_batch() {
        let new = ["a", "b", "c"].map(|node| on(node, &"x".repeat(BATCH_BYTES_MAX / 3)));
        assert_eq!(lines(&Events::new("dc1", 5, 7).differences(&[], &new)), ["5 +a +b", "7 +c"]);
    }
}
