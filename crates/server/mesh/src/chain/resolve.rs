//! The last stage of a chain: redirects, subsets and failover.

use std::rc::Rc;

use serde_json::{Value, json};

use super::compiler::Compiler;
use super::target::Target;
use crate::context::{Checked, ensure};
use crate::kinds::{GLOBAL, Kind};
use crate::tree::{Tree, WILDCARD};

/// How many redirects may follow each other.
const REDIRECTS_MAX: usize = 64;
/// Consul's default.
const CONNECT_TIMEOUT: &str = "5s";

/// Adds the resolver for a target, and returns its key.
pub(super) fn resolver(compiler: &mut Compiler<'_, '_>, target: Target) -> Result<String, String> {
    let (target, entry) = follow(compiler, target)?;
    let id = target.id();
    let key = format!("resolver:{id}");
    if !compiler.nodes.has(&key) {
        let failover = failover(compiler, &target, &entry)?;
        let is_default = entry.pairs().all(|(name, _)| matches!(name.as_str(), "Kind" | "Name" | "Meta"));
        let resolver = json!({
            "Default": is_default, "Target": id, "ConnectTimeout": compiler.targets[&id]["ConnectTimeout"],
            "RequestTimeout": entry.duration("RequestTimeout").0, "Failover": failover,
        });
        compiler.add_node(&key, json!({"Resolver": resolver, "LoadBalancer": entry["LoadBalancer"]}))?;
    }
    Ok(key)
}

/// Follows redirects and default subsets, and adds the target where they end. Returns that with its resolver entry.
fn follow(compiler: &mut Compiler<'_, '_>, mut target: Target) -> Result<(Target, Rc<Value>), String> {
    let mut visited: Vec<Target> = Vec::new();
    loop {
        compiler.charge(&target.id())?;
        if target.peer.is_empty() {
            compiler.include(&target.service)?;
        }
        let is_new = !visited.contains(&target);
        visited.push(target.clone());
        let path = || visited.iter().map(Target::id).collect::<Vec<_>>().join(" -> ");
        ensure!(is_new, "detected circular resolver redirect: [{}]", path());
        ensure!(visited.len() <= REDIRECTS_MAX, "more than {REDIRECTS_MAX} resolver redirects follow each other");
        let entry = compiler.entries.get(Kind::Resolver, &target.service);
        match entry.get("Redirect").map(|to| target.moved(to)) {
            Some(next) if next != target => target = next,
            _ if target.subset.is_empty() && target.peer.is_empty() && entry.has("DefaultSubset") => {
                target.subset = entry.text("DefaultSubset").into();
            }
            _ => return add_target(compiler, &target, &entry).map(|()| (target, entry)),
        }
    }
}

fn add_target(compiler: &mut Compiler<'_, '_>, target: &Target, resolver: &Value) -> Checked {
    let Target { service, subset, .. } = target;
    ensure!(
        subset.is_empty() || resolver["Subsets"].has(subset),
        "service {service:?} does not have a subset named {subset:?}"
    );
    if compiler.targets.has(&target.id()) {
        return Ok(());
    }
    let own = compiler.entries.get(Kind::ServiceDefaults, service);
    let global = compiler.entries.get(Kind::ProxyDefaults, GLOBAL);
    let mut shown = target.show(compiler.trust_domain);
    let timeout = resolver.text_or("ConnectTimeout", CONNECT_TIMEOUT);
    shown.set("ConnectTimeout", compiler.overridden("OverrideConnectTimeout", timeout.into()));
    shown.set("Subset", resolver["Subsets"][subset].clone());
    for entry in [resolver, &*global].into_iter().filter(|_| target.peer.is_empty()) {
        shown.fill("PrioritizeByLocality", entry["PrioritizeByLocality"].clone());
    }
    if own.has("ExternalSNI") {
        for (field, what) in [("Redirect", "redirects"), ("Subsets", "subsets"), ("Failover", "failover")] {
            ensure!(
                !resolver.has(field),
                "service {service:?} has an external SNI set; cannot define {what} for external services"
            );
        }
        shown.set("SNI", own["ExternalSNI"].clone());
        shown.set("External", true.into());
    } else {
        let mode = own["MeshGateway"].text_or("Mode", global["MeshGateway"].text("Mode"));
        shown.set("MeshGateway", compiler.overridden("OverrideMeshGateway", json!({"Mode": mode})));
        if [&own, &global].iter().any(|entry| entry["TransparentProxy"].has("DialedDirectly")) {
            shown.set("TransparentProxy", json!({"DialedDirectly": true}));
        }
    }
    compiler.charge(&shown)?;
    compiler.targets.set(&target.id(), shown);
    Ok(())
}

/// Null if there is none. The failover of a failover's target doesn't count.
fn failover(compiler: &mut Compiler<'_, '_>, from: &Target, resolver: &Value) -> Result<Value, String> {
    let rules = &resolver["Failover"];
    let Some(rule) = rules.get(&from.subset).or_else(|| rules.get(WILDCARD)) else { return Ok(Value::Null) };
    let places = if rule.has("Targets") { rule.items("Targets") } else { std::slice::from_ref(rule) };
    let mut ids = Vec::new();
    for place in places {
        let mut datacenters = place.texts("Datacenters");
        if datacenters.is_empty() {
            datacenters.push(place.text_or("Datacenter", &from.datacenter));
        }
        for datacenter in datacenters {
            let mut target = from.moved(place);
            target.datacenter = datacenter.into();
            compiler.charge(&target.id())?;
            if target != *from {
                ids.push(follow(compiler, target)?.0.id());
            }
        }
    }
    let global = compiler.entries.get(Kind::ProxyDefaults, GLOBAL);
    let policy = rule.get("Policy").unwrap_or(&global["FailoverPolicy"]);
    Ok(if ids.is_empty() { Value::Null } else { json!({"Targets": ids, "Policy": policy}) })
}
