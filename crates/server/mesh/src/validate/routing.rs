//! Checks routers, splitters and resolvers.

use std::collections::BTreeSet;

use quorate_base::spelling::did_you_mean;
use quorate_filter::{Filter, HEALTH_SERVICE};

use super::parts::{each, is_label};
use super::requests;
use crate::context::{Checked, ensure};
use crate::coverage;
use crate::model::{
    BalancerPolicy, Failover, HashField, HashPolicy, LoadBalancer, Redirect, Resolver, Router, Splitter, Step, Subset,
};
use crate::tree::{WILDCARD, or};

/// Envoy's default.
const RING_SIZE_MIN: u32 = 1_024;

pub(super) fn router(router: &Router) -> Checked {
    each(&router.routes, "Route[#]", &|route| {
        route.http().map_or(Ok(()), requests::of_route)?;
        let has_literal_path = route.http().is_some_and(|it| !it.path_exact.is_empty() || !it.path_prefix.is_empty());
        ensure!(
            has_literal_path || route.destination.as_ref().is_none_or(|it| it.prefix_rewrite.is_empty()),
            " cannot make use of PrefixRewrite without configuring either PathExact or PathPrefix"
        );
        Ok(())
    })?;
    coverage::check_routes(router)
}

pub(super) fn splitter(splitter: &Splitter) -> Checked {
    ensure!(!splitter.splits.is_empty(), "no splits configured");
    let mut seen = BTreeSet::new();
    for split in splitter.splits.iter().filter(|it| it.request_headers.is_none() && it.response_headers.is_none()) {
        let step = Step { service: or(&split.service, &splitter.name), ..split.step() };
        let Step { service, service_subset: subset, namespace, partition, .. } = step;
        ensure!(
            seen.insert(step),
            "split destination occurs more than once: service={service:?}, subset={subset:?}, namespace={namespace:?}, \
             partition={partition:?}"
        );
    }
    let sum: u64 = splitter.splits.iter().map(|split| u64::from(split.weight.hundredths)).sum();
    ensure!(sum == 100 * 100, "the sum of all split weights must be 100, not {:.6}", sum as f32 / 100.0);
    Ok(())
}

pub(super) fn resolver(resolver: &Resolver) -> Checked {
    resolver.subsets.iter().try_for_each(|(name, it)| subset(name, it))?;
    let default = &resolver.default_subset;
    if !default.is_empty() {
        known_subset(resolver, default, format_args!("DefaultSubset {default:?} is not a valid subset"))?;
    }
    resolver.redirect.iter().try_for_each(|to| redirect(resolver, to))?;
    for (name, rule) in &resolver.failover {
        failover(resolver, name, rule).map_err(|error| format!("Bad Failover[{name:?}]{error}"))?;
    }
    resolver
        .load_balancer
        .iter()
        .try_for_each(load_balancer)
        .map_err(|error| format!("Bad LoadBalancer {error}").into())
}

fn subset(name: &str, subset: &Subset) -> Checked {
    ensure!(!name.is_empty(), "Subset defined with empty name");
    ensure!(name.len() <= 63, "Subset {name:?} is invalid: must be non-empty and 63 characters or fewer");
    ensure!(
        is_label(name),
        "Subset {name:?} is invalid: must be 63 characters or fewer, begin or end with lower case alphanumeric \
         characters, and contain lower case alphanumeric characters or '-' in between"
    );
    let filter = Filter::parse(&subset.filter, &HEALTH_SERVICE).map(drop);
    filter.map_err(|error| format!("Filter for subset {name:?} is not a valid expression: {}", error.reason()).into())
}

fn known_subset(resolver: &Resolver, name: &str, error: std::fmt::Arguments<'_>) -> Checked {
    let known = resolver.subsets.keys().map(String::as_str);
    ensure!(resolver.subsets.contains_key(name), "{error}{}", did_you_mean(name, known));
    Ok(())
}

