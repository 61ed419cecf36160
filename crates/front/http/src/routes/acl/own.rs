//! What an agent answers about ACLs by itself: what a token may do, the built-in templates, and its own tokens.

use std::collections::BTreeMap;

use hyper::StatusCode;
use quorate_acl::Template;
use quorate_api::acl as api;
use quorate_api::acl::Time;
use quorate_base::names;
use quorate_node::{AgentToken, checked_template};
use quorate_protocol::{Permissions, Refusal, Resource, calls};
use quorate_state::{Feed, Policy};

use crate::acl;
use crate::call::{Call, DECODE_FAILED};
use crate::go;
use crate::reply::{Outcome, Refused};
use crate::routes::Action;
use crate::stream::ClientAddress;

/// A route of the ACL system before Consul 1.4.
pub(crate) const LEGACY: Action = Action::Refuse(|_| {
    const TEXT: &str = "This endpoint belongs to the legacy ACL system, which was removed in Consul 1.11.";
    Refused { status: StatusCode::GONE, text: TEXT.into() }
});

/// The most queries in one request to `authorize`, as in Consul.
const AUTHORIZATIONS_MAX: usize = 64;

/// The JSON schema of the variables of a template that takes a name.
const SCHEMA: &str = r#"{"type":"object","properties":{"name":{"type":"string","minLength":1}},"required":["name"]}"#;

pub(crate) async fn authorize(mut call: Call) -> Result<Outcome, Refused> {
    let requests: Vec<api::AuthorizationRequest> = call.take_decoded("Failed to decode request body").await?;
    if requests.len() > AUTHORIZATIONS_MAX {
        return Err(Refused::bad_request(format!(
            "Refusing to process more than {AUTHORIZATIONS_MAX} authorizations at once"
        )));
    }
    let mut answers = Vec::new();
    if !requests.is_empty() {
        let permissions = match call.remote_permissions().await? {
            Some(permissions) => permissions,
            None => call.permissions().await?,
        };
        for request in requests {
            answers.push(api::Authorization { allow: allows(&permissions, &request)?, request });
        }
    }
    Ok(Outcome::Ready(call.json(&answers)))
}

fn allows(permissions: &Permissions, request: &api::AuthorizationRequest) -> Result<bool, Refused> {
    let api::AuthorizationRequest { resource: word, segment, access } = request;
    let resource = Resource::from_word(word);
    let resource =
        resource.ok_or_else(|| Refused::bad_request(format!("Invalid ACL resource requested: {}", go::quote(word))))?;
    permissions
        .allows_word(resource, access, segment)
        .ok_or_else(|| Refused::bad_request(format!("Invalid access level for {word} resource: {access}")))
}

pub(crate) async fn replication(call: Call) -> Result<Outcome, Refused> {
    let copies = match call.ask_in(&call.parameters.first("dc"), calls::replication()).await {
        Ok(copies) => copies,
        Err(Refusal::NoPath) if call.remote_datacenter().is_none() => Vec::new(),
        Err(refusal) => return Err(refusal.into()),
    };
    // Without a fraction, as in Consul.
    let time = |ms: Option<u64>| ms.map(|ms| Time::from_ms(ms / 1_000 * 1_000)).unwrap_or_default();
    let status = copies.into_iter().find(|copy| copy.feed == Feed::Acls).map(|copy| {
        let (failed_ms, error) = copy.last_error.unzip();
        api::ReplicationStatus {
            enabled: true,
            running: true,
            source_datacenter: copy.source,
            replication_type: if copy.has_tokens { "tokens" } else { "policies" }.to_owned(),
            replicated_index: copy.index,
            replicated_role_index: copy.index,
            replicated_token_index: if copy.has_tokens { copy.index } else { 0 },
            last_success: time(copy.last_success_ms),
            last_error: time(failed_ms),
            last_error_message: error.unwrap_or_default(),
        }
    });
    Ok(Outcome::Ready(call.json(&status.unwrap_or_default())))
}

fn shown(template: Template) -> api::Template {
    api::Template {
        template_name: template.name.to_owned(),
        schema: if template.takes_name() { SCHEMA } else { "" }.to_owned(),
        template: template.text(),
        description: template.description.to_owned(),
    }
}

pub(crate) async fn templates(call: Call) -> Result<Outcome, Refused> {
    Ok(Outcome::Ready(call.json(&BTreeMap::from(Template::ALL.map(|template| (template.name, shown(template)))))))
}

fn named_template(call: &Call) -> Result<Template, Refused> {
    let name = call.named("Missing templated policy Name")?;
    Template::named(&name).ok_or_else(|| Refused::bad_request(format!("Invalid templated policy Name: {name}")))
}

pub(crate) async fn template(call: Call) -> Result<Outcome, Refused> {
    Ok(Outcome::Ready(call.json(&shown(named_template(&call)?))))
}

pub(crate) async fn preview(mut call: Call) -> Result<Outcome, Refused> {
    let template = named_template(&call)?;
    let variables: api::TemplateVariables = call.take_decoded_or_default("Failed to decode request body").await?;
    checked_template(template.name, &variables.name).map_err(Refused::bad_request)?;
    let description = format!("synthetic policy generated from templated policy: {}", template.name);
    let policy = Policy { description, rules: template.rules(&variables.name).into(), ..Policy::default() };
    Ok(Outcome::Ready(call.json(&acl::policy(&policy))))
}

/// The purpose that a word of the API stands for, including the words of older releases.
fn purpose(word: &str) -> Option<AgentToken> {
    match word {
        "acl_token" => Some(AgentToken::Default),
        "acl_agent_token" => Some(AgentToken::Agent),
        "acl_agent_master_token" | "agent_master" => Some(AgentToken::Recovery),
        "acl_replication_token" => Some(AgentToken::Replication),
        word => AgentToken::ALL.into_iter().find(|purpose| purpose.word() == word),
    }
}

pub(crate) async fn agent_token(mut call: Call) -> Result<Outcome, Refused> {
    let sent: api::AgentToken = call.take_decoded(DECODE_FAILED).await?;
    let word = call.rest_text();
    let purpose =
        purpose(&word).ok_or_else(|| Refused::not_found(format!("Token {} is unknown", go::quote(&*word))))?;
    names::check_secret(names::trim(&sent.token))
        .map_err(|problem| Refused::bad_request(format!("Invalid Token: {problem}")))?;
    match call.server.local.as_ref().and_then(|local| local.hooks.set_token.as_ref()) {
        Some(set_token) => set_token(purpose, (&*sent.token).into()).await.map_err(Refused::internal)?,
        None => call.server.node.acl().tokens().set(purpose, &sent.token),
    }
    tracing::info!(token = purpose.word(), client = %ClientAddress(call.peer), "Updated agent's ACL token");
    Ok(Outcome::empty())
}
