//! Checks routers, splitters and resolvers.

use std::collections::BTreeSet;

use quorate_filter::{Filter, NO_FIELDS};
use serde_json::Value;

use super::parts::{self, each, http_match, is_label};
use crate::context::{Checked, ensure};
use crate::tree::{Tree, WILDCARD, hundredths, is_zero};

const RETRY_CONDITIONS: [&str; 12] = [
    "5xx",
    "gateway-error",
    "reset",
    "connect-failure",
    "envoy-ratelimited",
    "retriable-4xx",
    "refused-stream",
    "cancelled",
    "deadline-exceeded",
    "internal",
    "resource-exhausted",
    "unavailable",
];

pub(super) fn router(tree: &Value) -> Checked {
    each(tree.items("Routes"), "Route[#]", &|route| {
        let http = &route["Match"]["HTTP"];
        let destination = &route["Destination"];
        http_match(http, ' ')?;
        ensure!(
            !destination.has("PrefixRewrite") || http.has("PathExact") || http.has("PathPrefix"),
            " cannot make use of PrefixRewrite without configuring either PathExact or PathPrefix"
        );
        for condition in destination.texts("RetryOn") {
            ensure!(RETRY_CONDITIONS.contains(&condition), " contains an invalid retry condition: {condition:?}");
        }
        Ok(())
    })
}

pub(super) fn splitter(tree: &Value) -> Checked {
    ensure!(tree.has("Splits"), "no splits configured");
    let mut seen = BTreeSet::new();
    let mut sum = 0;
    for split in tree.items("Splits") {
        let service = split.text_or("Service", tree.text("Name"));
        let [subset, namespace, partition] = ["ServiceSubset", "Namespace", "Partition"].map(|name| split.text(name));
        let place = format!("service={service:?}, subset={subset:?}, namespace={namespace:?}, partition={partition:?}");
        let edits_headers = split.has("RequestHeaders") || split.has("ResponseHeaders");
        ensure!(edits_headers || seen.insert(place.clone()), "split destination occurs more than once: {place}");
        sum += i64::from(hundredths(split["Weight"].as_f64().unwrap_or_default() as f32));
    }
    ensure!(sum == 100 * 100, "the sum of all split weights must be 100, not {:.6}", sum as f32 / 100.0);
    Ok(())
}

pub(super) fn resolver(tree: &Value) -> Checked {
    tree["Subsets"].pairs().try_for_each(|(name, it)| subset(name, it))?;
    let default = tree.text("DefaultSubset");
    ensure!(default.is_empty() || tree["Subsets"].has(default), "DefaultSubset {default:?} is not a valid subset");
    parts::locality(tree)?;
    if tree.has("Redirect") {
        redirect(tree, &tree["Redirect"])?;
    }
    for (name, rule) in tree["Failover"].pairs() {
        failover(tree, name, rule).map_err(|error| format!("Bad Failover[{name:?}]{error}"))?;
    }
    for name in ["ConnectTimeout", "RequestTimeout"] {
        ensure!(tree.duration(name).0 >= 0, "Bad {name} '{}', must be >= 0", tree.text(name));
    }
    load_balancer(&tree["LoadBalancer"]).map_err(|error| format!("Bad LoadBalancer {error}"))
}

fn subset(name: &str, subset: &Value) -> Checked {
    ensure!(!name.is_empty(), "Subset defined with empty name");
    ensure!(name.len() <= 63, "Subset {name:?} is invalid: must be non-empty and 63 characters or fewer");
    ensure!(
        is_label(name),
        "Subset {name:?} is invalid: must be 63 characters or fewer, begin or end with lower case alphanumeric \
         characters, and contain lower case alphanumeric characters or '-' in between"
    );
    // As in Consul, only the syntax counts.
    match Filter::parse(subset.text("Filter"), &NO_FIELDS) {
        Err(error) if !error.is_schema_mismatch() => {
            Err(format!("Filter for subset {name:?} is not a valid expression: {}", error.reason()))
        }
        _ => Ok(()),
    }
}

