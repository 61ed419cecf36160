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
    let reports = ask(&call, KeyRequest::List, relay_factor, is_local_only(&call, true)?).await?;
    let counts = |(key, members): (String, usize)| (key.into(), members);
    let keyring = |(pool, report): (Pool, KeyReport)| api::Keyring {
        wan: pool.is_wan,
        datacenter: String::from(pool.datacenter).into(),
        segment: "".into(),
        messages: report.remarks.into_iter().map(|(name, text)| (name.to_string().into(), text.into())).collect(),
        keys: report.keys.into_iter().map(counts).collect(),
        primary_keys: report.primary_keys.into_iter().map(counts).collect(),
        num_nodes: report.members,
    };
    Ok(Outcome::Ready(call.json(&reports.into_iter().map(keyring).collect::<Vec<_>>())))
}

async fn change(mut call: Call, request: fn(String) -> KeyRequest) -> Result<Outcome, Refused> {
    let api::KeyringRequest { key } = call.take_decoded(DECODE_FAILED).await?;
    let relay_factor = relay_factor(&call)?;
    let is_local_only = is_local_only(&call, false)?;
    let method = &call.head.method;
    tracing::info!(%method, client = %ClientAddress(call.peer), "change of the gossip keys requested over HTTP");
    ask(&call, request(key), relay_factor, is_local_only).await?;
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

fn is_local_only(call: &Call, is_list: bool) -> Result<bool, Refused> {
    let text = call.parameters.first("local-only");
    let is_wanted = text.is_empty().then_some(false).or_else(|| go::parse_bool(&text));
    match is_wanted {
        None => Err(Refused::bad_request(format!(
            "Error parsing local-only: strconv.ParseBool: parsing {}: invalid syntax",
            go::go_quoted(&text)
        ))),
        Some(true) if !is_list => {
            Err(Refused::bad_request("Invalid use of local-only: local-only can only be set for list requests"))
        }
        Some(is_wanted) => Ok(is_wanted),
    }
}

/// A gossip pool, and the datacenter whose servers are asked about it.
struct Pool {
    datacenter: Box<str>,
    is_wan: bool,
}

/// Asks the members of all pools: the WAN pool, then each datacenter's. Any failure is an error.
async fn ask(
    call: &Call,
    request: KeyRequest,
    relay_factor: u8,
    is_local_only: bool,
) -> Result<Vec<(Pool, KeyReport)>, Refused> {
    let outcomes = match call.server.node.uses_consul_servers() {
        true => ask_consul_server(call, request, relay_factor, is_local_only).await?,
        false => ask_each_pool(call, request, relay_factor, is_local_only).await?,
    };
    let failures: Vec<String> = outcomes.iter().flat_map(|(pool, outcome)| failures(pool, outcome)).collect();
    if !failures.is_empty() {
        return Err(errors(&failures));
    }
    Ok(outcomes.into_iter().filter_map(|(pool, outcome)| Some((pool, outcome.ok()?))).collect())
}

type Outcomes = Vec<(Pool, Result<KeyReport, String>)>;

/// One of Consul's servers asks all pools itself.
async fn ask_consul_server(
    call: &Call,
    request: KeyRequest,
    relay_factor: u8,
    is_local_only: bool,
) -> Result<Outcomes, Refused> {
    let outcome = |PoolKeys { datacenter, is_wan, report }| (Pool { datacenter: datacenter.into(), is_wan }, report);
    let request = calls::keys_by_pool(request, relay_factor);
    let pools = ask_pool(call, if is_local_only { request } else { request.in_wan_pool() }).await?;
    Ok(pools.into_iter().map(outcome).collect())
}

async fn ask_each_pool(
    call: &Call,
    request: KeyRequest,
    relay_factor: u8,
    is_local_only: bool,
) -> Result<Outcomes, Refused> {
    let own = |is_wan| Pool { datacenter: call.server.node.datacenter().into(), is_wan };
    let local = match ask_pool(call, calls::keys(request.clone(), relay_factor)).await {
        Ok(report) => Ok(report),
        Err(refused) if refused.status == hyper::StatusCode::FORBIDDEN => return Err(refused),
        Err(refused) => Err(refused.text.into_owned()),
    };
    let mut outcomes = vec![(own(false), local)];
    if !is_local_only {
        let others = call.datacenters().await?.into_iter().skip(1).map(|datacenter| Pool { datacenter, is_wan: false });
        let asked: Vec<_> = others
            .chain([own(true)])
            .map(|pool| ask_through_server(call, pool, request.clone(), relay_factor))
            .collect();
        outcomes.extend(join_all(asked).await.into_iter().flatten());
        outcomes.sort_by_key(|(pool, _)| !pool.is_wan);
    }
    Ok(outcomes)
}

/// `None` if there is no such pool.
async fn ask_through_server(
    call: &Call,
    pool: Pool,
    request: KeyRequest,
    relay_factor: u8,
) -> Option<(Pool, Result<KeyReport, String>)> {
    match call.ask_federation(&pool.datacenter, calls::keys_at_server(pool.is_wan, request, relay_factor)).await {
        Err(Refusal::NoPath) if pool.is_wan => None,
        outcome => Some((pool, outcome.map_err(|refusal| refusal.to_string()))),
    }
}

fn failures(pool: &Pool, outcome: &Result<KeyReport, String>) -> Vec<String> {
    let name = if pool.is_wan { "WAN".to_owned() } else { format!("{} (LAN)", pool.datacenter) };
    match outcome {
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
