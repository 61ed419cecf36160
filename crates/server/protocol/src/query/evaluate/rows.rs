//! Selects the rows that answer each kind of query.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use quorate_filter::OverBudget;
use quorate_state::{Check, Key, NodeCoordinate, OnNode, PreparedQuery, Reach, Session, State};

use super::health::wanted_checks;
use super::{Evaluator, Rows};
use crate::config::Site;
use crate::permissions::{Access, AclFilter, Permissions, Resource};
use crate::query::room::{Room, TooCostly};
use crate::query::select::{NodeMeta, Run, Tags};
use crate::query::summarize::Summarizer;
use crate::query::{Answer, HealthQuery, Indexed, Instance, NodeEntries, NodeServices, Query, Wanted, node_named};
use crate::selection;
use crate::service_ca::ServiceRoots;

impl Evaluator {
    pub(super) fn evaluate_rows(
        &self,
        rows: Rows<'_>,
        state: &State,
        site: Site<'_>,
        permissions: &Permissions,
        room: &mut Room,
    ) -> Result<Indexed, TooCostly> {
        let acl_filter = AclFilter::new(permissions);
        let mut evaluation = Evaluation {
            state,
            datacenter: site.datacenter,
            acl_filter: &acl_filter,
            filter: Run::new(self.filter.as_ref()),
            rows,
            room,
            selected: DefaultHasher::new(),
        };
        let answer = self.answer(&mut evaluation, site)?;
        let index = self.query.index(state);
        let signal = self.query.signal(state, permissions, index).unwrap_or_else(|| evaluation.selected.finish());
        Ok(Indexed::new(index, answer).filtered(acl_filter.is_filtered()).with_signal(signal))
    }

    fn answer(&self, evaluation: &mut Evaluation<'_>, site: Site<'_>) -> Result<Answer, TooCostly> {
        let Evaluation { state, datacenter, acl_filter, .. } = *evaluation;
        Ok(match &self.query {
            Query::Key(key) => Answer::Key(state.key(key.as_bytes()).filter(|_| acl_filter.key(key)).cloned()),
            Query::Keys(prefix) => evaluation.keys(prefix),
            Query::KeyNames { prefix, separator } => evaluation.key_names(prefix.as_bytes(), separator),
            Query::Nodes { meta, .. } => evaluation.nodes(meta)?,
            Query::Services { meta, filter } if meta.is_empty() && filter.is_empty() => {
                let mut services = all_service_tags(state);
                services.retain(|name, _| acl_filter.service(name));
                Answer::Services(services)
            }
            Query::Services { meta, .. } => evaluation.services(meta)?,
            Query::Instances { service, tags, meta, .. } => evaluation.instances(Reach::Direct, service, tags, meta)?,
            // Proxies have names of their own, but say where their destination runs.
            Query::MeshInstances { service, .. } if !acl_filter.permissions().sees_service(service) => {
                Answer::Instances(Vec::new())
            }
            Query::MeshHealth(query) | Query::IngressHealth(query)
                if !acl_filter.permissions().sees_service(&query.service) =>
            {
                Answer::Health(Vec::new())
            }
            Query::MeshInstances { service, tags, meta, .. } => {
                evaluation.instances(Reach::Mesh, service, tags, meta)?
            }
            Query::MeshHealth(query) => evaluation.health(Reach::Mesh, query)?,
            Query::IngressHealth(query) => evaluation.health(Reach::Ingress, query)?,
            Query::ServiceRoots => Answer::ServiceRoots(ServiceRoots::of(state)),
            Query::NodeServices { node, .. } => evaluation.node_services(node)?,
            Query::NodeChecks { node, .. } => evaluation.checks(state.checks_on(node_named(state, node)))?,
            Query::ServiceChecks { service, meta, .. } => evaluation
                .checks(state.checks_of_service(service).filter(|check| is_on_matching_node(state, check, meta)))?,
            Query::ChecksIn { status, meta, .. } => {
                evaluation.checks(checks_in(state, *status).filter(|check| is_on_matching_node(state, check, meta)))?
            }
            Query::Health(query) => evaluation.health(Reach::Direct, query)?,
            Query::Summary(query) => {
                let filter = Run::new(self.filter.as_ref());
                Answer::Summary(Summarizer { state, datacenter, acl_filter, filter }.answer(query)?)
            }
            Query::NodeEntries(node) => evaluation.node_entries(node),
            Query::Session(id) => evaluation.sessions(id.and_then(|id| state.session(id)).into_iter()),
            Query::NodeSessions(node) => evaluation.sessions(state.sessions_on(node_named(state, node))),
            Query::Sessions => evaluation.sessions(state.sessions()),
            Query::Coordinates(segment) => evaluation.coordinates(state.coordinates(), segment.as_deref()),
            Query::NodeCoordinate { node, segment } => {
                evaluation.coordinates(state.coordinates_of(node), segment.as_deref())
            }
            Query::Autopilot => Answer::Autopilot(state.autopilot().cloned()),
            Query::NodesAt(address) => {
                Answer::Nodes(state.nodes_at(*address).filter(|node| acl_filter.node(&node.name)).cloned().collect())
            }
            Query::InstancesAt(address) => {
                let services = state.services_at(*address);
                let with_nodes =
                    services.filter_map(|service| Some((state.node(&service.node)?.clone(), service.clone())));
                Answer::Instances(with_nodes.filter(|(node, service)| acl_filter.instance(node, service)).collect())
            }
            Query::NodeChange(_) => Answer::Change(self.query.index(state)),
            Query::AllPrepared => evaluation.queries(state.queries().filter(|query| acl_filter.query(query))),
            Query::Prepared(id) => {
                let query = state.query(*id).filter(|query| query.acl_name().is_none() || acl_filter.query(query));
                evaluation.queries(query.into_iter())
            }
            Query::Config(query) => {
                let evaluated = site.evaluate(state, acl_filter.permissions(), query);
                acl_filter.note(evaluated.is_filtered);
                Answer::Json(evaluated.json.into())
            }
            Query::Changes(subscription) => self.batch(subscription, state, site, acl_filter.permissions())?,
            Query::Acl(query) => Answer::Acl(query.answer(state, acl_filter)),
        })
    }
}

