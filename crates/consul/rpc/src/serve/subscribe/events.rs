//! The events that take an agent from one answer to the next.

use std::collections::BTreeMap;

use quorate_grpc::put_message;
use quorate_protocol::Instance;
use quorate_state::Index;
use serde_json::{Value as Json, json};

use crate::protobuf::{self, put_bytes, put_number};
use crate::serve::{entries, schema};

/// The longest batch of several events. Agents refuse a message of more than 4 MiB.
const BATCH_BYTES_MAX: usize = 3 << 20;

/// The fields of an event.
const INDEX: u64 = 1;
const END_OF_SNAPSHOT: u64 = 2;
const NEW_SNAPSHOT_TO_FOLLOW: u64 = 3;
const BATCH: u64 = 4;
/// The field of a batch.
const EVENTS: u64 = 1;

#[derive(Clone, Copy)]
enum Change {
    Register = 0,
    Deregister = 1,
}

/// Writes events as gRPC messages. Only the last has the new index, so the agent's waiters see no half of a change.
pub(super) struct Events {
    datacenter: String,
    from: Index,
    to: Index,
    batch: Vec<u8>,
    messages: Vec<u8>,
}

impl Events {
    pub(super) fn new(datacenter: &str, from: Index, to: Index) -> Self {
        Self { datacenter: datacenter.to_owned(), from, to, batch: Vec::new(), messages: Vec::new() }
    }

    /// The start of a stream. An agent that resumes starts over too: its permissions may have changed.
    pub(super) fn snapshot(mut self, instances: &[Instance]) -> Vec<u8> {
        if self.from > 0 {
            self.put_mark(0, NEW_SNAPSHOT_TO_FOLLOW);
        }
        instances.iter().for_each(|it| self.add(Change::Register, entries::instance(it, &self.datacenter)));
        self.put_batch(self.from);
        self.put_mark(self.to, END_OF_SNAPSHOT);
        self.messages
    }

    /// What is new or different, and then what is gone. Agents tell instances apart by the exact spelling of names.
    pub(super) fn changes(mut self, old: &[Instance], new: &[Instance]) -> Vec<u8> {
        let mut gone = BTreeMap::from_iter(old.iter().map(|it| ((&it.node.name, &it.service.id), it)));
        for instance in new {
            if gone.remove(&(&instance.node.name, &instance.service.id)) != Some(instance) {
                self.add(Change::Register, entries::instance(instance, &self.datacenter));
            }
        }
        for (node, id) in gone.into_keys() {
            self.add(Change::Deregister, json!({"Node": {"Node": node}, "Service": {"ID": id}}));
        }
        if !self.batch.is_empty() || self.to != self.from {
            self.put_batch(self.to);
        }
        self.messages
    }

    fn add(&mut self, change: Change, instance: Json) {
        let update = Json::from_iter([("Op", Json::from(change as u8)), ("Instance", instance)]);
        let event = protobuf::encode(&update, schema::EVENT);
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
    use quorate_grpc::take_message;
    use quorate_state::{Node, Service};

    use super::*;
    use crate::protobuf::Schema;
    use crate::protobuf::Type::{Flag, Message, Number, Repeated, Text};

    const UPDATE: Schema = &[(1, "Op", Number), (2, "Of", Message(&[(1, "Node", Message(&[(2, "Name", Text)]))]))];
    const EVENT: Schema = &[
        (1, "Index", Number),
        (2, "end", Flag),
        (3, "reset", Flag),
        (4, "Batch", Message(&[(1, "Events", Repeated(&Message(&[(10, "Update", Message(UPDATE))])))])),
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
        assert_eq!(lines(&Events::new("dc1", 5, 7).changes(&old, &new)), ["7 +b +C -c"]);
        assert_eq!(lines(&Events::new("dc1", 5, 7).changes(&old, &old)), ["7"]);
        assert!(Events::new("dc1", 5, 5).changes(&old, &old).is_empty());
    }

    #[test]
    fn a_long_change_gets_its_index_with_the_last_batch() {
        let new = ["a", "b", "c"].map(|node| on(node, &"x".repeat(BATCH_BYTES_MAX / 3)));
        assert_eq!(lines(&Events::new("dc1", 5, 7).changes(&[], &new)), ["5 +a +b", "7 +c"]);
    }
}
