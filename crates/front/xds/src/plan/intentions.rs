//! Intentions as Envoy's RBAC, from the same [`Rules`] that answer `intention check`.
//!
//! The filters only ever list who is allowed, so an empty one denies all. They are resources of their own, so that a
//! listener that Envoy rejects can't keep old intentions in force.

use quorate_mesh::model::Extension;
use quorate_mesh::{Comparison, Condition, ConfigQuery, Rules, Test, Tree as _, Verdict};
use serde_json::{Value, json};

use super::{Planner, ads_without_timeout, extension};
use crate::inputs::{Data, Input, Known};
use crate::resources::{Kind, Version};
use crate::schema::TYPE_PREFIX;

const WILDCARD: &str = "*";
/// Any segment of a SPIFFE id, and any service's name.
const ANY_SEGMENT: &str = "[^/?#]+";
const ANY_NAME: &str = "(?:[^/?#%]|%[0-9a-fA-F]{2})+";

/// The two filters.
#[derive(Clone, Copy)]
pub(super) enum Layer {
    Connections,
    Requests,
}

impl Layer {
    fn name_and_message(self) -> (&'static str, &'static str) {
        match self {
            Self::Connections => ("envoy.filters.network.rbac", "filters.network.rbac.v3.RBAC"),
            Self::Requests => ("envoy.filters.http.rbac", "filters.http.rbac.v3.RBAC"),
        }
    }

    /// How a listener refers to its filter.
    pub(super) fn reference(self, suffix: &str) -> Value {
        let (name, message) = self.name_and_message();
        let name = format!("{name}{suffix}");
        let types = [format!("{TYPE_PREFIX}envoy.extensions.{message}")];
        json!({"name": name, "config_discovery": {"config_source": ads_without_timeout(), "type_urls": types}})
    }

    fn filter(self, suffix: &str, policies: &Value) -> Value {
        let (name, message) = self.name_and_message();
        let mut fields = json!({"rules": {"action": "ALLOW", "policies": policies}});
        if let Self::Connections = self {
            fields.set("stat_prefix", "connect_authz".into());
        }
        extension(&format!("{name}{suffix}"), message, fields)
    }
}

/// The filter with this name that denies all. `None` if no service has such a filter.
pub(crate) fn denying_filter(name: &str) -> Option<Value> {
    let deny = |layer: Layer| Some(layer.filter(name.strip_prefix(layer.name_and_message().0)?, &json!({})));
    deny(Layer::Connections).or_else(|| deny(Layer::Requests))
}

/// Why a service has no filters.
pub(super) enum Unreadable {
    /// The token may not read its intentions.
    Refused(String),
    NotYet,
}

/// Adds both filters, since the proxy may still have a listener of the other kind. Returns a digest of who may connect.
pub(super) fn plan(
    planner: &mut Planner<'_>,
    service: &str,
    extensions: &[Extension],
    suffix: &str,
) -> Result<Version, Unreadable> {
    let what = format!("the intentions of {service:?}");
    let text = match &planner.look_up(&what, &Input::Config(ConfigQuery::Rules(service.into()))) {
        _ if super::any_is_required(extensions) => {
            planner
                .report(format!("a required Envoy extension is not served, so all callers of {service:?} are denied"));
            String::new()
        }
        Known::Found(data) if let Data::Json(json) = &**data => json.to_string(),
        Known::Refused(reason) => return Err(Unreadable::Refused(format!("{what} can't be read: {reason}"))),
        Known::Found(_) | Known::Pending | Known::Unavailable(_) => return Err(Unreadable::NotYet),
    };
    let rules = Rules::from_json(&text);
    let mut allowed = Vec::new();
    let mut conditional = Vec::new();
    for source in rules.named_sources().chain([WILDCARD]) {
        match rules.for_requests(source) {
            Verdict::Allow => allowed.push(principal(&rules, source)),
            Verdict::AllowIf(condition) => conditional.push(policy(vec![principal(&rules, source)], &condition)),
            Verdict::Unenforceable(reason) => {
                planner.report(format!("{source:?} is denied, because of its permissions: {reason}"))
            }
            Verdict::Deny => {}
        }
    }
    let mut of_connections = json!({});
    if !allowed.is_empty() {
        of_connections.set("consul-intentions-layer4", policy(allowed, &Condition::All(Vec::new())));
    }
    let mut of_requests = of_connections.clone();
    for (number, policy) in conditional.into_iter().enumerate() {
        of_requests.set(&format!("consul-intentions-layer7-{number}"), policy);
    }
    planner.add(Kind::Filter, Layer::Connections.filter(suffix, &of_connections)).fallback =
        Some(Layer::Connections.filter(suffix, &json!({})));
    planner.add(Kind::Filter, Layer::Requests.filter(suffix, &of_requests)).fallback =
        Some(Layer::Requests.filter(suffix, &of_connections));
    Ok(Version::of(of_connections.to_string().as_bytes()))
}

