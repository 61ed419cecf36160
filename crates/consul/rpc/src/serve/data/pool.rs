//! What a server does in the gossip pools on an agent's behalf: it fires user events, and changes or lists the keys.

use futures_util::future::join_all;
use quorate_protocol::events::from_payload;
use quorate_protocol::{KeyReport, KeyRequest, Refusal, calls};
use quorate_state::{Secret, quote};

use super::catalog::datacenter_names;
use crate::fields::Fields;
use crate::request::check_nested;
use crate::serve::arguments::{arguments, refuse_many};
use crate::serve::context::{Context, Outcome, Output};

/// The most other members that may relay each response; the limit of Consul's agents.
const RELAY_FACTOR_MAX: usize = 5;

arguments! {
    pub(super) open struct Keyring<'a> {
        operation: &'a [u8] = "Operation",
        key: Secret = "Key",
        relay_factor: u64 = "RelayFactor",
        is_forwarded: bool = "Forwarded",
        is_local_only: bool = "LocalOnly",
    }
}

/// The payload repeats the event's name. That copy is dropped, so the name that ACLs allow is the one that agents see.
pub(super) async fn fire(context: &Context, name: String, payload: &[u8]) -> Outcome {
    check_nested(payload)?;
    let event = from_payload(&name, payload);
    let event = event.map_err(|error| Refusal::Rejected(format!("the event can't be read: {error}")))?;
    context.send(calls::fire(event)).await.map(|()| Output::empty())
}

/// Asks the members of all pools. A server of a different datacenter that does the same marks its call as `Forwarded`.
pub(super) async fn keyring(context: &Context, wanted: Keyring<'_>) -> Outcome {
    let (request, relay_factor) = key_request(&wanted)?;
    let context = &context.to(context.node().datacenter());
    let local = match context.send(calls::keys(request.clone(), relay_factor)).await {
        // These go into the pool's report. Any other refusal fails the whole call.
        Err(
            refusal @ (Refusal::Rejected(_)
            | Refusal::Failed(_)
            | Refusal::NeedsOwnServers(_)
            | Refusal::Unsendable(_)
            | Refusal::RateLimited(_)),
        ) => Err(refusal),
        report => Ok(report?),
    };
    let mut asked = Vec::new();
    if !wanted.is_local_only && !wanted.is_forwarded {
        for datacenter in datacenter_names(context).await? {
            asked.push(ask_other_pool(context.to(&datacenter), request.clone(), relay_factor));
        }
    }
    let mut others = join_all(asked).await.into_iter();
    let wan = others.next().flatten();
    let responses = wan.into_iter().chain([response(context, local)]).chain(others.flatten());
    Ok(Fields::new().with("Responses", Vec::from_iter(responses)).into())
}

fn key_request(wanted: &Keyring<'_>) -> Result<(KeyRequest, u8), Refusal> {
    let key = wanted.key.exposed.clone();
    refuse_many("relays", wanted.relay_factor as usize, RELAY_FACTOR_MAX)?;
    let request = match wanted.operation {
        b"list" => KeyRequest::List,
        _ if wanted.is_local_only => {
            return Err(Refusal::Rejected("LocalOnly can only be used for listing keys".to_owned()));
        }
        b"install" => KeyRequest::Install(key),
        b"use" => KeyRequest::Use(key),
        b"remove" => KeyRequest::Remove(key),
        other => return Err(Refusal::Rejected(format!("Invalid keyring operation {}", quote(other)))),
    };
    Ok((request, wanted.relay_factor as u8))
}

/// Asks a different datacenter about its pool, or this one about the WAN pool. `None` if there is no WAN pool.
async fn ask_other_pool(context: Context, request: KeyRequest, relay_factor: u8) -> Option<Fields> {
    let is_wan = !context.is_remote();
    match context.send(calls::keys_at_server(is_wan, request, relay_factor)).await {
        Err(Refusal::NoPath) if is_wan => None,
        report => Some(response(&context, report).with("WAN", is_wan)),
    }
}

fn response(context: &Context, report: Result<KeyReport, Refusal>) -> Fields {
    let pool = Fields::new().with("Datacenter", context.datacenter());
    let KeyReport { members, failures, remarks, keys, primary_keys, answers: _ } = match report {
        Ok(report) => report,
        Err(refusal) => return pool.with("Error", refusal.to_string()),
    };
    let error = (!failures.is_empty()).then(|| format!("{}/{members} nodes reported failure", failures.len()));
    pool.with("Messages", remarks.iter().chain(&failures).fold(Fields::new(), |all, (name, text)| all.with(name, text)))
        .with("Keys", keys)
        .with("PrimaryKeys", primary_keys)
        .with("NumNodes", members)
        .with("Error", error)
}
