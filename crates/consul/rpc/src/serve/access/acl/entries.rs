//! ACL entries as Consul sends and expects them.

use quorate_archive::structs::{Struct as _, acl_fields, acl_hash, field, time_bytes};
use quorate_base::msgpack::Value;
use quorate_protocol::Refusal;
use quorate_state::{AclEntry, AuthMethod, BindingRule, Link, Policy, Role, Token, parse_id};
use serde_json::{Value as Json, json};
use uuid::Uuid;

use crate::access::AclKind as Kind;
use crate::fields::{Binary, Fields};
use crate::serve::arguments::{only_stored, with_field};

/// The id of a new entry, and of a link by name.
const NIL: &[u8] = b"00000000-0000-0000-0000-000000000000";

/// A whole entry.
pub(crate) fn entry_fields(entry: &AclEntry) -> Fields {
    fields_without(entry, &[])
}

/// An entry in a list, without its long parts.
pub(crate) fn stub_fields(entry: &AclEntry) -> Fields {
    fields_without(entry, &["Rules", "Config"])
}

fn fields_without(entry: &AclEntry, left_out: &[&str]) -> Fields {
    let mut content = acl_fields(entry);
    if let Some(grants) = entry.grants() {
        content["Policies"] = grants.policies.iter().map(link).collect();
        content["Roles"] = grants.roles.iter().map(link).collect();
    }
    if let Some(content) = content.as_object_mut() {
        content.retain(|name, value| !value.is_null() && !left_out.contains(&name.as_str()));
    }
    let fields = Fields::new().with_all(&content).with("Hash", Binary(&acl_hash(entry)));
    let fields = fields.with("CreateIndex", entry.stamp().created).with("ModifyIndex", entry.stamp().modified);
    let AclEntry::Token(token) = entry else { return fields };
    fields
        .with("CreateTime", Binary(&time_bytes(token.created_ns)))
        .with("ExpirationTime", token.expires_ns.map(time_bytes).as_deref().map(Binary))
}

fn link(link: &Link) -> Json {
    json!({"ID": link.id.to_string(), "Name": link.name})
}

/// The entry of a write. `invalid` is the error for its id.
pub(super) fn sent(kind: Kind, entry: &Value<'_>, invalid: &str) -> Result<AclEntry, Refusal> {
    // A hash comes back from clients that have read the entry.
    match kind {
        Kind::Token => only_stored(entry, Token::has, &["Hash", "Type", "Rules", "ExpirationTTL"]),
        Kind::Policy => only_stored(entry, Policy::has, &["Hash"]),
        // A role shares the table of links with tokens, but can't have roles.
        Kind::Role => only_stored(entry, |name| name != b"Roles" && Role::has(name), &["Hash"]),
        Kind::AuthMethod => only_stored(entry, AuthMethod::has, &["Hash"]),
        Kind::BindingRule => only_stored(entry, BindingRule::has, &["Hash"]),
    }?;
    let id = if let Kind::Token = kind { "AccessorID" } else { "ID" };
    let mut entry = with_id(entry, id).ok_or_else(|| Refusal::Rejected(invalid.to_owned()))?;
    for (name, word) in [("Policies", "policy"), ("Roles", "role")] {
        let unknown = |link| Refusal::Rejected(format!("No such ACL {word} with ID {:?}", field(link, "ID").text()));
        let links = field(&entry, name).items().iter().map(|link| with_id(link, "ID").ok_or_else(|| unknown(link)));
        entry = with_field(&entry, name, Value::List(links.collect::<Result<_, _>>()?));
    }
    kind.read(&entry).map_err(|_| Refusal::Rejected("the entry has an invalid time".to_owned()))
}

/// A struct with the nil id in place of an empty one; `None` if its id is invalid.
fn with_id<'a>(of: &Value<'a>, name: &'static str) -> Option<Value<'a>> {
    match &*field(of, name).text() {
        "" => Some(with_field(of, name, Value::Bytes(NIL))),
        text => parse_id(text).filter(|id| !id.is_nil()).map(|_| of.clone()),
    }
}

/// The id by which an entry of this kind is looked up.
pub(super) fn id(text: &str, kind: &str) -> Result<Uuid, Refusal> {
    quorate_protocol::AclQuery::parse_id(text, kind).map_err(Refusal::rejected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_token_may_have_roles() {
        let link = Value::Map(vec![(Value::Bytes(b"Name"), Value::Bytes(b"web"))]);
        let entry = with_field(&Value::Nil, "Roles", Value::List(vec![link]));
        assert!(sent(Kind::Token, &entry, "").is_ok());
        assert!(matches!(sent(Kind::Role, &entry, ""), Err(Refusal::UnknownField(name)) if name == "Roles"));
    }
}
