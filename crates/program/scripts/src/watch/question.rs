//! The query of a watch, and the format of its answers.

use quorate_api::client::{Client, Query, Subscription};
use quorate_json::whitespace::compact;

use super::mirror::Mirror;
use super::pair::Pair;

const KV_PATH: &str = "/v1/kv/";
const SERVICE_PATH: &str = "/v1/health/service/";

/// The parameters that say what to watch. Those that were not given are empty.
#[derive(Clone, Debug, Default)]
pub struct Subject {
    /// The type of watch, such as `key` or `checks`.
    pub kind: String,
    /// A filter expression.
    pub filter: String,
    pub key: String,
    /// The name of an event.
    pub name: String,
    /// Metadata that nodes must have.
    pub node_meta: Vec<(String, String)>,
    /// Whether only healthy instances count.
    pub passingonly: Option<bool>,
    /// A prefix of keys.
    pub prefix: String,
    /// The name of a service.
    pub service: String,
    /// The id of a service instance.
    pub service_id: String,
    /// The status of checks.
    pub state: String,
    /// Tags that instances must have.
    pub tags: Vec<String>,
}

/// A query to repeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    kind: Kind,
    path: String,
    parameters: Vec<(&'static str, String)>,
}

/// An answer to a query.
pub(super) struct Answered {
    /// The index to wait for a change after; 0 if there is none.
    pub(super) index: u64,
    /// The hash to wait for a change of; empty if there is none.
    pub(super) hash: String,
    /// The answer in the format that handlers get.
    pub(super) text: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Key,
    KeyPrefix,
    Event,
    /// The answer is passed on as it is.
    Plain,
}

impl Question {
    /// Makes a query from its parameters. An error says which of them are wrong.
    pub fn new(subject: &Subject) -> Result<Self, String> {
        let given = |name: &'static str, value: &str| (!value.is_empty()).then(|| (name, value.to_owned()));
        let required = |value: &str, what: &str| match value {
            "" => Err(format!("Must specify a single {what} to watch")),
            value => Ok(value.to_owned()),
        };
        let mut parameters = Vec::new();
        // The parameters that each type has. Any others are an error.
        let (kind, path, taken): (_, _, &[&str]) = match subject.kind.as_str() {
            "" => return Err("Watch type must be specified".to_owned()),
            "key" => (Kind::Key, kv_path(&required(&subject.key, "key")?), &["key"]),
            "keyprefix" => {
                parameters.push(("recurse", String::new()));
                (Kind::KeyPrefix, kv_path(&required(&subject.prefix, "prefix")?), &["prefix"])
            }
            "services" => (Kind::Plain, "/v1/catalog/services".to_owned(), &["filter", "node_meta"]),
            "nodes" => (Kind::Plain, "/v1/catalog/nodes".to_owned(), &["filter", "node_meta"]),
            "service" => {
                parameters.extend(subject.tags.iter().map(|tag| ("tag", tag.clone())));
                parameters.extend(subject.passingonly.unwrap_or(false).then(|| ("passing", String::new())));
                let path = format!("{SERVICE_PATH}{}", required(&subject.service, "service")?);
                (Kind::Plain, path, &["service", "tag", "passingonly", "filter"])
            }
            "checks" => {
                let path = match (subject.service.as_str(), subject.state.as_str()) {
                    ("", "") => "/v1/health/state/any".to_owned(),
                    ("", state @ ("any" | "passing" | "warning" | "critical" | "unknown")) => {
                        format!("/v1/health/state/{state}")
                    }
                    ("", state) => {
                        return Err(format!("Invalid [state] {state:?}; use any, passing, warning or critical"));
                    }
                    (service, "") => format!("/v1/health/checks/{service}"),
                    _ => return Err("Cannot specify service and state".to_owned()),
                };
                (Kind::Plain, path, &["service", "state", "filter"])
            }
            // It waits for a different hash, since an agent's own services have no index.
            "agent_service" => {
                let path = format!("/v1/agent/service/{}", required(&subject.service_id, "service_id")?);
                (Kind::Plain, path, &["service_id"])
            }
            "event" => {
                parameters.extend(given("name", &subject.name));
                (Kind::Event, "/v1/event/list".to_owned(), &["name"])
            }
            other => return Err(format!("Unsupported watch type: {other}")),
        };
        refuse_others(subject, taken)?;
        parameters.extend(given("filter", &subject.filter));
        let meta = subject.node_meta.iter().map(|(key, value)| ("node-meta", format!("{key}:{value}")));
        parameters.extend(meta);
        Ok(Self { kind, path, parameters })
    }

