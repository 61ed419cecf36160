//! Checks of clients' writes that the state leaves to the front ends. The errors are in Consul's words.

use quorate_base::duration::GoDuration;
use quorate_base::spelling::did_you_mean;
use quorate_state::{
    CatalogVerb, Index, KeyValue, KeyVerb, Node, Operation, Service, SessionBehavior, SessionReference, TxnOperation,
    quote,
};

use crate::InvalidRequest;
use crate::txn::InvalidStep;

/// The most checks in one registration: about a thousand times as many as a service has. Consul has no limit.
const CHECKS_MAX: usize = 1_024;

/// The longest name of a node, and the longest name or id of a service. Each of its checks repeats them, so without a
/// limit one request could take gigabytes. Consul has none.
const NAME_BYTES_MAX: usize = 4_096;

/// The most headers that a definition or a setting may add to a message. The HTTP library panics at about 25,000.
const HEADERS_MAX: usize = 1_024;
/// How many bytes their names may take. A name is repeated for each of its values.
const HEADER_NAMES_BYTES_MAX: usize = 64 << 10;

/// Refuses too many headers. Each name comes with the number of its values.
pub fn headers<'a>(headers: impl Iterator<Item = (&'a str, usize)>) -> Result<(), InvalidRequest> {
    let mut count = 0;
    let mut bytes = 0;
    for (name, values) in headers {
        count += values;
        bytes += name.len() * values;
    }
    if count > HEADERS_MAX {
        return Err(format!("{count} headers exceed the limit of {HEADERS_MAX}").into());
    }
    if bytes > HEADER_NAMES_BYTES_MAX {
        return Err(
            format!("the names of the headers take {bytes} bytes, and the limit is {HEADER_NAMES_BYTES_MAX}").into()
        );
    }
    Ok(())
}

/// Refuses the id and the name of a service if one is too long.
pub fn service_names(id: &str, name: &str) -> Result<(), InvalidRequest> {
    name_length("the id of a service", id).and_then(|()| name_length("the name of a service", name))
}

/// The kinds of service that take part in the mesh.
pub const MESH_KINDS: [&str; 6] =
    ["api-gateway", "connect-proxy", "inference-gateway", "ingress-gateway", "mesh-gateway", "terminating-gateway"];

/// Why a new service can't work. Stored ones, and those that agents synchronise, are not held to this.
#[derive(Debug, thiserror::Error)]
pub enum UnusableService {
    /// It would count as an ordinary service.
    #[error("Invalid service kind {}{}", quote(.0), did_you_mean(.0, MESH_KINDS))]
    Kind(String),
    /// DNS would answer with a different port.
    #[error("Invalid service port {0}; it must be between 0 and 65535")]
    Port(i64),
}

/// Refuses a new service with an unknown kind, or with a port that doesn't exist. Java's servers report -1 for none.
pub fn kind_and_ports(kind: &str, ports: impl IntoIterator<Item = i64>) -> Result<(), UnusableService> {
    if !matches!(kind, "" | "typical") && !MESH_KINDS.contains(&kind) {
        return Err(UnusableService::Kind(kind.to_owned()));
    }
    ports.into_iter().find(|port| !(-1..=65_535).contains(port)).map_or(Ok(()), |port| Err(UnusableService::Port(port)))
}

fn name_length(what: &str, name: &str) -> Result<(), InvalidRequest> {
    if name.len() > NAME_BYTES_MAX {
        return Err(format!("{what} has {} bytes, and the limit is {NAME_BYTES_MAX}", name.len()).into());
    }
    Ok(())
}

/// Refuses a registration with too many checks.
pub fn check_count(checks: usize) -> Result<(), InvalidRequest> {
    if checks > CHECKS_MAX {
        return Err(format!("{checks} checks in one registration exceed the limit of {CHECKS_MAX}").into());
    }
    Ok(())
}

/// Refuses an operation that would store what clients can't decode, or names that are too long. No node proposes one,
/// but `apply` still takes those that earlier releases committed.
pub fn operation(operation: &Operation) -> Result<(), InvalidRequest> {
    match operation {
        Operation::Register(registration) => {
            stored_node(&registration.node)?;
            registration.service.iter().try_for_each(stored_service)?;
            registration.checks.iter().try_for_each(|check| no_problem(check.definition.problem()))
        }
        Operation::Txn(steps) => steps.iter().try_for_each(step),
        _ => Ok(()),
    }
}

/// Refuses a step of a transaction, like [`operation`].
pub fn step(step: &TxnOperation) -> Result<(), InvalidRequest> {
    use CatalogVerb::{Cas, Set};
    match step {
        TxnOperation::Node(Set | Cas(_), node) => stored_node(node),
        TxnOperation::Service(Set | Cas(_), service) => stored_service(service),
        TxnOperation::Check(Set | Cas(_), check) => no_problem(check.definition.problem()),
        _ => Ok(()),
    }
}

fn stored_node(node: &Node) -> Result<(), InvalidRequest> {
    name_length("the name of a node", &node.name).and_then(|()| no_problem(node.locality.problem()))
}

