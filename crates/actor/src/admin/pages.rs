//! The table of pages, and those that are JSON.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use hyper::Response;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::metrics::{kinds_of, prometheus};
use super::query::Query;
use super::{Lost, Site, json_response, response};
use crate::PrometheusText;
use crate::cluster::ActivationStatus;
use crate::{ActorStatus, lock};

pub(super) struct Page {
    pub(super) path: &'static str,
    pub(super) parameters: &'static [&'static str],
    pub(super) write: fn(&Site, &Query) -> Response<String>,
}

pub(super) static ALL: [Page; 8] = [
    Page { path: "/", parameters: &[], write: index },
    Page { path: "/members", parameters: &[], write: members },
    Page { path: "/kinds", parameters: &[], write: kinds },
    Page { path: "/activations", parameters: &["kind", "after", "limit"], write: activations },
    Page { path: "/mailboxes", parameters: &["limit"], write: mailboxes },
    Page { path: "/dead-letters", parameters: &[], write: dead_letters },
    Page { path: "/blocks", parameters: &[], write: blocks },
    Page { path: "/metrics", parameters: &[], write: metrics },
];

fn index(_: &Site, _: &Query) -> Response<String> {
    json_response(ALL.iter().map(|page| page.path).collect())
}

fn members(site: &Site, _: &Query) -> Response<String> {
    let standing = site.cluster.membership().standing().borrow().clone();
    json_response(json!({
        "me": standing.me.id,
        "lease_ms": (standing.lease_until - Instant::now()).as_millis(),
        "view": standing.view.number,
        "epoch": standing.view.epoch,
        "members": standing.view.members,
    }))
}

fn kinds(site: &Site, _: &Query) -> Response<String> {
    let rows = kinds_of(&site.cluster).into_iter();
    json_response(
        rows.map(|(kind, it)| json!({ "kind": kind, "members": it.members, "activations": it.activations })).collect(),
    )
}

fn activations(site: &Site, query: &Query) -> Response<String> {
    let after = query.after.as_deref().map(|after| after.split_once('/').unwrap_or((after, "")));
    let mut all = site.cluster.activations();
    all.retain(|it| query.kind.as_ref().is_none_or(|kind| it.kind == *kind));
    let total = all.len();
    all.retain(|it| Some((&*it.kind, &*it.identity)) > after);
    let next =
        (all.len() > query.limit).then(|| &all[query.limit - 1]).map(|it| format!("{}/{}", it.kind, it.identity));
    let rows = all.iter().take(query.limit).map(|ActivationStatus { kind, identity, epoch, pid }| {
        let (mailbox_len, received) = pid.status().map_or((0, 0), |status| (status.mailbox_len, status.received));
        let epoch = epoch.to_string();
        json!({ "kind": kind, "identity": identity, "epoch": epoch, "mailbox_len": mailbox_len, "received": received })
    });
    json_response(json!({ "total": total, "activations": rows.collect::<Value>(), "next": next }))
}

fn mailboxes(site: &Site, query: &Query) -> Response<String> {
    let actors = site.cluster.system().actors().into_iter();
    let mut busy: Vec<_> =
        actors.filter_map(|pid| Some((pid.status().filter(|it| it.mailbox_len > 0)?, pid))).collect();
    busy.sort_unstable_by_key(|(status, _)| Reverse(status.mailbox_len));
    let rows = busy.iter().take(query.limit).map(|(status, pid)| {
        let ActorStatus { message_type, mailbox_len, received, .. } = status;
        json!({ "actor": pid.name(), "message_type": message_type, "mailbox_len": mailbox_len, "received": received })
    });
    json_response(rows.collect())
}

fn dead_letters(site: &Site, _: &Query) -> Response<String> {
    let counts = site.cluster.system().metrics().dead_letters;
    let counts: BTreeMap<_, _> = counts.into_iter().map(|(reason, count)| (reason.name(), count)).collect();
    let row = |Lost { at, target, message_type, reason }: &Lost| {
        let age_ms = at.elapsed().as_millis();
        json!({ "age_ms": age_ms, "target": target, "message_type": message_type, "reason": reason.name() })
    };
    let latest: Value = lock(&site.dead_letters).iter().map(row).collect();
    json_response(json!({ "counts": counts, "latest": latest }))
}

fn blocks(site: &Site, _: &Query) -> Response<String> {
    let members = site.cluster.membership().blocks().into_iter();
    let members = members.map(|block| json!({ "id": block.id, "node": block.node, "reason": block.reason }));
    let nodes = site.cluster.remote().blocks().into_iter().map(|block| {
        // As text, because JavaScript would round it.
        let incarnation = block.incarnation.map(|incarnation| incarnation.to_string());
        let remaining_ms = block.remaining().as_millis();
        json!({ "node": block.node, "incarnation": incarnation, "reason": block.reason, "remaining_ms": remaining_ms })
    });
    json_response(json!({ "members": members.collect::<Value>(), "nodes": nodes.collect::<Value>() }))
}

fn metrics(site: &Site, _: &Query) -> Response<String> {
    response(PrometheusText::CONTENT_TYPE, prometheus(&site.cluster))
}
