//! Creates, updates and deletes prepared queries.
//!
//! Templates are only text here. Compiling one takes long, and which ones compile may differ between releases, while
//! all servers must reach the same state.

use std::sync::Arc;

use quorate_base::duration::GoDuration;
use uuid::Uuid;

use crate::apply::Outcome;
use crate::apply::services::validate_meta;
use crate::effects::Effects;
use crate::{Failover, PreparedQuery, Refusal, Selector, SessionId, Stamp, State, Topic, parse_id};

/// The most prepared queries. They are listed in one answer.
const QUERIES_MAX: usize = 65_536;
/// The size of the largest query. A template is copied each time it runs.
pub const QUERY_BYTES_MAX: usize = 16 << 10;
/// The longest name that a query can have or be asked for by: twice what DNS can carry.
pub const QUERY_NAME_BYTES_MAX: usize = 512;
/// What each text in a query counts for on top of its bytes, so that empty ones are bounded, too.
const TEXT_BYTES: usize = 24;
/// What Consul shows in place of a token that the caller may not see.
const REDACTED: &str = "<hidden>";

impl State {
    pub(super) fn create_query(&mut self, mut query: PreparedQuery, effects: &mut Effects) -> Outcome {
        if let Some(old) = self.queries.get(query.id) {
            // A proposal may arrive twice, if its sender couldn't see whether the first one was applied.
            query.stamp = old.stamp;
            return if **old == query { Ok(()) } else { Err(format!("Prepared query '{}' exists", query.id).into()) };
        }
        if self.queries.len() >= QUERIES_MAX {
            return Err(format!("There are {QUERIES_MAX} prepared queries, which is the limit").into());
        }
        query.stamp.created = effects.index;
        self.put_query(query, effects)
    }

    pub(super) fn update_query(&mut self, mut query: PreparedQuery, effects: &mut Effects) -> Outcome {
        let old = self.queries.get(query.id).ok_or_else(|| missing(query.id))?;
        query.stamp = old.stamp;
        if **old == query { Ok(()) } else { self.put_query(query, effects) }
    }

    pub(super) fn delete_query(&mut self, id: Uuid, effects: &mut Effects) -> Outcome {
        self.queries.remove(id).ok_or_else(|| missing(id))?;
        effects.touch(Topic::Queries);
        Ok(())
    }

    /// Deletes the queries that a session owns.
    pub(super) fn delete_queries_of(&mut self, session: SessionId, effects: &mut Effects) {
        let ids: Vec<Uuid> = self.queries.owned_by(session).collect();
        for id in ids {
            self.queries.remove(id);
            effects.touch(Topic::Queries);
        }
    }

    fn put_query(&mut self, query: PreparedQuery, effects: &mut Effects) -> Outcome {
        validate_query(&query)?;
        self.check_references(&query).map_err(|reason| format!("raft apply failed: {reason}"))?;
        let stamp = Stamp { modified: effects.index, ..query.stamp };
        self.queries.put(Arc::new(PreparedQuery { stamp, ..query }));
        effects.touch(Topic::Queries);
        Ok(())
    }

    /// Refuses a query whose name already means something, or whose session doesn't exist.
    fn check_references(&self, query: &PreparedQuery) -> Outcome {
        let name = &query.name;
        if self.queries.is_name_taken(query) {
            return Err(match &**name {
                "" => "a query template with an empty name already exists".into(),
                name => format!("name '{name}' aliases an existing query name").into(),
            });
        }
        if parse_id(name).is_some_and(|id| self.queries.get(id).is_some()) {
            return Err(format!("name '{name}' aliases an existing query ID").into());
        }
        match query.session {
            Some(id) if self.sessions.get(id).is_none() => {
                Err(Refusal::InvalidSession(id.to_string()).to_string().into())
            }
            _ => Ok(()),
        }
    }
}

fn missing(id: Uuid) -> String {
    format!("Cannot modify non-existent prepared query: '{id}'")
}

/// Refuses a query that no state would accept, worded as clients expect.
pub fn validate_query(query: &PreparedQuery) -> Result<(), Refusal> {
    validate_size(query)
        .and_then(|()| validate_owner(query))
        .and_then(|()| validate_selector(&query.selector))
        .and_then(|()| validate_ttl(&query.dns_ttl))
        .map_err(|reason| format!("Invalid prepared query: {reason}").into())
}

fn validate_size(query: &PreparedQuery) -> Outcome {
    let PreparedQuery { name, token, template, selector, dns_ttl, .. } = query;
    if name.len() > QUERY_NAME_BYTES_MAX {
        return Err(format!("its name has {} bytes, and the limit is {QUERY_NAME_BYTES_MAX}", name.len()).into());
    }
    let Selector { service, failover, ignored_checks, near, tags, node_meta, service_meta, peer, .. } = selector;
    let targets = failover.targets.iter().flatten();
    let texts = [name, &token.exposed, &template.kind, &template.regexp, dns_ttl, service, near, peer]
        .into_iter()
        .chain([ignored_checks, tags, &failover.datacenters].into_iter().flatten().flatten())
        .chain([node_meta, service_meta].into_iter().flatten().flatten().flat_map(|(key, value)| [key, value]))
        .chain(targets.flat_map(|target| [&target.peer, &target.datacenter, &target.partition, &target.namespace]));
    match texts.map(|text| TEXT_BYTES + text.len()).sum() {
        0..=QUERY_BYTES_MAX => Ok(()),
        bytes => Err(format!("it takes {bytes} bytes, and the limit is {QUERY_BYTES_MAX}").into()),
    }
}

fn validate_owner(query: &PreparedQuery) -> Outcome {
    // Anybody may create a query without a name, so something has to clean it up.
    if query.name.is_empty() && !query.is_template() && query.session.is_none() {
        return Err("Must be bound to a session".into());
    }
    if query.token.exposed == REDACTED {
        return Err(format!(
            "Bad Token '{REDACTED}', it looks like a query definition with a redacted token was submitted"
        )
        .into());
    }
    Ok(())
}

fn validate_selector(selector: &Selector) -> Outcome {
    if selector.service.is_empty() {
        return Err("Must provide a Service name to query".into());
    }
    let Failover { nearest, datacenters, targets } = &selector.failover;
    if *nearest < 0 {
        return Err(format!("Bad NearestN '{nearest}', must be >= 0").into());
    }
    let has_datacenters = *nearest > 0 || datacenters.as_ref().is_some_and(|list| !list.is_empty());
    if has_datacenters && targets.as_ref().is_some_and(|list| !list.is_empty()) {
        return Err("Targets cannot be populated with NearestN or Datacenters".into());
    }
    selector.node_meta.iter().try_for_each(|meta| validate_meta(meta, &|_| true))
}

fn validate_ttl(text: &str) -> Outcome {
    match GoDuration::parse(text) {
        Ok(GoDuration(ns)) if ns < 0 => Err(format!("DNS TTL '{ns}', must be >=0").into()),
        Err(error) if !text.is_empty() => Err(format!("Bad DNS TTL '{text}': {error}").into()),
        _ => Ok(()),
    }
}
