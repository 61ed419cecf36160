//! `explain`: why an instance is not in DNS, why a service can't reach another, and why a token may or may not do something.

use quorate_base::printable;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::connect::get;
use super::output::{Failure, print, print_block, print_raw, require, table};
use crate::exit;
use crate::flags::{ExplainAclFlags, ExplainCommand, ExplainConnectionFlags, ExplainFlags};

const FAILED: &str = "Error getting the explanation";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Dns {
    name: String,
    notes: Vec<String>,
    included: usize,
    excluded: Vec<Excluded>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Excluded {
    node: String,
    #[serde(rename = "ServiceID")]
    service_id: String,
    reasons: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Decision {
    allowed: bool,
    reason: String,
    rules: Vec<Rule>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Rule {
    rule: String,
    policy: String,
    role: String,
    decides: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Connection {
    problems: usize,
    steps: Vec<Step>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Step {
    problem: bool,
    text: String,
}

pub(super) async fn run(command: ExplainCommand) -> Result<(), Failure> {
    match command {
        ExplainCommand::Acl(flags) => acl(&flags).await,
        ExplainCommand::Connection(flags) => connection(&flags).await,
        ExplainCommand::Dns(flags) => dns(&flags).await,
    }
}

async fn connection(
    ExplainConnectionFlags { path, method, header, rest }: &ExplainConnectionFlags,
) -> Result<(), Failure> {
    let [source, destination] = &rest.arguments[..] else {
        return Err(Failure::new("Expected SOURCE DESTINATION, after the flags"));
    };
    let mut parameters = vec![("source", source.as_str()), ("destination", destination)];
    parameters.extend(path.as_deref().map(|path| ("path", path)));
    parameters.extend(method.as_deref().map(|method| ("method", method)));
    parameters.extend(header.iter().map(|line| ("header", line.as_str())));
    let answer = explain(rest, "/v1/explain/connection", &parameters, print_connection).await?;
    if answer.problems == 0 { Ok(()) } else { Err(Failure::silent(exit::CONNECTION_HINDERED)) }
}

fn print_connection(Connection { steps, .. }: &Connection) -> Result<(), Failure> {
    steps.iter().try_for_each(|step| print(format!("{:9}{}", if step.problem { "PROBLEM" } else { "" }, step.text)))
}

async fn dns(flags: &ExplainFlags) -> Result<(), Failure> {
    let [service] = &flags.arguments[..] else { return Err(Failure::new("Expected one SERVICE, after the flags")) };
    require(service, "The name of the service is empty")?;
    let answer = explain(flags, &format!("/v1/explain/dns/{service}"), &[], print_dns).await?;
    match (answer.included, answer.excluded.len()) {
        (0, _) => Err(Failure::silent(exit::NONE_IN_DNS)),
        (_, 0) => Ok(()),
        _ => Err(Failure::silent(exit::SOME_NOT_IN_DNS)),
    }
}

fn print_dns(Dns { name, notes, included, excluded }: &Dns) -> Result<(), Failure> {
    print(format!("{name}: {included} included, {} left out", excluded.len()))?;
    notes.iter().try_for_each(print)?;
    for Excluded { node, service_id, reasons } in excluded {
        print("")?;
        print(format!("{service_id} on {node} is left out:"))?;
        reasons.iter().try_for_each(|reason| print(format!("  {reason}")))?;
    }
    Ok(())
}

async fn acl(ExplainAclFlags { accessor_id, rest }: &ExplainAclFlags) -> Result<(), Failure> {
    if !matches!(rest.arguments.len(), 2 | 3) {
        return Err(Failure::new("Expected ACCESS RESOURCE [NAME] after the flags, such as: write key config/limit"));
    }
    let mut parameters: Vec<_> =
        ["access", "resource", "name"].into_iter().zip(rest.arguments.iter().map(String::as_str)).collect();
    parameters.extend(accessor_id.as_deref().map(|id| ("accessor", id)));
    let decision = explain(rest, "/v1/acl/explain", &parameters, print_decision).await?;
    if decision.allowed { Ok(()) } else { Err(Failure::silent(exit::ACCESS_DENIED)) }
}

fn print_decision(Decision { allowed, reason, rules }: &Decision) -> Result<(), Failure> {
    print(format!("{}. {reason}", if *allowed { "Allowed" } else { "Denied" }))?;
    if rules.is_empty() {
        return Ok(());
    }
    let rows = rules.iter().map(|Rule { rule, policy, role, decides }| {
        [if *decides { "yes" } else { "no" }, policy, if role.is_empty() { "-" } else { role }, rule]
    });
    let rows = rows.map(|row: [&str; 4]| row.map(String::from).to_vec());
    print_block(format!("\n{}", table(&["Decides", "Policy", "Role", "Rule"], rows)))
}

/// Asks the agent, and prints its answer in the wanted format. JSON keeps the fields that this version doesn't know.
async fn explain<T: DeserializeOwned>(
    flags: &ExplainFlags,
    path: &str,
    parameters: &[(&str, &str)],
    print_pretty: fn(&T) -> Result<(), Failure>,
) -> Result<T, Failure> {
    if !matches!(&*flags.format, "pretty" | "json") {
        return Err(Failure::new(format!("Unknown format {:?}: use pretty or json", flags.format)));
    }
    let json: Value = get(&flags.http.client().await?, path, parameters, &flags.http.query(), FAILED).await?;
    let answer = T::deserialize(&json).map_err(Failure::of(FAILED))?;
    if flags.format == "json" { print_raw(printable_json(&json)) } else { print_pretty(&answer) }?;
    Ok(answer)
}

/// JSON itself escapes only the control characters below the space, but terminals obey others too.
fn printable_json(json: &Value) -> String {
    let mut text = String::new();
    for character in format!("{json:#}").chars() {
        if character != '\n' && printable::needs_escape(character) {
            text.extend(character.encode_utf16(&mut [0; 2]).iter().map(|unit| format!("\\u{unit:04x}")));
        } else {
            text.push(character);
        }
    }
    text
}