    /// Sends the query once.
    pub(super) async fn ask(&self, client: &Client, query: &Query) -> Result<Answered, String> {
        let parameters: Vec<(&str, &str)> =
            self.parameters.iter().map(|(name, value)| (*name, value.as_str())).collect();
        let answer = client.raw_get(&self.path, &parameters, query).await.map_err(|error| error.to_string())?;
        let is_absent = answer.status == 404 && matches!(self.kind, Kind::Key | Kind::KeyPrefix);
        let index = answer.index;
        let hash = answer.hash.clone();
        if is_absent {
            return Ok(Answered { index, hash, text: "null".to_owned() });
        }
        let body = answer.success().map_err(|error| error.to_string())?;
        let text = self.text(&body).map_err(|error| format!("the answer can't be decoded: {error}"))?;
        Ok(Answered { index, hash, text })
    }

    /// An empty copy of the list; `None` unless the query is for a prefix or a service.
    pub(super) fn mirror(&self, client: &Client, query: &Query) -> Option<Mirror> {
        let mut subscription = Subscription::default();
        let mut query = query.clone();
        match self.kind {
            Kind::KeyPrefix => subscription.prefixes.push(self.path.strip_prefix(KV_PATH)?.to_owned()),
            Kind::Plain => subscription.services.push(self.path.strip_prefix(SERVICE_PATH)?.to_owned()),
            Kind::Key | Kind::Event => return None,
        }
        for (name, value) in &self.parameters {
            match *name {
                "tag" => subscription.tags.push(value.clone()),
                "passing" => subscription.only_passing = true,
                "filter" => query.filter.clone_from(value),
                "recurse" => {}
                _ => return None,
            }
        }
        Some(Mirror::new(client, &subscription, query))
    }

    /// What the query would return at this index.
    pub(super) fn answer_from(&self, mirror: &Mirror, index: u64) -> Answered {
        let json = mirror.json();
        let text = if self.kind == Kind::KeyPrefix && json == "[]" { "null".to_owned() } else { json };
        Answered { index, hash: String::new(), text }
    }

    /// The answer in the format that handlers get, without whitespace.
    fn text(&self, body: &[u8]) -> Result<String, serde_json::Error> {
        if body == b"null" || matches!(self.kind, Kind::Plain | Kind::Event) {
            return Ok(String::from_utf8_lossy(&compact(body)).into_owned());
        }
        let pairs: Vec<Pair> = quorate_json::from_slice(body)?;
        match self.kind {
            Kind::Key => serde_json::to_string(&pairs.first()),
            _ => serde_json::to_string(&pairs),
        }
    }

    /// The part of an answer that is new: for events, those after the last one that was handled; otherwise everything.
    pub(super) fn news(&self, text: &str, last_event: &mut Option<String>) -> String {
        if self.kind != Kind::Event {
            return text.to_owned();
        }
        let Ok(events) = quorate_json::from_str::<Vec<&serde_json::value::RawValue>>(text) else {
            return text.to_owned();
        };
        let id = |event: &serde_json::value::RawValue| {
            let event: serde_json::Value = quorate_json::from_str(event.get()).ok()?;
            event.get("ID")?.as_str().map(str::to_owned)
        };
        let known =
            last_event.as_ref().and_then(|last| events.iter().rposition(|event| id(event).as_ref() == Some(last)));
        let fresh = &events[known.map_or(0, |position| position + 1)..];
        *last_event = events.last().and_then(|event| id(event));
        format!("[{}]", fresh.iter().map(|event| event.get()).collect::<Vec<_>>().join(","))
    }
}

/// The path of a key or a prefix. A `/` before it is dropped, as `kv get` does: no key begins with one, but people type
/// it.
fn kv_path(key: &str) -> String {
    format!("{KV_PATH}{}", key.strip_prefix('/').unwrap_or(key))
}

/// Refuses words that mean nothing for the type.
fn refuse_others(subject: &Subject, taken: &[&str]) -> Result<(), String> {
    let given = [
        ("filter", !subject.filter.is_empty()),
        ("key", !subject.key.is_empty()),
        ("name", !subject.name.is_empty()),
        ("node_meta", !subject.node_meta.is_empty()),
        ("passingonly", subject.passingonly.is_some()),
        ("prefix", !subject.prefix.is_empty()),
        ("service", !subject.service.is_empty()),
        ("service_id", !subject.service_id.is_empty()),
        ("state", !subject.state.is_empty()),
        ("tag", !subject.tags.is_empty()),
    ];
    let others: Vec<&str> =
        given.iter().filter(|(name, is_given)| *is_given && !taken.contains(name)).map(|(name, _)| *name).collect();
    if others.is_empty() { Ok(()) } else { Err(format!("Invalid parameters: [{}]", others.join(" "))) }
}
