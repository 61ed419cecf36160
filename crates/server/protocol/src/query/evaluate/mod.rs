//! Answers a query on a given state.

mod changes;
mod cost;
mod health;
mod rows;

use std::sync::Arc;

use quorate_filter::{self as schema, Filter, FilterError, Schema};
use quorate_state::State;

use self::changes::Changed;
pub use self::cost::is_health_long;
pub(crate) use self::health::instances_where;
use super::feed::Cursor;
use super::room::{Room, TooCostly};
use super::{Indexed, Query};
use crate::config::Site;
use crate::permissions::Permissions;

/// A query that is ready to be answered repeatedly: its filter is compiled.
#[derive(Debug)]
pub struct Evaluator {
    pub query: Query,
    filter: Option<Filter>,
    /// Those of a subscription's lists.
    lists: Option<Arc<[Evaluator]>>,
}

/// Which rows of a list to look at.
#[derive(Clone, Copy)]
enum Rows<'a> {
    All,
    Only(&'a Changed<'a>),
}

impl Query {
    /// The query's filter and the fields it can use, if the query can have a filter.
    pub(super) fn filter(&self) -> Option<(&super::FilterText, &'static Schema)> {
        match self {
            Self::Nodes { filter, .. } => Some((filter, &schema::CATALOG_NODES)),
            Self::Services { filter, .. } | Self::Instances { filter, .. } | Self::MeshInstances { filter, .. } => {
                Some((filter, &schema::CATALOG_SERVICE))
            }
            Self::NodeServices { filter, .. } => Some((filter, &schema::CATALOG_NODE)),
            Self::NodeChecks { filter, .. } | Self::ServiceChecks { filter, .. } | Self::ChecksIn { filter, .. } => {
                Some((filter, &schema::HEALTH_CHECKS))
            }
            Self::Health(query) | Self::MeshHealth(query) | Self::IngressHealth(query) => {
                Some((&query.filter, &schema::HEALTH_SERVICE))
            }
            Self::Summary(query) => query.filter(),
            Self::Key(_)
            | Self::Keys(_)
            | Self::KeyNames { .. }
            | Self::NodeEntries(_)
            | Self::Session(_)
            | Self::NodeSessions(_)
            | Self::Sessions
            | Self::Coordinates(_)
            | Self::NodeCoordinate { .. }
            | Self::Autopilot
            | Self::NodesAt(_)
            | Self::InstancesAt(_)
            | Self::NodeChange(_)
            | Self::AllPrepared
            | Self::Prepared(_)
            | Self::ServiceRoots
            | Self::Config(_)
            | Self::Changes(_)
            | Self::Acl(_) => None,
        }
    }

    /// Whether the filter may contain patterns, which take a long time to compile.
    pub fn has_patterns(&self) -> bool {
        self.filter().is_some_and(|(text, _)| text.may_have_patterns()) || self.lists().iter().any(Self::has_patterns)
    }

    /// The lists of a subscription. Other queries have none.
    pub fn lists(&self) -> &[Self] {
        if let Self::Changes(subscription) = self { subscription.lists() } else { &[] }
    }
}

impl Evaluator {
    /// Compiles the query's filter.
    pub fn new(query: Query) -> Result<Self, FilterError> {
        let filter = match query.filter() {
            Some((filter, fields)) => filter.compile(fields)?,
            None => None,
        };
        let lists = match query.lists() {
            [] => None,
            lists => Some(lists.iter().cloned().map(Self::new).collect::<Result<_, _>>()?),
        };
        Ok(Self { query, filter, lists })
    }

    /// This subscription at a different cursor, without compiling it again. `None` for other queries.
    pub fn after(&self, cursor: Option<Cursor>) -> Option<Self> {
        let Query::Changes(subscription) = &self.query else { return None };
        Some(Self { query: subscription.after(cursor), filter: None, lists: self.lists.clone() })
    }

    fn lists(&self) -> &[Self] {
        self.lists.as_deref().unwrap_or_default()
    }

    /// How many bytes the compiled filter takes.
    pub fn weight_bytes(&self) -> usize {
        self.filter.as_ref().map_or(0, Filter::weight_bytes)
            + self.lists().iter().map(Self::weight_bytes).sum::<usize>()
    }

    /// The answer on this state, as far as the caller may see it.
    pub fn evaluate(&self, state: &State, site: Site<'_>, permissions: &Permissions) -> Result<Indexed, TooCostly> {
        self.evaluate_rows(Rows::All, state, site, permissions, &mut Room::all())
    }
}
