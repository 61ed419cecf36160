//! The last stage of a chain: redirects, subsets and failover.

use std::rc::Rc;
use std::time::Duration;

use super::compiler::Compiler;
use super::target::TargetId;
use crate::context::{Checked, ensure};
use crate::error::InvalidEntry;
use crate::kinds::GLOBAL;
use crate::model::{
    Failover, FailoverTarget, FailoverTargets, Node, ProxyDefaults, Resolver, ResolverNode, ServiceDefaults, Step,
    TransparentProxy,
};
use crate::tree::WILDCARD;

/// How many redirects may follow each other.
const REDIRECTS_MAX: usize = 64;
/// Consul's default.
pub(crate) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Adds the resolver for a target, and returns its key.
pub(super) fn resolver(compiler: &mut Compiler<'_, '_>, target: TargetId) -> Result<String, InvalidEntry> {
    let (target, entry) = follow(compiler, target)?;
    let id = target.id();
    let key = format!("resolver:{id}");
    if !compiler.nodes.contains_key(&key) {
        let resolver = ResolverNode {
            failover: failover(compiler, &target, &entry)?,
            is_default: sets_nothing(&entry),
            connect_timeout: compiler.targets[&id].connect_timeout,
            request_timeout: entry.request_timeout,
            target: id,
        };
        let node = Node { resolver: Some(resolver), load_balancer: entry.load_balancer.clone(), ..Node::default() };
        compiler.add_node(&key, node)?;
    }
    Ok(key)
}

fn sets_nothing(entry: &Resolver) -> bool {
    let Resolver { kind, name, meta, .. } = entry;
    *entry == Resolver { kind: kind.clone(), name: name.clone(), meta: meta.clone(), ..Resolver::default() }
}

/// Follows redirects and default subsets, and adds the target where they end. Returns that with its resolver entry.
fn follow(compiler: &mut Compiler<'_, '_>, mut target: TargetId) -> Result<(TargetId, Rc<Resolver>), InvalidEntry> {
    let mut visited: Vec<TargetId> = Vec::new();
    loop {
        compiler.charge(&target.id())?;
        if target.peer.is_empty() {
            compiler.include(&target.service)?;
        }
        let is_new = !visited.contains(&target);
        visited.push(target.clone());
        let path = || visited.iter().map(TargetId::id).collect::<Vec<_>>().join(" -> ");
        ensure!(is_new, "detected circular resolver redirect: [{}]", path());
        ensure!(visited.len() <= REDIRECTS_MAX, "more than {REDIRECTS_MAX} resolver redirects follow each other");
        let entry = compiler.entries.get_or_default::<Resolver>(&target.service);
        match entry.redirect.as_ref().map(|to| target.moved(to.step())) {
            Some(next) if next != target => target = next,
            _ if target.subset.is_empty() && target.peer.is_empty() && !entry.default_subset.is_empty() => {
                target.subset.clone_from(&entry.default_subset);
            }
            _ => return add_target(compiler, &target, &entry).map(|()| (target, entry)),
        }
    }
}

fn add_target(compiler: &mut Compiler<'_, '_>, id: &TargetId, resolver: &Resolver) -> Checked {
    let TargetId { service, subset, .. } = id;
    ensure!(
        subset.is_empty() || resolver.subsets.contains_key(subset),
        "service {service:?} does not have a subset named {subset:?}"
    );
    if compiler.targets.contains_key(&id.id()) {
        return Ok(());
    }
    let own = compiler.entries.get_or_default::<ServiceDefaults>(service);
    let global = compiler.entries.get_or_default::<ProxyDefaults>(GLOBAL);
    let mut target = id.to_target(compiler.trust_domain);
    let timeout = if resolver.connect_timeout.is_zero() { CONNECT_TIMEOUT } else { resolver.connect_timeout };
    target.connect_timeout = compiler.overridden(|it| &mut it.connect_timeout, timeout);
    target.subset = resolver.subsets.get(subset).cloned().unwrap_or_default();
    let mut localities = resolver.prioritize_by_locality.iter().chain(&global.prioritize_by_locality);
    target.prioritize_by_locality = localities.find(|it| it.mode.is_some() && id.peer.is_empty()).cloned();
    if own.external_sni.is_empty() {
        let mode = own.mesh_gateway.mode.or(global.mesh_gateway.mode);
        target.mesh_gateway.mode = compiler.overridden(|it| &mut it.mesh_gateway.mode, mode);
        if own.transparent_proxy.dialed_directly || global.transparent_proxy.dialed_directly {
            target.transparent_proxy = Some(TransparentProxy { dialed_directly: true, ..TransparentProxy::default() });
        }
    } else {
        check_external(service, resolver)?;
        target.sni.clone_from(&own.external_sni);
        target.is_external = true;
    }
    compiler.charge(&target)?;
    compiler.targets.insert(id.id(), target);
    Ok(())
}

fn check_external(service: &str, resolver: &Resolver) -> Checked {
    for (is_set, what) in [
        (resolver.redirect.is_some(), "redirects"),
        (!resolver.subsets.is_empty(), "subsets"),
        (!resolver.failover.is_empty(), "failover"),
    ] {
        ensure!(!is_set, "service {service:?} has an external SNI set; cannot define {what} for external services");
    }
    Ok(())
}

/// The failover of a failover's target doesn't count.
fn failover(
    compiler: &mut Compiler<'_, '_>,
    from: &TargetId,
    resolver: &Resolver,
) -> Result<Option<FailoverTargets>, InvalidEntry> {
    let rules = &resolver.failover;
    let Some(rule) = rules.get(&from.subset).or_else(|| rules.get(WILDCARD)) else { return Ok(None) };
    let mut targets = Vec::new();
    for step in steps(rule) {
        let target = from.moved(step);
        compiler.charge(&target.id())?;
        if target != *from {
            targets.push(follow(compiler, target)?.0.id());
        }
    }
    let global = compiler.entries.get_or_default::<ProxyDefaults>(GLOBAL);
    let policy = rule.policy.as_ref().or(global.failover_policy.as_ref()).cloned();
    Ok((!targets.is_empty()).then_some(FailoverTargets { targets, policy }))
}

fn steps(rule: &Failover) -> Vec<Step<'_>> {
    if !rule.targets.is_empty() {
        rule.targets.iter().map(FailoverTarget::step).collect()
    } else if rule.datacenters.is_empty() {
        vec![rule.step()]
    } else {
        rule.datacenters.iter().map(|datacenter| Step { datacenter, ..rule.step() }).collect()
    }
}
