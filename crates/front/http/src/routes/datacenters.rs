//! The federation, for operators: `/v1/operator/datacenters`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::federation as api;
use quorate_protocol::{self as protocol, Amendment, LinkState, LinkStatus, ReplicationStatus, calls};
use quorate_state::{Feed, Key, OwnedPrefix, parse_id};
use serde::Serialize;

use super::{Action, HandlerFuture};
use crate::call::Call;
use crate::reply::{Outcome, Refused};
use crate::stream::ClientAddress;
use crate::{date, encode};

pub(super) const REMOVE: Action = Action::Do(|call| amend(call, |call| name(call).map(Amendment::Remove)));
pub(super) const READMIT: Action = Action::Do(|call| amend(call, |call| name(call).map(Amendment::Readmit)));
pub(super) const MERGE: Action = Action::Do(|call| amend(call, merge));
pub(super) const REPLICATE: Action = Action::Do(|call| amend(call, replicate));
pub(super) const STOP_REPLICATING: Action =
    Action::Do(|call| amend(call, |call| prefix(call).map(Amendment::StopReplicating)));

/// How long each leader may take to report its copies. The list must work during an outage.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The federation, as one datacenter sees it.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Federation"))]
pub(crate) struct FederationView {
    #[serde(flatten)]
    federation: api::Federation,
    /// For each datacenter whose link is not up: when it last was, or else when the server that answers learned of it.
    down_since: BTreeMap<String, String>,
}

pub(super) async fn list(call: Call) -> Result<Outcome, Refused> {
    let (federation, links) = call.ask(calls::federation_overview()).await?;
    let down_since = links.iter().filter_map(|it| Some((it.datacenter.clone(), date::json_text(it.down_since_ms?))));
    let down_since = down_since.collect();
    let datacenters = join_all(links.into_iter().map(|link| datacenter(&call, link))).await;
    let id = federation.as_ref().map(|it| it.id.to_string()).unwrap_or_default();
    let federation = Arc::unwrap_or_clone(federation.unwrap_or_default());
    let prefixes = federation.prefixes.into_iter().map(|it| api::Prefix { prefix: text(&it.prefix), owner: it.owner });
    let federation = api::Federation {
        id,
        epoch: federation.epoch,
        primary: federation.primary,
        successor: federation.successor.unwrap_or_default(),
        removed: federation.removed,
        prefixes: prefixes.collect(),
        datacenters,
    };
    Ok(Outcome::Ready(call.json(&FederationView { federation, down_since })))
}

async fn datacenter(
    call: &Call,
    LinkStatus { datacenter: name, state, servers, round_trip, .. }: LinkStatus,
) -> api::Datacenter {
    let replication = match tokio::time::timeout(REPORT_TIMEOUT, call.ask_in(&name, calls::replication())).await {
        Ok(Ok(copies)) => Some(copies.into_iter().map(copy).collect()),
        _ => None,
    };
    let (link, error) = match state {
        LinkState::Local => ("local", None),
        LinkState::Up => ("up", None),
        LinkState::Connecting => ("connecting", None),
        LinkState::NoLeader => ("no leader", None),
        LinkState::Down(reason) => ("down", Some(reason)),
    };
    let round_trip_ms = round_trip.unwrap_or_default().as_micros() as f64 / 1e3;
    api::Datacenter {
        name,
        link: link.to_owned(),
        error: error.unwrap_or_default(),
        servers,
        round_trip_ms,
        replication,
    }
}

fn copy(status: ReplicationStatus) -> api::Replication {
    let (kind, prefix) = match &status.feed {
        Feed::Config => ("config-entries", String::new()),
        Feed::Acls => ("acls", String::new()),
        Feed::Keys(prefix) => ("keys", text(prefix)),
    };
    api::Replication {
        kind: kind.to_owned(),
        prefix,
        source: status.source,
        index: status.index,
        lag_seconds: status.lag.as_millis() as f64 / 1e3,
        error: status.last_error.filter(|_| status.is_failing).map(|(_, error)| error).unwrap_or_default(),
        conflicts: status.conflicts,
    }
}

fn text(prefix: &Key) -> String {
    encode::text_of(prefix.as_bytes()).into_owned()
}

pub(super) async fn promote(call: Call) -> Result<Outcome, Refused> {
    let request = if call.parameters.has("force") { calls::force_promote() } else { calls::promote() };
    change(&call, &name(&call)?, request).await
}

pub(super) async fn accept(call: Call) -> Result<Outcome, Refused> {
    let feed = match (
        call.parameters.has("acls"),
        call.parameters.has("config-entries"),
        call.parameters.first_bytes("prefix"),
    ) {
        (true, false, []) => Feed::Acls,
        (false, true, []) => Feed::Config,
        (false, false, prefix @ [_, ..]) => Feed::Keys(prefix.into()),
        _ => return Err(Refused::bad_request("Must specify one of ?acls, ?config-entries and ?prefix")),
    };
    change(&call, &call.parameters.first("dc"), calls::accept(feed)).await
}

fn amend(call: Call, parse: fn(&Call) -> Result<Amendment, Refused>) -> HandlerFuture {
    Box::pin(async move { change(&call, &call.parameters.first("dc"), calls::amend(parse(&call)?)).await })
}

async fn change(call: &Call, datacenter: &str, request: protocol::Call<()>) -> Result<Outcome, Refused> {
    call.ask_in(datacenter, request).await?;
    let method = &call.head.method;
    let path = call.head.uri.path();
    let client = ClientAddress(call.peer);
    tracing::info!(%method, path, %client, "federation changed over HTTP");
    Ok(Outcome::empty())
}

fn merge(call: &Call) -> Result<Amendment, Refused> {
    parse_id(&call.rest_text())
        .map(Amendment::Merge)
        .ok_or_else(|| Refused::bad_request("The federation ID must be a UUID"))
}

fn replicate(call: &Call) -> Result<Amendment, Refused> {
    match call.parameters.first("owner") {
        owner if owner.is_empty() => Err(Refused::bad_request("Missing ?owner")),
        owner => Ok(Amendment::Replicate(OwnedPrefix { prefix: prefix(call)?, owner: owner.into_owned() })),
    }
}

fn name(call: &Call) -> Result<String, Refused> {
    call.named("Missing datacenter name")
}

fn prefix(call: &Call) -> Result<Key, Refused> {
    call.named("Missing prefix").map(|_| Key::from(&*call.rest()))
}
