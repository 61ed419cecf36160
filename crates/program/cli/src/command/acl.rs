//! `acl`: tokens, policies, roles, auth methods and binding rules, each in a module of its own.
//!
//! Flags, output and messages are those of Consul 1.13.9, plus the flags of newer releases. Where Consul's command
//! would change more than it was asked to, ours does not; docs/compatibility/command-line.md lists the cases.

mod auth_method;
mod binding_rule;
mod grants;
mod legacy;
mod policy;
mod role;
pub(super) mod routes;
mod show;
mod template;
mod token;
mod token_text;

use quorate_api::acl::{AgentToken, BootstrapRequest, Token};
use serde::de::{DeserializeOwned, IgnoredAny};

use self::routes::Routes;
use self::show::{Printer, Show};
use super::output::{Failure, load_text, note, print};
use crate::flags::{AclCommand, AgentTokenFlags, BootstrapFlags, ListFlags};

/// The types of an agent's tokens, each with its name in the route.
const AGENT_TOKENS: &[(&str, &str)] = &[
    ("default", "default"),
    ("agent", "agent"),
    ("recovery", "agent_recovery"),
    ("replication", "replication"),
    ("dns", "dns"),
    ("config_file_service_registration", "config_file_service_registration"),
];

/// Runs a subcommand of `acl`.
pub(super) async fn run(command: AclCommand) -> Result<(), Failure> {
    match command {
        AclCommand::Bootstrap(flags) => bootstrap(flags).await,
        AclCommand::Undo(flags) => super::history::undo_acl(flags).await,
        AclCommand::Token(command) => token::run(command).await,
        AclCommand::Policy(command) => policy::run(command).await,
        AclCommand::Role(command) => role::run(command).await,
        AclCommand::AuthMethod(command) => auth_method::run(command).await,
        AclCommand::BindingRule(command) => binding_rule::run(command).await,
        AclCommand::TemplatedPolicy(command) => template::run(command).await,
        AclCommand::SetAgentToken(flags) => set_agent_token(flags).await,
        AclCommand::TranslateRules(flags) => legacy::translate_rules(flags).await,
    }
}

/// Prints all entries of one kind. `noun` is what the error message calls them.
async fn list<T: Show + DeserializeOwned>(flags: ListFlags, route: &str, noun: &str) -> Result<(), Failure> {
    let printer = Printer::new(&flags.show)?;
    let routes = Routes::of(&flags.agent).await?;
    let entries = routes.get::<Vec<T>>(route, &[]).await;
    printer.list(&entries.map_err(Failure::of(&format!("Failed to retrieve the {noun} list")))?)
}

async fn bootstrap(flags: BootstrapFlags) -> Result<(), Failure> {
    let printer = Printer::new(&flags.show)?;
    let request = BootstrapRequest { bootstrap_secret: bootstrap_secret(&flags.arguments)? };
    let routes = Routes::at(&flags.http).await?;
    let token = routes.put("acl/bootstrap", &request).await;
    let token: Token = token.map_err(Failure::of("Failed ACL bootstrapping"))?;
    if !request.bootstrap_secret.is_empty() && token.secret_id != request.bootstrap_secret {
        note("This server does not take a given secret and has chosen another. Keep the one that is printed here.");
    }
    printer.one(&token)
}

/// The secret in the file that the arguments name; empty if they name none.
fn bootstrap_secret(arguments: &[String]) -> Result<String, Failure> {
    let source = match arguments {
        [] => return Ok(String::new()),
        [input] if input == "-" => input.clone(),
        [path] => format!("@{path}"),
        _ => return Err(Failure::new(format!("Too many arguments (expected 0 or 1, got {})", arguments.len()))),
    };
    let text = load_text(&source).map_err(Failure::of("Error reading the secret"))?;
    match text.trim() {
        "" => Err(Failure::new("Error reading the secret: it is empty")),
        secret => Ok(secret.to_owned()),
    }
}

async fn set_agent_token(flags: AgentTokenFlags) -> Result<(), Failure> {
    let route_of = |kind: &str| AGENT_TOKENS.iter().find(|(known, _)| *known == kind).map(|(_, route)| route);
    let given = match &flags.arguments[..] {
        [] => Err("Missing TYPE and TOKEN arguments".to_owned()),
        [kind] if route_of(kind).is_some() => Err("Missing TOKEN argument".to_owned()),
        [_] => Err("MISSING TYPE argument".to_owned()),
        [kind, secret] => load_text(secret).map(|secret| (kind, secret)),
        more => Err(format!("Too many arguments: expected 2 got {}", more.len())),
    };
    let (kind, secret) = given.map_err(|problem| Failure::new(format!("Error! {problem}")))?;
    let route = route_of(kind).ok_or_else(|| Failure::new("Unknown token type"))?;
    if secret.trim().is_empty() && !flags.arguments[1].is_empty() {
        return Err(Failure::new(
            "Error! The input has no token. To remove the agent's token, pass \"\" as the argument",
        ));
    }
    // A file usually ends with a line break, which is no part of the secret.
    let body = AgentToken { token: secret.trim().to_owned() };
    let set = Routes::local(&flags.http).await?.put::<IgnoredAny>(&format!("agent/token/{route}"), &body).await;
    set.map_err(Failure::of(&format!("Failed to set ACL token {kind:?}")))?;
    print(format!("ACL token {kind:?} set successfully"))
}
