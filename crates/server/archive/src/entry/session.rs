//! A session.

use quorate_base::duration::GoDuration;
use quorate_base::msgpack::Value;
use quorate_state::{ServiceCheckReference, Session, SessionBehavior, SessionId};
use serde_json::{Value as Json, json};
use uuid::Uuid;

use super::stamp::read_stamp;
use crate::json::field;

pub fn session_fields(session: &Session) -> Json {
    let service_check = |check: &ServiceCheckReference| json!({"ID": check.id, "Namespace": check.namespace});
    json!({
        "ID": session.id.to_string(),
        "Name": session.name,
        "Node": session.node,
        "LockDelay": session.lock_delay_ns,
        "Behavior": <&str>::from(session.behavior),
        "TTL": session.ttl,
        "NodeChecks": session.node_checks,
        "ServiceChecks": session.service_checks.as_ref().map(|checks| checks.iter().map(service_check).collect::<Vec<_>>()),
        "Checks": session.checks,
        "CreateIndex": session.stamp.created,
        "ModifyIndex": session.stamp.modified,
    })
}

/// Reads a session's id.
pub fn session_id(value: &Value<'_>) -> Option<SessionId> {
    SessionId::new(Uuid::try_parse_ascii(value.bytes()).ok()?)
}

/// Reads a session; `None` if it has no id.
pub fn read_session(entry: &Value<'_>) -> Option<Session> {
    let mut session = Session::new(session_id(entry.fields().find(|(name, _)| *name == b"ID")?.1)?);
    for (name, value) in entry.fields() {
        match name {
            b"Name" => session.name = value.text(),
            b"Node" => session.node = value.text(),
            b"LockDelay" => session.lock_delay_ns = value.signed(),
            b"Behavior" if value.bytes() == b"delete" => session.behavior = SessionBehavior::Delete,
            b"TTL" => {
                session.ttl = value.text();
                session.ttl_ms = GoDuration::parse(&session.ttl).map_or(0, GoDuration::as_ms);
            }
            b"NodeChecks" if *value != Value::Nil => session.node_checks = Some(value.texts()),
            b"Checks" => session.checks = value.texts(),
            b"ServiceChecks" if *value != Value::Nil => {
                session.service_checks = Some(value.items().iter().map(read_service_check).collect());
            }
            _ => read_stamp(name, value, &mut session.stamp),
        }
    }
    Some(session)
}

fn read_service_check(value: &Value<'_>) -> ServiceCheckReference {
    ServiceCheckReference { id: field(value, "ID").text(), namespace: field(value, "Namespace").text() }
}
