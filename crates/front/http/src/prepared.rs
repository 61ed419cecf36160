//! Converts prepared queries between the API's form and the state's.

use quorate_api::query as api;
use quorate_protocol::Execution;
use quorate_state::{Failover, FailoverTarget, PreparedQuery, QueryTemplate, Secret, Selector, SessionId, Stamp};
use uuid::Uuid;

use crate::views;

/// The query that a client sent.
pub(crate) fn stored(sent: api::PreparedQuery, id: Uuid, session: Option<SessionId>) -> PreparedQuery {
    let api::Template { kind, regexp, remove_empty_tags } = sent.template;
    let service = sent.service;
    let api::Failover { nearest_n, datacenters, targets } = service.failover;
    let targets = targets.map(|targets| targets.into_iter().map(stored_target).collect());
    PreparedQuery {
        id,
        name: sent.name,
        session,
        token: Secret { exposed: sent.token },
        template: QueryTemplate { kind, regexp, remove_empty_tags },
        selector: Selector {
            service: service.service,
            failover: Failover { nearest: nearest_n, datacenters, targets },
            only_passing: service.only_passing,
            ignored_checks: service.ignore_check_ids,
            near: service.near,
            tags: service.tags,
            node_meta: service.node_meta,
            service_meta: service.service_meta,
            only_mesh: service.connect,
            peer: service.peer_name,
        },
        dns_ttl: sent.dns.ttl,
        stamp: Stamp::default(),
    }
}

fn stored_target(sent: api::FailoverTarget) -> FailoverTarget {
    let api::FailoverTarget { peer_name, peer, datacenter, partition, namespace } = sent;
    FailoverTarget { peer: if peer.is_empty() { peer_name } else { peer }, datacenter, partition, namespace }
}

/// A query as it is listed.
pub(crate) fn shown(query: &PreparedQuery) -> api::PreparedQuery {
    let PreparedQuery { id, name, session, token, template, selector, dns_ttl, stamp } = query.clone();
    let QueryTemplate { kind, regexp, remove_empty_tags } = template;
    let Failover { nearest, datacenters, targets } = selector.failover;
    let targets = targets.map(|targets| targets.into_iter().map(shown_target).collect());
    api::PreparedQuery {
        id: id.to_string(),
        name,
        session: session.map(|session| session.to_string()).unwrap_or_default(),
        token: token.exposed,
        template: api::Template { kind, regexp, remove_empty_tags },
        service: api::ServiceQuery {
            service: selector.service,
            failover: api::Failover { nearest_n: nearest, datacenters, targets },
            only_passing: selector.only_passing,
            ignore_check_ids: selector.ignored_checks,
            near: selector.near,
            tags: selector.tags,
            node_meta: selector.node_meta,
            service_meta: selector.service_meta,
            connect: selector.only_mesh,
            peer_name: selector.peer,
        },
        dns: api::Dns { ttl: dns_ttl },
        create_index: stamp.created,
        modify_index: stamp.modified,
    }
}

fn shown_target(target: FailoverTarget) -> api::FailoverTarget {
    let FailoverTarget { peer, datacenter, partition, namespace } = target;
    api::FailoverTarget { peer_name: peer.clone(), peer, datacenter, partition, namespace }
}

/// What a query found.
pub(crate) fn executed<'a>(found: &'a Execution, datacenter: &'a str, meta: api::Meta) -> api::Executed<'a> {
    api::Executed {
        service: &found.service,
        nodes: found.instances.iter().map(|instance| views::health_entry(instance, datacenter)).collect(),
        dns: api::Dns { ttl: found.dns_ttl.clone() },
        datacenter: if found.peer.is_empty() { datacenter } else { "" },
        peer_name: &found.peer,
        failovers: found.failovers as _,
        meta,
    }
}
