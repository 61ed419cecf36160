//! The agent's checks: `/v1/agent/checks` and `/v1/agent/check/...`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use quorate_agent::machine::{CheckEntry, Services};
use quorate_api as api;
use quorate_filter::HEALTH_CHECKS;
use quorate_state::CheckStatus;

use super::Action;
use super::agent_services::{agent, deregistered};
use super::filtering::{Filtering, is_long, own_answer};
use crate::call::{Call, DECODE_FAILED};
use crate::encode;
use crate::reply::{Outcome, Refused};

pub(super) const PASS: Action = Action::Do(|call| Box::pin(set_status(call, CheckStatus::Passing)));
pub(super) const WARN: Action = Action::Do(|call| Box::pin(set_status(call, CheckStatus::Warning)));
pub(super) const FAIL: Action = Action::Do(|call| Box::pin(set_status(call, CheckStatus::Critical)));

/// A check as the agent lists it.
fn view<'a>(services: &'a Services, entry: &'a CheckEntry, node: &'a str) -> api::AgentCheck<'a> {
    let definition = &entry.definition;
    let service = services.get(&*definition.service_id).map(|entry| &entry.service);
    api::AgentCheck {
        node: node.into(),
        check_id: (&*definition.id).into(),
        name: (&*definition.name).into(),
        status: entry.status.as_str().into(),
        notes: (&*definition.notes).into(),
        output: (&*entry.output).into(),
        service_id: (&*definition.service_id).into(),
        service_name: service.map_or("", |service| &service.name).into(),
        service_tags: service.map_or(Cow::Borrowed(&[]), |service| (&*service.tags).into()),
        kind: definition.check.kind().into(),
        interval: (&*definition.interval_text).into(),
        timeout: (&*definition.timeout_text).into(),
        exposed_port: entry.exposed_port.map_or(0, i64::from),
        ..api::AgentCheck::default()
    }
}

pub(super) async fn list(call: Call) -> Result<Outcome, Refused> {
    let mut filtering = Filtering::of(&call, &HEALTH_CHECKS, |error| {
        // Consul leaves the introduction out if the filter parses but does not fit the fields.
        if error.is_schema_mismatch() { Refused::internal(error.reason().to_owned()) } else { error.into() }
    })
    .await?;
    let agent = agent(&call).await?;
    let (entries, is_filtered) =
        call.server.node.workers().run_if_long(agent.is_long_to_filter(), move || agent.checks()).await?;
    let is_long = filtering.may_be_slow || is_long(entries.checks.values().map(text_bytes));
    own_answer(&call, is_long, is_filtered, move |server, pretty| {
        let mut passing = BTreeMap::new();
        for (id, entry) in &entries.checks {
            let check = view(&entries.services, entry, &server.settings.node_name);
            if filtering.passes(&check)? {
                passing.insert(&**id, check);
            }
        }
        Ok(encode::json(&passing, pretty))
    })
    .await
}

/// Roughly how many bytes of text a check is shown with.
pub(super) fn text_bytes(entry: &CheckEntry) -> usize {
    entry.output.len() + entry.definition.notes.len()
}

pub(super) async fn register(mut call: Call) -> Result<Outcome, Refused> {
    let body: api::AgentCheckDefinition = call.take_decoded(DECODE_FAILED).await?;
    agent(&call).await?.register_check(body).await?;
    Ok(Outcome::empty())
}

pub(super) async fn deregister(call: Call) -> Result<Outcome, Refused> {
    deregistered(&call, agent(&call).await?.deregister_check(&call.rest_text()).await)
}

/// What a report may have in its body. Some clients send the note that way.
#[derive(Default, serde::Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "CheckNote"))]
pub(super) struct CheckNote {
    /// The check's output, like `?note`.
    note: String,
}

async fn set_status(mut call: Call, status: CheckStatus) -> Result<Outcome, Refused> {
    let CheckNote { note } = call.take_decoded_or_default(DECODE_FAILED).await?;
    let note = match call.parameters.first("note") {
        in_query if in_query.is_empty() => note,
        in_query if note.is_empty() || note == in_query => in_query.into_owned(),
        _ => return Err(Refused::bad_request("The query and the body have different notes")),
    };
    agent(&call).await?.update_ttl(&call.rest_text(), status, note).await?;
    Ok(Outcome::empty())
}

pub(super) async fn update(mut call: Call) -> Result<Outcome, Refused> {
    let body: api::CheckUpdate = call.take_decoded(DECODE_FAILED).await?;
    let Some(status) = CheckStatus::from_word(&body.status) else {
        return Err(Refused::bad_request(format!("Invalid check status: '{}'", body.status)));
    };
    agent(&call).await?.update_ttl(&call.rest_text(), status, body.output).await?;
    Ok(Outcome::empty())
}
