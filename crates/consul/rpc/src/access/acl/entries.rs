//! ACL entries in calls. Unlike in a snapshot, links have names, and a new entry has no id.

use std::collections::BTreeSet;

use quorate_archive::structs::{
    Wire as _, acl_fields, field, read_policy, read_role, read_rule, read_token, time_bytes,
};
use quorate_base::msgpack::Value;
use quorate_protocol::Refusal;
use quorate_state::{AclEntry, AuthMethod, Grants, Link};
use serde_json::{Value as Json, json};
use uuid::Uuid;

use crate::error::Error;
use crate::fields::{Binary, Fields};

/// A kind of entry.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Token,
    Policy,
    Role,
    AuthMethod,
    BindingRule,
}

impl Kind {
    /// The entries in the result of a read or a list.
    pub(super) fn all_in(self, result: &Value<'_>) -> Result<Vec<AclEntry>, Error> {
        let (one, many) = match self {
            Self::Token => ("Token", "Tokens"),
            Self::Policy => ("Policy", "Policies"),
            Self::Role => ("Role", "Roles"),
            Self::AuthMethod => ("AuthMethod", "AuthMethods"),
            Self::BindingRule => ("BindingRule", "BindingRules"),
        };
        let one = Some(field(result, one)).filter(|entry| **entry != Value::Nil);
        one.into_iter().chain(field(result, many).items()).map(|entry| self.read(entry)).collect()
    }

    pub(crate) fn read(self, entry: &Value<'_>) -> Result<AclEntry, Error> {
        let read = match self {
            Self::Token => read_token(entry).map(|mut token| {
                name_links(&mut token.grants, entry);
                AclEntry::Token(token.into())
            }),
            Self::Role => read_role(entry).map(|mut role| {
                name_links(&mut role.grants, entry);
                AclEntry::Role(role.into())
            }),
            Self::Policy => read_policy(entry).map(|policy| AclEntry::Policy(policy.into())),
            Self::AuthMethod => Some(AclEntry::AuthMethod(AuthMethod::read(entry).into())),
            Self::BindingRule => read_rule(entry).map(|rule| AclEntry::BindingRule(rule.into())),
        };
        read.ok_or_else(|| Error::malformed("an ACL entry has an invalid id or time"))
    }
}

fn name_links(grants: &mut Grants, entry: &Value<'_>) {
    for (links, name) in [(&mut grants.policies, "Policies"), (&mut grants.roles, "Roles")] {
        for (link, sent) in links.iter_mut().zip(field(entry, name).items()) {
            link.name = field(sent, "Name").text();
        }
    }
}

/// Refuses a result whose token has rules of its own. Without them it could do more, and a client that wrote it back
/// would lose them.
pub(super) fn refuse_legacy_token(result: &Value<'_>) -> Result<(), Error> {
    const REASON: &str = "this is a legacy token, whose rules Quorate can't read; upgrade it through a Consul agent";
    if field(field(result, "Token"), "Rules").bytes().is_empty() { Ok(()) } else { Err(Refusal::denied(REASON).into()) }
}

/// The arguments that ask for the roles of these entries; `None` if they have none.
pub(super) fn role_ids(entries: &[AclEntry]) -> Option<Fields> {
    let links = entries.iter().filter_map(AclEntry::grants).flat_map(|grants| &grants.roles);
    let ids = Vec::from_iter(links.map(|link| link.id));
    (!ids.is_empty()).then(|| Fields::new().with("RoleIDs", ids))
}

/// The policies that these entries link to. They are in order, so that tokens with the same ones share compiled rules.
pub(super) fn policy_ids(entries: &[AclEntry]) -> Vec<Uuid> {
    let links = entries.iter().filter_map(AclEntry::grants).flat_map(|grants| &grants.policies);
    BTreeSet::from_iter(links.map(|link| link.id)).into_iter().collect()
}

/// An entry for a write.
pub(super) fn fields(entry: &AclEntry) -> Fields {
    let mut fields = acl_fields(entry);
    let nil = Uuid::nil().to_string();
    if let Some(fields) = fields.as_object_mut() {
        fields.retain(|name, value| !(matches!(&**name, "ID" | "AccessorID") && *value == nil));
    }
    if let Some(grants) = entry.grants() {
        fields["Policies"] = grants.policies.iter().map(link).collect();
        fields["Roles"] = grants.roles.iter().map(link).collect();
    }
    let expires_ns = if let AclEntry::Token(token) = entry { token.expires_ns } else { None };
    Fields::new().with_all(&fields).with("ExpirationTime", expires_ns.map(time_bytes).as_deref().map(Binary))
}

fn link(link: &Link) -> Json {
    if link.id.is_nil() { json!({"Name": link.name}) } else { json!({"ID": link.id.to_string()}) }
}