/// Evaluates one query on a state. ACLs apply before the filter. Otherwise a caller could probe hidden entries
/// with filters, and watch whether the answer reports that something was left out. Tags, node meta and
/// status come first, as in Consul.
struct Evaluation<'a> {
    state: &'a State,
    datacenter: &'a str,
    acl_filter: &'a AclFilter<'a>,
    filter: Run<'a>,
    rows: Rows<'a>,
    room: &'a mut Room,
    /// The versions of the instances that a list of services was selected from, and of their nodes.
    selected: DefaultHasher,
}

impl<'a> Evaluation<'a> {
    fn keys(&self, prefix: &Key) -> Answer {
        let shown = |(key, entry): (&Key, &Arc<_>)| self.acl_filter.key(key).then(|| (key.clone(), Arc::clone(entry)));
        Answer::Keys(match self.rows {
            Rows::All => self.state.keys_under(prefix.as_bytes()).filter_map(shown).collect(),
            Rows::Only(changed) => {
                changed.keys.iter().filter_map(|key| shown((key, self.state.key(key.as_bytes())?))).collect()
            }
        })
    }

    fn instances_of(&self, reach: Reach, service: &str) -> Box<dyn Iterator<Item = OnNode<'a>> + 'a> {
        match self.rows {
            Rows::All => Box::new(self.state.instances_of(reach, service)),
            Rows::Only(changed) => Box::new(changed.instances.iter().filter_map(|instance| instance.now)),
        }
    }

    fn key_names(&self, prefix: &[u8], separator: &[u8]) -> Answer {
        Answer::Names(match self.acl_filter.permissions().allows_all_under(Resource::Key, Access::Read, prefix) {
            true => self.state.key_names(prefix, separator),
            false => self.state.key_names_where(prefix, separator, Some(&|key| self.acl_filter.key(key))),
        })
    }

    fn node_entries(&self, node: &str) -> Answer {
        let Some(node) = self.state.node(node).filter(|node| self.acl_filter.node(&node.name)) else {
            return Answer::NodeEntries(NodeEntries::default());
        };
        Answer::NodeEntries(NodeEntries {
            node: Some(node.clone()),
            services: self
                .state
                .services_on(&node.name)
                .filter(|it| self.acl_filter.service(&it.name))
                .cloned()
                .collect(),
            checks: self.state.checks_on(&node.name).filter(|check| self.acl_filter.check(check)).cloned().collect(),
        })
    }

    fn sessions(&self, sessions: impl Iterator<Item = &'a Arc<Session>>) -> Answer {
        Answer::Sessions(sessions.filter(|session| self.acl_filter.session(session)).cloned().collect())
    }

    /// The coordinates in a segment; all if none is named.
    fn coordinates(&self, coordinates: impl Iterator<Item = &'a Arc<NodeCoordinate>>, segment: Option<&str>) -> Answer {
        let shown = coordinates.filter(|coordinate| self.acl_filter.node(&coordinate.node));
        Answer::Coordinates(shown.filter(|it| segment.is_none_or(|segment| it.segment == segment)).cloned().collect())
    }

    fn queries(&self, queries: impl Iterator<Item = &'a Arc<PreparedQuery>>) -> Answer {
        Answer::Queries(queries.map(|query| self.acl_filter.redacted_query(query)).collect())
    }

    fn nodes(&mut self, meta: &NodeMeta) -> Result<Answer, TooCostly> {
        let nodes = self.state.nodes().filter(|node| meta.matches(&node.meta) && self.acl_filter.node(&node.name));
        Ok(Answer::Nodes(passing(nodes, |node| self.filter.passes(&selection::node(node, self.datacenter)))?))
    }

