//! What a request touches, where only its body says so: the steps of a transaction, and writes to the catalog.

use std::sync::{Arc, OnceLock};

use quorate_protocol::Body;
use quorate_state::{Deregistration, Operation, Registration, TxnOperation};
use serde::Serialize;

use crate::redact::{Redactor, Tokens};

/// A longer name is cut.
const NAME_BYTES_MAX: usize = 2_048;
/// A longer name of a datacenter is cut. Each operation repeats it.
const DATACENTER_BYTES_MAX: usize = 64;
/// The names of one request share this much. No operation is ever left out; with very many, names are cut earlier.
const NAMES_BYTES_MAX: usize = 4 << 20;

/// Where a route leaves the operations of an audited request. It travels in the request's extensions.
#[derive(Clone, Default)]
pub(crate) struct Operations(Arc<OnceLock<Vec<Touched>>>);

/// One item of the field `operations` of an event. It never has a value.
#[derive(Serialize)]
pub(super) struct Touched {
    r#type: &'static str,
    verb: &'static str,
    /// The key, or the id of the service or the check.
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    datacenter: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
}

impl Operations {
    /// Notes what is about to be asked of the node.
    pub(crate) fn note(&self, tokens: &dyn Tokens, datacenter: &str, body: &Body) {
        let mut all = match body {
            Body::Txn(txn) => txn.operations.iter().map(step).collect(),
            Body::Propose(proposal) => match &proposal.operation {
                Operation::Register(registration) => registered(registration),
                Operation::Deregister(deregistration) => vec![deregistered(deregistration)],
                _ => return,
            },
            _ => return,
        };
        let redactor = Redactor::new(tokens);
        let datacenter = redactor.text(datacenter);
        let bytes_max = NAME_BYTES_MAX.min(NAMES_BYTES_MAX / (3 * all.len().max(1)));
        let datacenter = &datacenter[..datacenter.floor_char_boundary(bytes_max.min(DATACENTER_BYTES_MAX))];
        for touched in &mut all {
            touched.datacenter = datacenter.to_owned();
            for name in touched.name.iter_mut().chain(&mut touched.node) {
                *name = redactor.text(name);
                touched.truncated |= name.len() > bytes_max;
                *name = name[..name.floor_char_boundary(bytes_max)].to_owned();
            }
        }
        self.0.get_or_init(|| all);
    }

    pub(super) fn noted(&self) -> Option<&[Touched]> {
        self.0.get().map(Vec::as_slice)
    }
}

impl Touched {
    fn new(r#type: &'static str, verb: &'static str, name: Option<&str>, node: Option<&str>) -> Self {
        let [name, node] = [name, node].map(|text| text.map(str::to_owned));
        Self { r#type, verb, name, node, datacenter: String::new(), truncated: false }
    }
}

fn step(operation: &TxnOperation) -> Touched {
    match operation {
        TxnOperation::Key(it) => {
            Touched::new("KV", it.verb.word(), Some(&String::from_utf8_lossy(it.key.as_bytes())), None)
        }
        // A node may be named by its id alone.
        TxnOperation::Node(verb, it) => {
            Touched::new("Node", verb.word(), Some(&*it.id).filter(|id| !id.is_empty()), Some(&it.name))
        }
        TxnOperation::Service(verb, it) => Touched::new("Service", verb.word(), Some(&it.id), Some(&it.node)),
        TxnOperation::Check(verb, it) => Touched::new("Check", verb.word(), Some(&it.id), Some(&it.node)),
    }
}

/// The node comes first, and is not repeated for what is on it.
fn registered(Registration { node, service, checks, .. }: &Registration) -> Vec<Touched> {
    let node = Touched::new("Node", "register", None, Some(&node.name));
    let service = service.iter().map(|it| Touched::new("Service", "register", id_or_name(&it.id, &it.name), None));
    let checks = checks.iter().map(|it| Touched::new("Check", "register", id_or_name(&it.id, &it.name), None));
    std::iter::once(node).chain(service).chain(checks).collect()
}

/// An entry without an id gets its name for one.
fn id_or_name<'a>(id: &'a str, name: &'a str) -> Option<&'a str> {
    Some(if id.is_empty() { name } else { id })
}

fn deregistered(Deregistration { node, service_id, check_id }: &Deregistration) -> Touched {
    let (r#type, name) = match (&**service_id, &**check_id) {
        ("", "") => ("Node", None),
        ("", check) => ("Check", Some(check)),
        (service, _) => ("Service", Some(service)),
    };
    Touched::new(r#type, "deregister", name, Some(node))
}

#[cfg(test)]
mod tests {
    use quorate_state::{Check, Service};

    use super::*;

    #[test]
    fn an_entry_without_an_id_is_logged_by_its_name() {
        let service = Some(Service { name: "web".into(), ..Service::default() });
        let checks = vec![Check { name: "alive".into(), ..Check::default() }];
        let touched = registered(&Registration { service, checks, ..Registration::default() });
        assert_eq!(Vec::from_iter(touched.iter().map(|it| it.name.as_deref())), [None, Some("web"), Some("alive")]);
    }
}
