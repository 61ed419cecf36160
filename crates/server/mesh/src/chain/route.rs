//! The first stages of a chain: the router, and splitters. A splitter that follows another is merged into it.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::compiler::Compiler;
use super::resolve::resolver;
use super::target::TargetId;
use crate::context::ensure;
use crate::error::InvalidEntry;
use crate::kinds::OfKind;
use crate::model::{
    Destination, HeaderEdits, HttpMatch, Node, Protocol, Route, RouteEdge, RouteMatch, Router, Split, SplitEdge,
    Splitter,
};
use crate::tree::DEFAULT;

/// How many splitters may follow each other. Each takes some stack.
const SPLITTERS_MAX: usize = 32;

/// Adds all nodes, and returns the key of the first.
pub(super) fn start(compiler: &mut Compiler<'_, '_>) -> Result<String, InvalidEntry> {
    let own = TargetId::new(compiler.service, compiler.datacenter);
    let start = match routing_entry(compiler, &own) {
        Some(entry) => router(compiler, &own, &entry)?,
        None => splitter_or_resolver(compiler, own, &[])?,
    };
    let protocol = compiler.protocol.unwrap_or_default();
    ensure!(
        protocol.is_http() || compiler.nodes[&start].resolver.is_some(),
        "discovery chain {:?} uses a protocol \"{protocol}\" that does not permit advanced routing or splitting behavior",
        compiler.service
    );
    Ok(start)
}

/// A router or splitter. Neither applies to a subset, or to a client that overrides the protocol with TCP.
fn routing_entry<T: OfKind>(compiler: &mut Compiler<'_, '_>, target: &TargetId) -> Option<Rc<T>> {
    let entry = compiler.entries.get(&target.service).filter(|_| target.subset.is_empty())?;
    if compiler.overrides.protocol == Some(Protocol::Tcp) {
        compiler.applied.protocol = Some(Protocol::Tcp);
        return None;
    }
    Some(entry)
}

fn key(node: &str, target: &TargetId) -> String {
    format!("{node}:{}.{DEFAULT}.{DEFAULT}", target.service)
}

fn router(compiler: &mut Compiler<'_, '_>, own: &TargetId, entry: &Router) -> Result<String, InvalidEntry> {
    compiler.include(&own.service)?;
    let key = key("router", own);
    let mut routes = Vec::new();
    for definition in entry.routes.iter().cloned().chain([catch_all(&own.service)]) {
        let step = definition.destination.as_ref().map(Destination::step).unwrap_or_default();
        let next_node = splitter_or_resolver(compiler, own.moved(step), &[&key])?;
        compiler.charge(&next_node)?;
        routes.push(RouteEdge { definition, next_node });
    }
    compiler.add_node(&key, Node { routes, ..Node::default() })?;
    Ok(key)
}

/// The last route of every router.
fn catch_all(service: &str) -> Route {
    let http = HttpMatch { path_prefix: "/".into(), ..HttpMatch::default() };
    let destination = Destination {
        service: service.into(),
        namespace: DEFAULT.into(),
        partition: DEFAULT.into(),
        ..Destination::default()
    };
    Route { matches: Some(RouteMatch { http: Some(http) }), destination: Some(destination) }
}

/// `path` has the keys of the nodes that lead here.
fn splitter_or_resolver(
    compiler: &mut Compiler<'_, '_>,
    target: TargetId,
    path: &[&str],
) -> Result<String, InvalidEntry> {
    let Some(entry) = routing_entry(compiler, &target) else { return resolver(compiler, target) };
    let key = key("splitter", &target);
    if !compiler.nodes.contains_key(&key) {
        let node = splitter(compiler, &target, &entry, path)?;
        compiler.add_node(&key, node)?;
    }
    Ok(key)
}

fn splitter(
    compiler: &mut Compiler<'_, '_>,
    own: &TargetId,
    entry: &Splitter,
    before: &[&str],
) -> Result<Node, InvalidEntry> {
    let key = key("splitter", own);
    let path = [before, &[key.as_str()]].concat();
    ensure!(!before.contains(&key.as_str()), "detected circular reference: [{}]", path.join(" -> "));
    ensure!(path.len() <= SPLITTERS_MAX, "more than {SPLITTERS_MAX} routers and splitters follow each other");
    let mut node = Node::default();
    for split in &entry.splits {
        compiler.charge(split)?;
        let target = own.moved(split.step());
        if target.service != own.service
            && let Some(inner) = routing_entry(compiler, &target)
        {
            for mut edge in splitter(compiler, &target, &inner, &path)?.splits {
                nest(&mut edge, split);
                compiler.charge(&edge)?;
                node.splits.push(edge);
            }
            continue;
        }
        let next_node = resolver(compiler, target)?;
        let balancer = compiler.nodes[&next_node].load_balancer.as_ref().filter(|it| it.is_hashing());
        if node.load_balancer.is_none() && balancer.is_some() {
            node.load_balancer = balancer.cloned();
            compiler.charge(&node.load_balancer)?;
        }
        node.splits.push(SplitEdge { definition: split.clone(), weight: split.weight, next_node });
    }
    Ok(node)
}

/// Makes an inner splitter's edge one of the outer. Requests pass the outer split first, and responses last.
fn nest(edge: &mut SplitEdge, outer: &Split) {
    edge.weight = edge.weight.of(outer.weight);
    let inner = &mut edge.definition;
    inner.request_headers = header_edits(outer.request_headers.clone(), inner.request_headers.take());
    inner.response_headers = header_edits(inner.response_headers.take(), outer.response_headers.clone());
}

fn header_edits(first: Option<HeaderEdits>, second: Option<HeaderEdits>) -> Option<HeaderEdits> {
    let Some(mut both) = first.filter(|edits| *edits != HeaderEdits::default()) else { return second };
    let HeaderEdits { add, set, remove } = second.unwrap_or_default();
    both.add.extend(add);
    both.set.extend(set);
    both.remove.extend(remove);
    let mut seen = BTreeSet::new();
    both.remove.retain(|name| seen.insert(name.clone()));
    Some(both)
}
