//! Selects the instances that a prepared query asks for, and puts them in order.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;
use std::time::Duration;

use quorate_state::{CheckStatus, PreparedQuery, Reach, Selector, State, fold};

use crate::error::Refusal;
use crate::query::{Execution, Instance, Tags, TooCostly, instances_where};

/// Asks to run a prepared query.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Execute {
    /// The query's name or id.
    pub name: Box<str>,
    /// Replaces the query's own [`Selector::near`], unless it is empty.
    pub near: Box<str>,
    /// The node of the agent that was asked, which `_agent` stands for.
    pub agent: Box<str>,
    /// The client's address. `_ip` stands for the node that has it.
    pub address: Option<IpAddr>,
    /// The most instances to return.
    pub limit: Option<usize>,
    /// Whether only instances in the service mesh count, whatever the query says.
    pub only_mesh: bool,
}

impl Execute {
    /// Adapts this request for a different datacenter, where the nodes and addresses of this one mean nothing.
    pub fn for_remote(&self) -> Self {
        Self { near: "_ip".into(), address: None, ..self.clone() }
    }

    /// How the service of a query is to be reached.
    pub fn reach(&self, query: &PreparedQuery) -> Reach {
        if self.only_mesh || query.selector.only_mesh { Reach::Mesh } else { Reach::Direct }
    }

    /// Runs the query that the name was resolved to. `seed` orders the instances that are equally near, and `shows`
    /// leaves out those that the caller may not see.
    pub fn run(
        &self,
        query: &PreparedQuery,
        state: &State,
        seed: u64,
        shows: impl Fn(&Instance) -> bool,
    ) -> Result<Execution, Refusal> {
        let selector = &query.selector;
        // There are no peered clusters.
        let mut instances = match selector.peer.is_empty() {
            false => Vec::new(),
            true => {
                select(selector, self.reach(query), state).map_err(|error| Refusal::TooCostly(error.to_string()))?
            }
        };
        instances.retain(shows);
        let origin = self.origin(selector, state).map(fold);
        instances.sort_by_cached_key(|Instance { node, service, .. }| {
            // The origin itself comes first, even without a coordinate.
            let elsewhere = origin.as_ref().filter(|origin| **origin != fold(&node.name));
            let distance = elsewhere.map(|origin| state.round_trip_time(origin, &node.name).unwrap_or(Duration::MAX));
            (distance, BuildHasherDefault::<DefaultHasher>::new().hash_one((seed, &node.name, &service.id)))
        });
        instances.truncate(self.limit.unwrap_or(usize::MAX));
        let service = selector.service.clone();
        let peer = selector.peer.clone();
        Ok(Execution { service, peer, dns_ttl: query.dns_ttl.clone(), instances, datacenter: None, failovers: 0 })
    }

    /// The node whose neighbours come first.
    fn origin<'a>(&'a self, selector: &'a Selector, state: &'a State) -> Option<&'a str> {
        let near: &str = if self.near.is_empty() { &selector.near } else { &self.near };
        match near {
            "" => None,
            "_agent" => Some(&self.agent),
            "_ip" => state.nodes_at(self.address?).next().map(|node| &*node.name),
            node => Some(node),
        }
    }
}

fn select(selector: &Selector, reach: Reach, state: &State) -> Result<Vec<Instance>, TooCostly> {
    let tags = || selector.tags.iter().flatten().map(String::as_str);
    let required = Tags::new(tags().filter(|tag| !tag.starts_with('!')));
    let excluded: BTreeSet<_> = tags().filter_map(|tag| tag.strip_prefix('!')).map(fold).collect();
    let ignored: BTreeSet<_> = selector.ignored_checks.iter().flatten().collect();
    let worst = if selector.only_passing { CheckStatus::Passing } else { CheckStatus::Warning };
    instances_where(state, reach, &selector.service, |Instance { node, service, checks }| {
        checks.iter().all(|check| check.status <= worst || ignored.contains(&check.id))
            && required.matches(&service.tags)
            && !service.tags.iter().any(|tag| excluded.contains(&*fold(tag)))
            && has_all(&node.meta, selector.node_meta.as_ref())
            && has_all(&service.meta, selector.service_meta.as_ref())
    })
}

fn has_all(meta: &BTreeMap<String, String>, wanted: Option<&BTreeMap<String, String>>) -> bool {
    wanted.into_iter().flatten().all(|(key, value)| meta.get(key) == Some(value))
}
