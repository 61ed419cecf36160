//! From the answers of queries and the responses of writes to the results of calls.

use quorate_archive::structs::Wire as _;
use quorate_base::msgpack::put_list;
use quorate_protocol::{Answer, Answered, Execution, Instance, NodeEntries, Query, Refusal, Summary};
use quorate_state::{Key, KeyEntry, ValueShown};

use crate::fields::{Binary, Encode, Fields};
use crate::serve::context::{Context, Outcome};
use crate::serve::entries;

/// Asks, and returns the answer in its usual form.
pub(super) async fn ask(context: &Context, query: Query) -> Outcome {
    encode(context, context.ask_near(query).await?).await
}

/// Returns an answer in its usual form.
pub(super) async fn encode(context: &Context, answered: Answered) -> Outcome {
    let datacenter = context.datacenter().to_owned();
    context.encode(answered, move |answer| usual(answer, &datacenter)).await
}

pub(super) fn usual(answer: &Answer, datacenter: &str) -> Result<Fields, Refusal> {
    let result = Fields::new();
    Ok(match answer {
        Answer::Keys(keys) => result.with("Entries", list(keys, |(name, entry)| key(name, entry, ValueShown::Yes))),
        Answer::Names(names) => result.with("Keys", list(names, |name| Binary(name.as_bytes()))),
        Answer::Nodes(nodes) => result.with("Nodes", list(nodes, |it| entries::node(it, datacenter))),
        Answer::Services(services) => result.with(
            "Services",
            services.iter().fold(Fields::new(), |all, (name, tags)| all.with(name, Vec::from_iter(tags))),
        ),
        Answer::Instances(found) => {
            result.with("ServiceNodes", list(found, |(node, it)| entries::flat_instance(node, it, datacenter)))
        }
        Answer::Checks(checks) => result.with("HealthChecks", list(checks, |it| entries::check(it))),
        Answer::Health(found) => instances(found, datacenter),
        Answer::Summary(Summary::Nodes(nodes)) => result.with("Dump", list(nodes, node_entries)),
        Answer::Sessions(sessions) => result.with("Sessions", list(sessions, |it| it.write())),
        Answer::Coordinates(found) => result.with("Coordinates", list(found, |it| it.write())),
        Answer::Queries(queries) => result.with("Queries", list(queries, |it| it.write())),
        Answer::Execution(found) => execution(found.as_ref().ok_or_else(no_such_query)?, datacenter),
        _ => return Err(Refusal::wrong_reply()),
    })
}

pub(super) fn key(key: &Key, entry: &KeyEntry, shown: ValueShown) -> Fields {
    Fields::new()
        .with("Key", Binary(key.as_bytes()))
        .with("Value", (shown == ValueShown::Yes && !entry.value.is_empty()).then_some(Binary(&entry.value)))
        .with("Flags", entry.flags)
        .with("Session", entry.session.map(|session| session.get()))
        .with("LockIndex", entry.lock_index)
        .with("CreateIndex", entry.stamp.created)
        .with("ModifyIndex", entry.stamp.modified)
}

fn instances(instances: &[Instance], datacenter: &str) -> Fields {
    Fields::new().with("Nodes", list(instances, |it| entries::instance(it, datacenter)))
}

fn node_entries(NodeEntries { node, services, checks }: &NodeEntries) -> Fields {
    Fields::new()
        .with_all(&node.as_ref().map(|node| entries::node(node, "")).unwrap_or_default())
        .with("Services", list(services, |it| entries::service(it)))
        .with("Checks", list(checks, |it| entries::check(it)))
}

fn execution(found: &Execution, asked: &str) -> Fields {
    let datacenter = found.datacenter.as_deref().unwrap_or(asked);
    instances(&found.instances, datacenter)
        .with("Service", &found.service)
        .with("DNS", Fields::new().with("TTL", &found.dns_ttl))
        .with("Datacenter", found.peer.is_empty().then_some(datacenter))
        .with("PeerName", &found.peer)
        .with("Failovers", found.failovers)
}

/// Agents turn these words into a 404, or into NXDOMAIN.
pub(super) fn no_such_query() -> Refusal {
    Refusal::Rejected("Query not found".to_owned())
}

/// A list whose items are converted one at a time. An empty one is nil, as it is from Consul's servers.
pub(super) fn list<'a, T, E: Encode>(items: &'a [T], convert: impl Fn(&'a T) -> E) -> impl Encode {
    (!items.is_empty()).then_some(List(items, convert))
}

struct List<'a, T, F>(&'a [T], F);

impl<'a, T, E: Encode, F: Fn(&'a T) -> E> Encode for List<'a, T, F> {
    fn encode(&self, out: &mut Vec<u8>) {
        let Self(items, convert) = self;
        put_list(out, items.len());
        items.iter().for_each(|item| convert(item).encode(out));
    }
}
