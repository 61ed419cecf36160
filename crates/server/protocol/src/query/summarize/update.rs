//! Updates the two answers about the whole catalog that the web UI waits on: the summary of services, and the checks
//! that pass a filter. Only the services or nodes with a mark that is newer than the last answer are evaluated again.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_state::{Check, Index, State, fold, instance_order};

use super::Summarizer;
use crate::permissions::AclFilter;
use crate::query::room::{Room, TooCostly};
use crate::query::{Answer, Indexed, Query, ServiceSummary, Summary, SummaryQuery, Wanted};
use crate::selection;

impl Query {
    /// Whether this module updates its answers. Without a filter, listing checks is as fast as copying them.
    pub(crate) fn is_updated_by_marks(&self) -> bool {
        match self {
            Self::Summary(SummaryQuery::Services(_)) => true,
            Self::ChecksIn { status: Wanted::Any, meta, filter } => meta.is_empty() && !filter.is_empty(),
            _ => false,
        }
    }
}

impl Summarizer<'_> {
    /// The answer on this state, given one for the same permissions on an earlier state. `None` if the query must be
    /// evaluated in full.
    pub(crate) fn update(&mut self, query: &Query, before: &Indexed) -> Result<Option<Indexed>, TooCostly> {
        if !query.is_updated_by_marks() {
            return Ok(None);
        }
        let answer = match &before.answer {
            Answer::Summary(Summary::Services(rows)) => self.update_services(rows, before.index)?,
            Answer::Checks(rows) => self.update_checks(rows, before.index)?,
            _ => None,
        };
        let Some(answer) = answer else { return Ok(None) };
        let Self { state, acl_filter, .. } = *self;
        let hides_any = if matches!(answer, Answer::Checks(_)) { hides_a_check } else { hides_an_instance };
        let is_filtered = acl_filter.is_filtered() || (before.is_filtered && hides_any(state, acl_filter));
        Ok(Some(Indexed::new(query.index(state), answer).filtered(is_filtered).with_signal(before.signal())))
    }

    fn update_services(&mut self, before: &[Arc<ServiceSummary>], since: Index) -> Result<Option<Answer>, TooCostly> {
        let state = self.state;
        let Some(changed) = state.services_changed_after(since) else { return Ok(None) };
        let instances: BTreeMap<_, _> = changed
            .iter()
            .flat_map(|name| state.instances(name).chain(state.mesh_instances(name)))
            .map(|(node, service)| (instance_order(&node.name, &service.id), (node, service)))
            .collect();
        let mut rows = self.services(instances.into_values())?;
        // Proxies without a destination count towards the empty name, and the state has no index of them.
        if rows.first().into_iter().chain(before.first()).any(|row| row.name.is_empty()) {
            return Ok(None);
        }
        // A proxy counts towards two services. If only one has changed, the sum of the other is incomplete.
        rows.retain(|row| changed.contains(&*fold(&row.name)));
        rows.extend(before.iter().filter(|row| !changed.contains(&*fold(&row.name))).cloned());
        rows.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(Some(Answer::Summary(Summary::Services(self.with_gateways(rows)))))
    }

    fn update_checks(&mut self, before: &[Arc<Check>], since: Index) -> Result<Option<Answer>, TooCostly> {
        let state = self.state;
        let Some(changed) = state.nodes_with_checks_changed_after(since) else { return Ok(None) };
        let mut rows: Vec<_> = before.iter().filter(|check| !changed.contains(&*fold(&check.node))).cloned().collect();
        for check in changed.iter().flat_map(|node| state.checks_on(node)) {
            if self.acl_filter.check(check) && self.filter.passes(&selection::check(check))? {
                rows.push(check.clone());
            }
        }
        // The sort is stable, so the checks of each node stay in order.
        rows.sort_by(|one, other| fold(&one.node).cmp(&fold(&other.node)));
        Room::all().count_checks(&rows)?;
        Ok(Some(Answer::Checks(rows)))
    }
}

fn hides_an_instance(state: &State, acl_filter: &AclFilter<'_>) -> bool {
    state.service_names().any(|name| !acl_filter.service(name))
        || state.nodes().any(|node| !acl_filter.node(&node.name) && state.services_on(&node.name).next().is_some())
}

/// Looks at the likely checks first. Others may be hidden too, because a check has its own copies of both names.
fn hides_a_check(state: &State, acl_filter: &AclFilter<'_>) -> bool {
    let services = state.service_names().filter(|name| !acl_filter.service(name));
    let nodes = state.nodes().filter(|node| !acl_filter.node(&node.name));
    let of_services = services.flat_map(|name| state.checks_of_service(name));
    let on_nodes = nodes.flat_map(|node| state.checks_on(&node.name));
    of_services.chain(on_nodes).chain(state.checks()).any(|check| !acl_filter.check(check))
}