fn redirect(resolver: &Resolver, to: &Redirect) -> Checked {
    ensure!(resolver.failover.is_empty(), "Redirect and Failover cannot both be set");
    ensure!(*to != Redirect::default(), "Redirect is empty");
    let balancer = resolver.load_balancer.clone().unwrap_or_default();
    for (name, is_unset) in [
        ("ConnectTimeout", resolver.connect_timeout.is_zero()),
        ("RequestTimeout", resolver.request_timeout.is_zero()),
        ("LoadBalancer", balancer == LoadBalancer::default()),
    ] {
        let service = or(&to.service, &resolver.name);
        ensure!(is_unset || service == resolver.name, "{name} has no effect with Redirect; set it for {service:?}");
    }
    for (name, value) in
        [("ServiceSubset", &to.service_subset), ("Namespace", &to.namespace), ("Partition", &to.partition)]
    {
        ensure!(!to.service.is_empty() || value.is_empty(), "Redirect.{name} defined without Redirect.Service");
    }
    step(resolver, to.step()).map_err(|error| format!("Redirect.{error}").into())
}

fn failover(resolver: &Resolver, subset: &str, rule: &Failover) -> Checked {
    if subset != WILDCARD {
        known_subset(resolver, subset, format_args!(": not a valid subset"))?;
    }
    step(resolver, rule.step()).map_err(|error| format!(".{error}"))?;
    ensure!(
        rule.step() != Step::default() || !rule.targets.is_empty() || !rule.datacenters.is_empty(),
        ": one of Service, ServiceSubset, Namespace, Targets, or Datacenters is required"
    );
    for (name, is_empty) in [
        ("Datacenters", rule.datacenters.is_empty()),
        ("ServiceSubset", rule.service_subset.is_empty()),
        ("Service", rule.service.is_empty()),
    ] {
        ensure!(is_empty || rule.targets.is_empty(), ": Targets cannot be set with {name}");
    }
    ensure!(!rule.datacenters.iter().any(String::is_empty), ".Datacenters: found empty datacenter");
    each(&rule.targets, ".Targets[#]: ", &|target| step(resolver, target.step()))
}

/// Checks where a redirect or a failover leads.
fn step(resolver: &Resolver, to: Step<'_>) -> Checked {
    let own = &resolver.name;
    let subset = to.service_subset;
    if subset.is_empty() || or(to.service, own) != own {
        return Ok(());
    }
    known_subset(resolver, subset, format_args!("ServiceSubset {subset:?} is not a valid subset of {own:?}"))
}

fn load_balancer(balancer: &LoadBalancer) -> Checked {
    let policy = balancer.policy.map_or("", BalancerPolicy::word);
    for (name, is_set, owner) in [
        ("RingHashConfig", balancer.ring_hash.is_some(), BalancerPolicy::RingHash),
        ("LeastRequestConfig", balancer.least_request.is_some(), BalancerPolicy::LeastRequest),
    ] {
        ensure!(
            !is_set || balancer.policy == Some(owner),
            "configuration. {name} specified for incompatible load balancing policy {policy:?}"
        );
    }
    if let Some(ring) = balancer.ring_hash.as_ref().filter(|ring| ring.maximum_ring_size != 0) {
        let min = if ring.minimum_ring_size == 0 { RING_SIZE_MIN } else { ring.minimum_ring_size };
        ensure!(min <= ring.maximum_ring_size, "RingHashConfig: MaximumRingSize is less than the minimum of {min}");
    }
    ensure!(
        balancer.is_hashing() || balancer.hash_policies.is_empty(),
        "configuration: HashPolicies specified for non-hash-based Policy: {policy:?}"
    );
    each(&balancer.hash_policies, "HashPolicy[#]: ", &hash_policy)
}

fn hash_policy(policy: &HashPolicy) -> Checked {
    let field = policy.field.map_or("", HashField::word);
    let has_value = !policy.field_value.is_empty();
    if policy.source_ip {
        ensure!(policy.field.is_none(), "A single hash policy cannot hash both a source address and a {field:?}");
        ensure!(!has_value, "A FieldValue cannot be specified when hashing SourceIP");
    }
    match policy.field {
        None => ensure!(!has_value, "FieldValue requires a Field to apply to"),
        Some(_) => ensure!(has_value, "Field {field:?} was specified without a FieldValue"),
    }
    if let Some(cookie) = &policy.cookie {
        ensure!(policy.field == Some(HashField::Cookie), "cookie_config provided for {field:?}");
        ensure!(!cookie.session || cookie.ttl.is_zero(), "a session cookie cannot have an associated TTL");
    }
    ensure!(policy.source_ip || policy.field.is_some(), "one of Field or SourceIP is required");
    Ok(())
}
