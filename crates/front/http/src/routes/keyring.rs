//! The keys that encrypt gossip: `/v1/operator/keyring`.
//!
//! A change reaches all members or names those that it did not reach. Errors have the form of Consul's, which scripts
//! search for members.

use futures_util::future::join_all;
use quorate_api as api;
use quorate_protocol::{KeyReport, KeyRequest, PoolKeys, Refusal, calls};

use super::Action;
use super::pool::ask_pool;
use crate::call::{Call, DECODE_FAILED};
use crate::go;
use crate::reply::{Outcome, Refused};
use crate::stream::ClientAddress;

pub(super) const INSTALL: Action = Action::Do(|call| Box::pin(change(call, KeyRequest::Install)));
pub(super) const USE: Action = Action::Do(|call| Box::pin(change(call, KeyRequest::Use)));
pub(super) const REMOVE: Action = Action::Do(|call| Box::pin(change(call, KeyRequest::Remove)));

/// The most other members that may take each answer to this one; Consul's limit.
const RELAY_FACTOR_MAX: i64 = 5;

pub(super) async fn list(call: Call) -> Result<Outcome, Refused> {
    let relay_factor = relay_factor(&call)?;
    let pools = ask(&call, KeyRequest::List, relay_factor, call.parameters.has("local-only")).await?;
    let counts = |(key, members): (String, usize)| (key.into(), members);
    let keyring = |PoolKeys { datacenter, is_wan, report }| {
        report.ok().map(|report| api::Keyring {
            wan: is_wan,
            datacenter: datacenter.into(),
            segment: "".into(),
            messages: report.remarks.into_iter().map(|(name, text)| (name.to_string().into(), text.into())).collect(),
            keys: report.keys.into_iter().map(counts).collect(),
            primary_keys: report.primary_keys.into_iter().map(counts).collect(),
            num_nodes: report.members,
        })
    };
    Ok(Outcome::Ready(call.json(&pools.into_iter().filter_map(keyring).collect::<Vec<_>>())))
}

async fn change(mut call: Call, request: fn(String) -> KeyRequest) -> Result<Outcome, Refused> {
    let api::KeyringRequest { key } = call.take_decoded(DECODE_FAILED).await?;
    let relay_factor = relay_factor(&call)?;
    if call.parameters.has("local-only") {
        return Err(Refused::bad_request("Invalid use of local-only: local-only can only be set for list requests"));
    }
    let method = &call.head.method;
    tracing::info!(%method, client = %ClientAddress(call.peer), "change of the gossip keys requested over HTTP");
    ask(&call, request(key), relay_factor, false).await?;
    Ok(Outcome::empty())
}

fn relay_factor(call: &Call) -> Result<u8, Refused> {
    let text = call.parameters.first("relay-factor");
    if text.is_empty() {
        return Ok(0);
    }
    let number = go::parse_signed(&text)
        .map_err(|error| Refused::bad_request(format!("Error parsing relay factor: {error}")))?;
    u8::try_from(number).ok().filter(|_| number <= RELAY_FACTOR_MAX).ok_or_else(|| {
        let text = format!("Invalid relay-factor: Relay factor must be in range: [0, {RELAY_FACTOR_MAX}]");
        Refused::bad_request(text)
    })
}

/// Asks the members of all pools: the WAN pool, then each datacenter's. Any failure is an error.
async fn ask(
    call: &Call,
    request: KeyRequest,
    relay_factor: u8,
    is_local_only: bool,
) -> Result<Vec<PoolKeys>, Refused> {
    let pools = if call.server.node.uses_consul_servers() {
        // One of Consul's servers asks all pools itself.
        let request = calls::keys_by_pool(request, relay_factor);
        ask_pool(call, if is_local_only { request } else { request.in_wan_pool() }).await?
    } else {
        ask_each_pool(call, request, relay_factor, is_local_only).await?
    };
    let failures: Vec<String> = pools.iter().flat_map(failures).collect();
    if failures.is_empty() { Ok(pools) } else { Err(errors(&failures)) }
}

async fn ask_each_pool(
    call: &Call,
    request: KeyRequest,
    relay_factor: u8,
    is_local_only: bool,
) -> Result<Vec<PoolKeys>, Refused> {
    let own = call.server.node.datacenter();
    let local = match ask_pool(call, calls::keys(request.clone(), relay_factor)).await {
        Ok(report) => Ok(report),
        Err(refused) if refused.status == hyper::StatusCode::FORBIDDEN => return Err(refused),
        Err(refused) => Err(refused.text.into_owned()),
    };
    let mut pools = vec![PoolKeys { datacenter: own.to_owned(), is_wan: false, report: local }];
    if !is_local_only {
        let mut asked = Vec::new();
        for datacenter in call.datacenters().await?.into_iter().skip(1) {
            asked.push(ask_through_server(call, datacenter.into(), false, request.clone(), relay_factor));
        }
        asked.push(ask_through_server(call, own.to_owned(), true, request, relay_factor));
        pools.extend(join_all(asked).await.into_iter().flatten());
        pools.sort_by_key(|pool| !pool.is_wan);
    }
    Ok(pools)
}

/// `None` if there is no such pool.
async fn ask_through_server(
    call: &Call,
    datacenter: String,
    is_wan: bool,
    request: KeyRequest,
    relay_factor: u8,
) -> Option<PoolKeys> {
    let report = call.ask_in(&datacenter, calls::keys_at_server(is_wan, request, relay_factor)).await;
    match report {
        Err(Refusal::NoPath) if is_wan => None,
        report => Some(PoolKeys { datacenter, is_wan, report: report.map_err(|refusal| refusal.to_string()) }),
    }
}

fn failures(pool: &PoolKeys) -> Vec<String> {
    let name = if pool.is_wan { "WAN".to_owned() } else { format!("{} (LAN)", pool.datacenter) };
    match &pool.report {
        Err(error) => vec![format!("{name} error: {error}")],
        Ok(report) if report.failures.is_empty() => Vec::new(),
        Ok(KeyReport { failures, members, .. }) => {
            let summary = format!("{name} error: {}/{members} nodes reported failure", failures.len());
            std::iter::once(summary).chain(failures.iter().map(|(member, text)| format!("{member}: {text}"))).collect()
        }
    }
}

/// Several errors, in the form of the Go library that Consul uses.
fn errors(errors: &[String]) -> Refused {
    let head =
        if errors.len() == 1 { "1 error occurred:".to_owned() } else { format!("{} errors occurred:", errors.len()) };
    let lines: String = errors.iter().map(|error| format!("\t* {error}\n")).collect();
    Refused::internal(format!("{head}\n{lines}\n"))
}