fn redirect(tree: &Value, to: &Value) -> Checked {
    ensure!(!tree.has("Failover"), "Redirect and Failover cannot both be set");
    ensure!(!is_zero(to), "Redirect is empty");
    for name in ["ServiceSubset", "Namespace", "Partition", "Peer"] {
        ensure!(to.has("Service") || !to.has(name), "Redirect.{name} defined without Redirect.Service");
    }
    place(tree, to).map_err(|error| format!("Redirect.{error}"))
}

fn failover(tree: &Value, subset: &str, rule: &Value) -> Checked {
    ensure!(subset == WILDCARD || tree["Subsets"].has(subset), ": not a valid subset");
    place(tree, rule).map_err(|error| format!(".{error}"))?;
    ensure!(
        rule.count(&["Service", "ServiceSubset", "Namespace", "Targets", "Datacenters"]) > 0,
        ": one of Service, ServiceSubset, Namespace, Targets, or Datacenters is required"
    );
    parts::failover_policy(&rule["Policy"]).map_err(|error| format!(": {error}"))?;
    for name in ["Datacenters", "ServiceSubset", "Service"] {
        ensure!(rule.count(&["Targets", name]) <= 1, ": Targets cannot be set with {name}");
    }
    ensure!(!rule.texts("Datacenters").contains(&""), ".Datacenters: found empty datacenter");
    each(rule.items("Targets"), ".Targets[#]: ", &|target| place(tree, target))
}

/// Checks where a redirect or a failover leads.
fn place(tree: &Value, to: &Value) -> Checked {
    ensure!(!to.has("SamenessGroup"), "SamenessGroup is not supported: Quorate has no cluster peering or partitions");
    for name in ["ServiceSubset", "Partition", "Datacenter"] {
        ensure!(to.count(&["Peer", name]) <= 1, "Peer cannot be set with {name}");
    }
    let own = tree.text("Name");
    let subset = to.text("ServiceSubset");
    ensure!(
        subset.is_empty() || to.text_or("Service", own) != own || tree["Subsets"].has(subset),
        "ServiceSubset {subset:?} is not a valid subset of {own:?}"
    );
    Ok(())
}

fn load_balancer(balancer: &Value) -> Checked {
    let policy = balancer.text("Policy");
    let is_hashing = matches!(policy, "ring_hash" | "maglev");
    ensure!(
        is_hashing || matches!(policy, "" | "random" | "round_robin" | "least_request"),
        "policy: {policy:?} is not supported"
    );
    for (name, owner) in [("RingHashConfig", "ring_hash"), ("LeastRequestConfig", "least_request")] {
        ensure!(
            policy == owner || !balancer.has(name),
            "configuration. {name} specified for incompatible load balancing policy {policy:?}"
        );
    }
    ensure!(
        is_hashing || !balancer.has("HashPolicies"),
        "configuration: HashPolicies specified for non-hash-based Policy: {policy:?}"
    );
    each(balancer.items("HashPolicies"), "HashPolicy[#]: ", &hash_policy)
}

fn hash_policy(policy: &Value) -> Checked {
    let field = policy.text("Field");
    let has_value = policy.has("FieldValue");
    ensure!(matches!(field, "" | "header" | "cookie" | "query_parameter"), "{field:?} is not a supported field");
    if policy.has("SourceIP") {
        ensure!(field.is_empty(), "A single hash policy cannot hash both a source address and a {field:?}");
        ensure!(!has_value, "A FieldValue cannot be specified when hashing SourceIP");
    }
    match field {
        "" => ensure!(!has_value, "FieldValue requires a Field to apply to"),
        _ => ensure!(has_value, "Field {field:?} was specified without a FieldValue"),
    }
    ensure!(field == "cookie" || !policy.has("CookieConfig"), "cookie_config provided for {field:?}");
    ensure!(policy["CookieConfig"].count(&["Session", "TTL"]) <= 1, "a session cookie cannot have an associated TTL");
    Ok(())
}