fn policy(principals: Vec<Value>, condition: &Condition) -> Value {
    json!({"principals": principals, "permissions": [permission(condition)]})
}

/// The callers that a source stands for. As in [`Rules::decide`], any trust domain counts, unless peers are denied.
fn principal(rules: &Rules, source: &str) -> Value {
    let mut excluded = Vec::new();
    if source == WILDCARD {
        excluded.extend(rules.named_sources().map(|name| caller(ANY_SEGMENT, name)));
    }
    for name in rules.denied_in_peers().filter(|name| [*name, source].contains(&WILDCARD) || *name == source) {
        let is_local = caller(&format!("(?i:{})", literal(rules.trust_domain())), WILDCARD);
        excluded.push(json!({"and_ids": {"ids": [caller(ANY_SEGMENT, name), {"not_id": is_local}]}}));
    }
    match excluded.is_empty() {
        true => caller(ANY_SEGMENT, source),
        false => json!({"and_ids": {"ids": [caller(ANY_SEGMENT, source), {"not_id": {"or_ids": {"ids": excluded}}}]}}),
    }
}

fn caller(trust_domain: &str, service: &str) -> Value {
    let name = if service == WILDCARD { ANY_NAME.to_owned() } else { any_spelling(service) };
    json!({"authenticated": {"principal_name": spiffe_ids(trust_domain, &name)}})
}

/// Matches the ids of a service of this cluster, in any datacenter.
pub(super) fn in_any_datacenter(trust_domain: &str, service: &str) -> Value {
    spiffe_ids(&literal(trust_domain), &any_spelling(service))
}

/// Both arguments are regular expressions.
fn spiffe_ids(trust_domain: &str, name: &str) -> Value {
    let regex = format!("spiffe://{trust_domain}/(?:ap/(?i:default)/)?ns/(?i:default)/dc/{ANY_SEGMENT}/svc/{name}");
    json!({"safe_regex": {"regex": regex}})
}

fn literal(text: &str) -> String {
    let escaped = |it: char| if it.is_ascii_alphanumeric() { it.into() } else { format!("\\x{{{:x}}}", it as u32) };
    text.chars().map(escaped).collect::<Vec<String>>().concat()
}

/// Consul's CA signs an id as it was asked for, so any byte of a name may be percent-encoded.
fn any_spelling(name: &str) -> String {
    let spellings = |byte: u8| match byte.is_ascii() && !b"/?#%".contains(&byte) {
        true => format!("(?:{}|%(?i:{byte:02x}))", literal(&char::from(byte).to_string())),
        false => format!("%(?i:{byte:02x})"),
    };
    name.bytes().map(spellings).collect::<Vec<_>>().concat()
}

fn permission(condition: &Condition) -> Value {
    let each = |parts: &[Condition]| Value::from_iter(parts.iter().map(permission));
    match condition {
        Condition::All(parts) | Condition::Any(parts) if parts.len() == 1 => permission(&parts[0]),
        Condition::All(parts) if parts.is_empty() => json!({"any": true}),
        Condition::Any(parts) if parts.is_empty() => json!({"not_rule": {"any": true}}),
        Condition::All(parts) => json!({"and_rules": {"rules": each(parts)}}),
        Condition::Any(parts) => json!({"or_rules": {"rules": each(parts)}}),
        Condition::Not(part) => json!({"not_rule": permission(part)}),
        Condition::Path(test) => json!({"url_path": {"path": string_matcher(test)}}),
        Condition::Has(name) => json!({"header": {"name": name, "present_match": true}}),
        Condition::Header(name, test) => json!({"header": {"name": name, "string_match": string_matcher(test)}}),
    }
}

pub(super) fn string_matcher(test: &Test) -> Value {
    let field = match test.comparison {
        Comparison::Exact => "exact",
        Comparison::Prefix => "prefix",
        Comparison::Suffix => "suffix",
        Comparison::Contains => "contains",
        Comparison::Regex => return json!({"safe_regex": {"regex": test.operand}}),
    };
    json!({field: test.operand, "ignore_case": test.ignores_case})
}