fn stored_service(service: &Service) -> Result<(), InvalidRequest> {
    service_names(&service.id, &service.name).and_then(|()| no_problem(service.problem()))
}

fn no_problem(problem: Option<&str>) -> Result<(), InvalidRequest> {
    problem.map_or(Ok(()), |problem| Err(problem.into()))
}

/// Refuses a service that can't be stored, and a proxy without a destination.
pub fn service(service: &Service) -> Result<(), InvalidRequest> {
    stored_service(service)?;
    if service.kind != "connect-proxy" {
        return Ok(());
    }
    let has_endpoint = service.port != 0 || !service.socket_path.is_empty();
    no_errors(&proxy_errors(has_endpoint, &service.proxy_destination().unwrap_or_default()))
}

/// What a proxy lacks. It needs a port or a socket as its endpoint, and one service as its destination.
pub fn proxy_errors(has_endpoint: bool, destination: &str) -> Vec<String> {
    let mut errors = Vec::new();
    if !has_endpoint {
        errors.push("Port or SocketPath must be set for a connect-proxy");
    }
    match destination.trim() {
        "" => errors.push("Proxy.DestinationServiceName must be non-empty for Connect proxy services"),
        "*" => errors.push("Proxy.DestinationServiceName must not be a wildcard for Connect proxy services"),
        _ => {}
    }
    errors.into_iter().map(str::to_owned).collect()
}

/// Refuses with a list of the errors, if there are any.
pub fn no_errors(errors: &[String]) -> Result<(), InvalidRequest> {
    let count = match errors.len() {
        0 => return Ok(()),
        1 => "1 error".to_owned(),
        more => format!("{more} errors"),
    };
    let list: String = errors.iter().map(|error| format!("\n\t* {error}")).collect();
    Err(format!("{count} occurred:{list}\n\n").into())
}

/// What happens to a session's keys when it ends.
pub fn session_behavior(word: &str) -> Result<SessionBehavior, InvalidRequest> {
    match word {
        "" | "release" => Ok(SessionBehavior::Release),
        "delete" => Ok(SessionBehavior::Delete),
        other => Err(format!("Invalid Behavior setting '{other}'").into()),
    }
}

/// A session's time to live, which is 0 for none or within the bounds.
pub fn session_ttl(text: &str, bounds: Option<(GoDuration, GoDuration)>) -> Result<GoDuration, InvalidRequest> {
    if text.is_empty() {
        return Ok(GoDuration(0));
    }
    let ttl = GoDuration::parse(text).map_err(|error| format!("Session TTL '{text}' invalid: {error}"))?;
    if let Some((min, max)) = bounds
        && ttl != GoDuration(0)
        && !(min..=max).contains(&ttl)
    {
        return Err(format!("Invalid Session TTL '{}', must be between [{min}={max}]", ttl.0).into());
    }
    Ok(ttl)
}

/// What to do with a key. Each verb takes what it needs of the value, the index and the session.
pub fn key_verb(word: &str, key: &[u8], value: KeyValue, index: Index, session: &str) -> Result<KeyVerb, InvalidStep> {
    let session = || SessionReference(session.to_owned());
    Ok(match word {
        "set" => KeyVerb::Set(value),
        "cas" => KeyVerb::Cas(value, index),
        "lock" => KeyVerb::Lock(value, session()),
        "unlock" => KeyVerb::Unlock(value, session()),
        "delete" => KeyVerb::Delete,
        "delete-cas" => KeyVerb::DeleteCas(index),
        "delete-tree" => KeyVerb::DeleteTree,
        "get" => KeyVerb::Get,
        "get-or-empty" => KeyVerb::GetOrEmpty,
        "get-tree" => KeyVerb::GetTree,
        "check-index" => KeyVerb::CheckIndex(index),
        "check-session" => KeyVerb::CheckSession(session()),
        "check-not-exists" => KeyVerb::CheckNotExists,
        _ if key.is_empty() => return Err(InvalidStep::Incomplete("Must provide key".to_owned())),
        other => return Err(unknown_verb("KV", other)),
    })
}

/// What to do with a `Node`, a `Service` or a `Check`.
pub fn catalog_verb(family: &str, word: &str, index: Index) -> Result<CatalogVerb, InvalidStep> {
    Ok(match word {
        "set" => CatalogVerb::Set,
        "cas" => CatalogVerb::Cas(index),
        "get" => CatalogVerb::Get,
        "delete" => CatalogVerb::Delete,
        "delete-cas" => CatalogVerb::DeleteCas(index),
        other => return Err(unknown_verb(family, other)),
    })
}

/// The step for a node, whose stamp has the index that `cas` compares.
pub fn node_step(word: &str, node: Node) -> Result<TxnOperation, InvalidStep> {
    match catalog_verb("Node", word, node.stamp.modified) {
        Err(_) if node.name.is_empty() => Err(InvalidStep::Incomplete("Must provide node".to_owned())),
        verb => Ok(TxnOperation::Node(verb?, Box::new(node))),
    }
}

fn unknown_verb(family: &str, word: &str) -> InvalidStep {
    InvalidStep::UnknownVerb(format!("unknown {family} verb {}", quote(word)))
}
