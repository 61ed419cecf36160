//! Checks of clients' writes that the state leaves to the front ends. The errors are in Consul's words.

use quorate_base::duration::GoDuration;
use quorate_state::{
    CatalogVerb, Index, KeyValue, KeyVerb, Node, Service, SessionBehavior, SessionReference, TxnOperation, quote,
};

use crate::txn::InvalidStep;

/// The most checks in one registration: about a thousand times as many as a service has. Consul has no limit.
const CHECKS_MAX: usize = 1_024;

/// Refuses a registration with too many checks.
pub fn check_count(checks: usize) -> Result<(), String> {
    if checks > CHECKS_MAX {
        return Err(format!("{checks} checks in one registration exceed the limit of {CHECKS_MAX}"));
    }
    Ok(())
}

/// Refuses a proxy without a destination, with Consul's list of errors.
pub fn proxy(service: &Service) -> Result<(), String> {
    if service.kind != "connect-proxy" {
        return Ok(());
    }
    let mut errors = Vec::new();
    if service.port == 0 && service.socket_path.is_empty() {
        errors.push("Port or SocketPath must be set for a connect-proxy");
    }
    let destination = service.proxy_destination().unwrap_or_default();
    match destination.trim() {
        "" => errors.push("Proxy.DestinationServiceName must be non-empty for Connect proxy services"),
        "*" => errors.push("Proxy.DestinationServiceName must not be a wildcard for Connect proxy services"),
        _ => {}
    }
    if errors.is_empty() {
        return Ok(());
    }
    let count = match errors.len() {
        1 => "1 error".to_owned(),
        more => format!("{more} errors"),
    };
    let list: String = errors.iter().map(|error| format!("\n\t* {error}")).collect();
    Err(format!("{count} occurred:{list}\n\n"))
}

/// What happens to a session's keys when it ends.
pub fn session_behavior(word: &str) -> Result<SessionBehavior, String> {
    match word {
        "" | "release" => Ok(SessionBehavior::Release),
        "delete" => Ok(SessionBehavior::Delete),
        other => Err(format!("Invalid Behavior setting '{other}'")),
    }
}

/// A session's time to live, which is 0 for none or within the bounds.
pub fn session_ttl(text: &str, bounds: Option<(GoDuration, GoDuration)>) -> Result<GoDuration, String> {
    if text.is_empty() {
        return Ok(GoDuration(0));
    }
    let ttl = GoDuration::parse(text).map_err(|error| format!("Session TTL '{text}' invalid: {error}"))?;
    if let Some((min, max)) = bounds
        && ttl != GoDuration(0)
        && !(min..=max).contains(&ttl)
    {
        return Err(format!("Invalid Session TTL '{}', must be between [{min}={max}]", ttl.0));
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