    /// The names of services with the tags of all instances that pass.
    fn services(&mut self, meta: &NodeMeta) -> Result<Answer, TooCostly> {
        let mut services: BTreeMap<Box<str>, BTreeSet<Box<str>>> = BTreeMap::new();
        for service in self.state.services() {
            let Some(node) = self.state.node(&service.node).filter(|node| meta.matches(&node.meta)) else { continue };
            // A filter can look at the instance's node.
            let is_shown = match self.filter.is_empty() {
                true => self.acl_filter.service(&service.name),
                false => self.acl_filter.instance(node, service),
            };
            if is_shown && self.filter.passes(&selection::instance(node, service, self.datacenter))? {
                (&service.node, &service.id, service.stamp, node.stamp).hash(&mut self.selected);
                let tags = services.entry((*service.name).into()).or_default();
                tags.extend(service.tags.iter().map(|tag| (**tag).into()));
            }
        }
        Ok(Answer::Services(services))
    }

    fn instances(&mut self, reach: Reach, service: &str, tags: &Tags, meta: &NodeMeta) -> Result<Answer, TooCostly> {
        let mut instances = Vec::new();
        for (node, service) in self.instances_of(reach, service) {
            if tags.matches(&service.tags)
                && meta.matches(&node.meta)
                && self.acl_filter.instance(node, service)
                && self.filter.passes(&selection::instance(node, service, self.datacenter))?
            {
                self.room.count(node, service, &[])?;
                instances.push((node.clone(), service.clone()));
            }
        }
        Ok(Answer::Instances(instances))
    }

    fn node_services(&mut self, node: &str) -> Result<Answer, TooCostly> {
        let Some(node) = self.state.node_by_name_or_id_prefix(node).filter(|node| self.acl_filter.node(&node.name))
        else {
            return Ok(Answer::NodeServices(None));
        };
        let all = || self.state.services_on(&node.name);
        let shown = all().filter(|service| self.acl_filter.service(&service.name));
        let services = passing(shown, |service| self.filter.passes(&selection::service(service)))?;
        let has_services = all().next().is_some();
        Ok(Answer::NodeServices(Some(NodeServices { node: node.clone(), has_services, services })))
    }

    fn checks(&mut self, checks: impl Iterator<Item = &'a Arc<Check>>) -> Result<Answer, TooCostly> {
        let checks = checks.filter(|check| self.acl_filter.check(check));
        let checks = passing(checks, |check| self.filter.passes(&selection::check(check)))?;
        self.room.count_checks(&checks)?;
        Ok(Answer::Checks(checks))
    }

    fn health(&mut self, reach: Reach, query: &HealthQuery) -> Result<Answer, TooCostly> {
        let mut instances = Vec::new();
        for (node, service) in self.instances_of(reach, &query.service).filter(|_| !query.is_imported) {
            let Some(checks) = wanted_checks(query, self.state, node, service) else { continue };
            if self.acl_filter.instance(node, service)
                && self.filter.passes(&selection::health(node, service, &checks, self.datacenter))?
            {
                self.room.count(node, service, &checks)?;
                instances.push(Instance { node: node.clone(), service: service.clone(), checks });
            }
        }
        Ok(Answer::Health(instances))
    }
}

/// The checks with the wanted status.
fn checks_in(state: &State, wanted: Wanted) -> Box<dyn Iterator<Item = &Arc<Check>> + '_> {
    match wanted {
        Wanted::Any => Box::new(state.checks()),
        Wanted::In(status) => Box::new(state.checks_in(status)),
        Wanted::Unknown => Box::new(std::iter::empty()),
    }
}

/// The items of a list that pass.
fn passing<'a, T: 'a>(
    list: impl Iterator<Item = &'a Arc<T>>,
    mut passes: impl FnMut(&T) -> Result<bool, OverBudget>,
) -> Result<Vec<Arc<T>>, OverBudget> {
    let mut passing = Vec::new();
    for item in list {
        if passes(item)? {
            passing.push(item.clone());
        }
    }
    Ok(passing)
}

fn all_service_tags(state: &State) -> BTreeMap<Box<str>, BTreeSet<Box<str>>> {
    let mut services: BTreeMap<Box<str>, BTreeSet<Box<str>>> = BTreeMap::new();
    // Names are in order, each first without a tag and then with each of its tags.
    let mut current: Option<(&str, BTreeSet<Box<str>>)> = None;
    for (name, tag) in state.service_tags() {
        match &mut current {
            Some((same, tags)) if *same == name => tags.extend(tag.map(Box::from)),
            _ => {
                let next = (name, tag.map(Box::from).into_iter().collect());
                services.extend(current.replace(next).map(|(name, tags)| (name.into(), tags)));
            }
        }
    }
    services.extend(current.map(|(name, tags)| (name.into(), tags)));
    services
}

fn is_on_matching_node(state: &State, check: &Check, meta: &NodeMeta) -> bool {
    meta.is_empty() || state.node(&check.node).is_some_and(|node| meta.matches(&node.meta))
}
