//! The keys that encrypt gossip: `/v1/operator/keyring`.
//!
//! A change reaches all members or names those that it did not reach. Errors have the form of Consul's, which scripts
//! search for members.

use quorate_api as api;
use quorate_protocol::{KeyReport, KeyRequest, PoolReply, PoolRequest};

use super::agent_services::done;
use super::pool::{ask_pool, unexpected};
use super::{Action, HandlerFuture};
use crate::call::{Call, DECODE_FAILED};
use crate::go;
use crate::reply::{Outcome, Refused};
use crate::stream::ClientAddress;

pub(super) const LIST: Action = Action::Do(|call| Box::pin(list(call)) as HandlerFuture);
pub(super) const INSTALL: Action = Action::Do(|call| Box::pin(change(call, KeyRequest::Install)) as HandlerFuture);
pub(super) const USE: Action = Action::Do(|call| Box::pin(change(call, KeyRequest::Use)) as HandlerFuture);
pub(super) const REMOVE: Action = Action::Do(|call| Box::pin(change(call, KeyRequest::Remove)) as HandlerFuture);

/// The most other members that may take each answer to this one; Consul's limit.
const RELAY_FACTOR_MAX: i64 = 5;

async fn list(call: Call) -> Result<Outcome, Refused> {
    let relay_factor = relay_factor(&call)?;
    check_local_only(&call, true)?;
    let report = ask(&call, KeyRequest::List, relay_factor).await?;
    let counts = |(key, members): (String, usize)| (key.into(), members);
    let keyring = api::Keyring {
        wan: false,
        datacenter: call.server.node.datacenter().into(),
        segment: "".into(),
        messages: report.remarks.into_iter().map(|(name, text)| (name.to_string().into(), text.into())).collect(),
        keys: report.keys.into_iter().map(counts).collect(),
        primary_keys: report.primary_keys.into_iter().map(counts).collect(),
        num_nodes: report.members,
    };
    Ok(Outcome::Ready(call.json(&[keyring])))
}

async fn change(mut call: Call, request: fn(String) -> KeyRequest) -> Result<Outcome, Refused> {
    let api::KeyringRequest { key } = call.take_decoded(DECODE_FAILED).await?;
    let relay_factor = relay_factor(&call)?;
    check_local_only(&call, false)?;
    let method = &call.head.method;
    tracing::info!(%method, client = %ClientAddress(call.peer), "change of the gossip keys requested over HTTP");
    ask(&call, request(key), relay_factor).await?;
    Ok(done())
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

/// Checks an option that makes no difference here, because there are no pools of other datacenters.
fn check_local_only(call: &Call, is_list: bool) -> Result<(), Refused> {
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
        Some(_) => Ok(()),
    }
}

/// Asks all members. Any failure is an error.
async fn ask(call: &Call, request: KeyRequest, relay_factor: u8) -> Result<KeyReport, Refused> {
    let datacenter = call.server.node.datacenter();
    let report = match ask_pool(call, PoolRequest::Keys { request, relay_factor }).await {
        Ok(PoolReply::Keys(report)) => report,
        Ok(other) => return Err(unexpected(&other)),
        Err(refused) if refused.status == hyper::StatusCode::FORBIDDEN => return Err(refused),
        Err(refused) => return Err(errors(&[format!("{datacenter} (LAN) error: {}", refused.text)])),
    };
    if report.failures.is_empty() {
        return Ok(report);
    }
    let summary =
        format!("{datacenter} (LAN) error: {}/{} nodes reported failure", report.failures.len(), report.members);
    let failures = report.failures.iter().map(|(member, text)| format!("{member}: {text}"));
    Err(errors(&[summary].into_iter().chain(failures).collect::<Vec<_>>()))
}

/// Several errors, in the form of the Go library that Consul uses.
fn errors(errors: &[String]) -> Refused {
    let head =
        if errors.len() == 1 { "1 error occurred:".to_owned() } else { format!("{} errors occurred:", errors.len()) };
    let lines: String = errors.iter().map(|error| format!("\t* {error}\n")).collect();
    Refused::internal(format!("{head}\n{lines}\n"))
}
