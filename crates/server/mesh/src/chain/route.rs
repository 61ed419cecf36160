//! The first stages of a chain: the router, and splitters. A splitter that follows another is merged into it.

use std::collections::BTreeSet;
use std::rc::Rc;

use serde_json::{Value, json};

use super::compiler::Compiler;
use super::resolve::resolver;
use super::target::Target;
use crate::context::ensure;
use crate::entry::is_http;
use crate::kinds::Kind;
use crate::tree::{DEFAULT, Tree, is_zero, percent};

/// How many splitters may follow each other. Each takes some stack.
const SPLITTERS_MAX: usize = 32;

/// Adds all nodes, and returns the key of the first.
pub(super) fn start(compiler: &mut Compiler<'_, '_>) -> Result<String, String> {
    let own = Target::new(compiler.service, compiler.datacenter);
    let start = match routing_entry(compiler, Kind::Router, &own) {
        Some(entry) => router(compiler, &own, &entry)?,
        None => splitter_or_resolver(compiler, own, &[])?,
    };
    ensure!(
        is_http(&compiler.protocol) || compiler.nodes[&start].has("Resolver"),
        "discovery chain {:?} uses a protocol {:?} that does not permit advanced routing or splitting behavior",
        compiler.service,
        compiler.protocol
    );
    Ok(start)
}

/// A router or splitter. Neither applies to a subset, or to a client that overrides the protocol with TCP.
fn routing_entry(compiler: &mut Compiler<'_, '_>, kind: Kind, target: &Target) -> Option<Rc<Value>> {
    let entry = compiler.entries.get(kind, &target.service);
    if entry.is_null() || !target.subset.is_empty() {
        return None;
    }
    let protocol = compiler.overrides.text_or("OverrideProtocol", "http");
    if !is_http(protocol) {
        compiler.applied.set("OverrideProtocol", protocol.into());
        return None;
    }
    Some(entry)
}

fn key(node: &str, target: &Target) -> String {
    format!("{node}:{}.{DEFAULT}.{DEFAULT}", target.service)
}

fn router(compiler: &mut Compiler<'_, '_>, own: &Target, entry: &Value) -> Result<String, String> {
    compiler.include(&own.service)?;
    let key = key("router", own);
    let catch_all = json!({
        "Match": {"HTTP": {"PathPrefix": "/"}},
        "Destination": {"Service": own.service, "Namespace": DEFAULT, "Partition": DEFAULT},
    });
    let mut routes = Vec::new();
    for route in entry.items("Routes").iter().chain([&catch_all]) {
        let next = splitter_or_resolver(compiler, own.moved(&route["Destination"]), &[&key])?;
        compiler.charge(&next)?;
        routes.push(json!({"Definition": route, "NextNode": next}));
    }
    compiler.add_node(&key, json!({"Routes": routes}))?;
    Ok(key)
}

/// `path` has the keys of the nodes that lead here.
fn splitter_or_resolver(compiler: &mut Compiler<'_, '_>, target: Target, path: &[&str]) -> Result<String, String> {
    let Some(entry) = routing_entry(compiler, Kind::Splitter, &target) else { return resolver(compiler, target) };
    let key = key("splitter", &target);
    if !compiler.nodes.has(&key) {
        let node = splitter(compiler, &target, &entry, path)?;
        compiler.add_node(&key, node)?;
    }
    Ok(key)
}

fn splitter(compiler: &mut Compiler<'_, '_>, own: &Target, entry: &Value, before: &[&str]) -> Result<Value, String> {
    let key = key("splitter", own);
    let path = [before, &[key.as_str()]].concat();
    ensure!(!before.contains(&key.as_str()), "detected circular reference: [{}]", path.join(" -> "));
    ensure!(path.len() <= SPLITTERS_MAX, "more than {SPLITTERS_MAX} routers and splitters follow each other");
    let mut node = Value::Null;
    let mut edges = Vec::new();
    for split in entry.items("Splits") {
        compiler.charge(split)?;
        let target = own.moved(split);
        if target.service != own.service
            && let Some(inner) = routing_entry(compiler, Kind::Splitter, &target)
        {
            for edge in splitter(compiler, &target, &inner, &path)?.items_mut("Splits") {
                nest(edge, split);
                compiler.charge(&*edge)?;
                edges.push(edge.take());
            }
            continue;
        }
        let next = resolver(compiler, target)?;
        let balancer = &compiler.nodes[&next]["LoadBalancer"];
        if !node.has("LoadBalancer") && matches!(balancer.text("Policy"), "maglev" | "ring_hash") {
            node.set("LoadBalancer", balancer.clone());
            compiler.charge(&node)?;
        }
        edges.push(json!({"Definition": split, "Weight": split["Weight"], "NextNode": next}));
    }
    node.set("Splits", Value::Array(edges));
    Ok(node)
}

/// Makes an inner splitter's edge one of the outer. Requests pass the outer split first, and responses last.
fn nest(edge: &mut Value, outer: &Value) {
    let weight = |of: &Value| of["Weight"].as_f64().unwrap_or_default() as f32;
    let share = percent(weight(outer) * weight(edge) / 100.0);
    let mut inner = edge.unset("Definition");
    inner.set("RequestHeaders", header_edits(&outer["RequestHeaders"], &inner["RequestHeaders"]));
    inner.set("ResponseHeaders", header_edits(&inner["ResponseHeaders"], &outer["ResponseHeaders"]));
    edge.set("Definition", inner);
    edge.set("Weight", share);
}

fn header_edits(first: &Value, second: &Value) -> Value {
    if is_zero(first) {
        return second.clone();
    }
    let mut seen = BTreeSet::new();
    let mut removed = [first.texts("Remove"), second.texts("Remove")].concat();
    removed.retain(|name| seen.insert(*name));
    let mut both = json!({"Remove": removed});
    for edit in ["Add", "Set"] {
        for (name, value) in first[edit].pairs().chain(second[edit].pairs()) {
            both[edit].set(name, value.clone());
        }
    }
    both
}
