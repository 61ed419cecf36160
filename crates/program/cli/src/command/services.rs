//! `services register` and `services deregister`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use quorate_api::client::Client;
use quorate_api::go_json;
use serde_json::{Map, Value, json};

use super::connect::put;
use super::hidden;
use super::output::{Failure, note, print};
use crate::flags::{ServicesDeregisterFlags, ServicesRegisterFlags};
use quorate_config::definition::{Definition, DefinitionKind};
use quorate_config::definitions_of;

/// Registers services with the agent.
pub(super) async fn register(flags: ServicesRegisterFlags) -> Result<(), Failure> {
    let mut services = match (flags.arguments.is_empty(), flags.name.is_empty()) {
        (true, true) => {
            return Err(Failure::new("Service registration requires at least one argument or flags."));
        }
        (true, false) => vec![typed(&flags)?],
        (false, false) => return Err(Failure::new("Service registration requires arguments or -name, not both.")),
        (false, true) => of_files(&flags.arguments, refuse_other)?,
    };
    let client = flags.agent.local_client().await?;
    // The agent judges a single service by itself.
    if services.len() > 1 {
        check_all(&client, &services).await?;
        // Only the agent knows whether it runs scripts. If it doesn't, it refuses the first service.
        services.sort_by_key(|service| !service.values().any(has_script));
    }
    let mut registered = Vec::new();
    for mut service in services {
        let client = client_for(&client, &service);
        service.remove("Token");
        let name = text(&service, "Name");
        let failed = match &registered[..] {
            [] => format!("Error registering service {name:?}"),
            earlier => format!("Error registering service {name:?}, after {} had been registered", earlier.join(", ")),
        };
        let body = serde_json::to_vec(&service).map_err(Failure::of(&failed))?;
        put(&client, "/v1/agent/service/register", &[], body, &failed).await?;
        print(format!("Registered service: {name}"))?;
        registered.push(id_of(&service).to_owned());
    }
    Ok(())
}

/// The agent stores the request's token with the service, and would drop one in the body.
fn client_for(client: &Client, service: &Map<String, Value>) -> Client {
    match text(service, "Token") {
        "" => client.clone(),
        token => client.with_token(token),
    }
}

/// Refuses what the agent would refuse, so that the services before it aren't registered alone.
async fn check_all(client: &Client, services: &[Map<String, Value>]) -> Result<(), Failure> {
    let mut by_id = BTreeMap::new();
    for service in services {
        let name = text(service, "Name");
        let failed = format!("Error! Nothing was registered, because of the service {name:?}");
        let body = serde_json::to_vec(service).map_err(Failure::of(&failed))?;
        let body: quorate_api::ServiceDefinition = go_json::from_request(&body).map_err(Failure::of(&failed))?;
        quorate_mesh::parts::check_registration(&body).map_err(Failure::of(&failed))?;
        quorate_agent::ServiceDefinition::try_from(body).map_err(Failure::of(&failed))?;
        if by_id.insert(id_of(service), service).is_some_and(|earlier| earlier != service) {
            return Err(Failure::of(&failed)(format_args!("two services have the ID {:?}", id_of(service))));
        }
        // If the agent can't say, the registration will.
        if let Ok(false) = hidden::allows(&client_for(client, service), "service", "write", name).await {
            return Err(Failure::of(&failed)("Permission denied"));
        }
    }
    Ok(())
}

fn has_script(part: &Value) -> bool {
    match part {
        Value::Object(fields) => part["Args"].is_array() || fields.values().any(has_script),
        Value::Array(items) => items.iter().any(has_script),
        _ => false,
    }
}

fn text<'a>(service: &'a Map<String, Value>, field: &str) -> &'a str {
    service.get(field).and_then(Value::as_str).unwrap_or_default()
}

fn id_of(service: &Map<String, Value>) -> &str {
    Some(text(service, "ID")).filter(|id| !id.is_empty()).unwrap_or_else(|| text(service, "Name"))
}

/// Removes services from the agent.
pub(super) async fn deregister(flags: ServicesDeregisterFlags) -> Result<(), Failure> {
    // Pairs of ID and name. With -id there is no name.
    let services: Vec<(String, String)> = match (flags.arguments.is_empty(), flags.id.is_empty()) {
        (true, true) => return Err(Failure::new("Service deregistration requires at least one argument or -id.")),
        (true, false) => vec![(flags.id.clone(), String::new())],
        (false, false) => {
            return Err(Failure::new("Service deregistration requires either -id or arguments, not both."));
        }
        _ => of_files(&flags.arguments, |_| Ok(()))?
            .iter()
            .map(|service| (id_of(service).to_owned(), text(service, "Name").to_owned()))
            .collect(),
    };
    let client = flags.agent.local_client().await?;
    for (id, name) in services {
        let path = format!("/v1/agent/service/deregister/{id}");
        put(&client, &path, &[("must-exist", "")], Vec::new(), &format!("Error deregistering service {name:?}"))
            .await?;
        print(format!("Deregistered service: {id}"))?;
    }
    Ok(())
}

/// The service that the flags define.
fn typed(flags: &ServicesRegisterFlags) -> Result<Map<String, Value>, Failure> {
    let mut tagged = Map::new();
    for (purpose, address) in &flags.tagged_address {
        let wrong = |problem| Failure::new(format!("Invalid Tagged Address: address {address}: {problem}"));
        let (host, port) = address.rsplit_once(':').ok_or_else(|| wrong("missing port in address"))?;
        let port: u16 = port.parse().map_err(|_| wrong("invalid port"))?;
        tagged.insert(purpose.clone(), json!({"Address": host.trim_matches(['[', ']']), "Port": port}));
    }
    let meta: BTreeMap<String, String> = flags.meta.iter().cloned().collect();
    let service = json!({
        "Kind": flags.kind, "ID": flags.id, "Name": flags.name, "Address": flags.address, "Port": flags.port,
        "SocketPath": flags.socket, "Tags": flags.tag, "Meta": meta, "TaggedAddresses": tagged,
    });
    let Value::Object(mut service) = service else { return Ok(Map::new()) };
    service.retain(|_, value| !quorate_json::is_zero(value));
    Ok(service)
}

/// The services that files define, in the API's format. `other` decides about their checks and watches.
fn of_files(
    paths: &[PathBuf],
    other: fn(&Definition) -> Result<(), Failure>,
) -> Result<Vec<Map<String, Value>>, Failure> {
    let mut services = Vec::new();
    for path in paths {
        let mut skipped = Vec::new();
        let definitions =
            definitions_of(path, &mut skipped).map_err(Failure::of("Error")).map_err(Failure::multiline)?;
        skipped.iter().for_each(note);
        let (own, others): (Vec<_>, Vec<_>) =
            definitions.iter().partition(|definition| definition.kind == DefinitionKind::Service);
        others.into_iter().try_for_each(other)?;
        if own.is_empty() {
            return Err(Failure::new(format!("Error: {} defines no service", path.display())));
        }
        services.extend(own.into_iter().map(as_body));
    }
    Ok(services)
}

/// A service whose check was left out would count as healthy.
fn refuse_other(definition: &Definition) -> Result<(), Failure> {
    let file = definition.file.display();
    let line = definition.line;
    let kind = definition.kind.name();
    Err(Failure::new(format!("Error: {file}:{line}: this {kind} is not part of a service, so it can't be registered")))
}

/// The API numbers `Check` before `Checks`, and a file the other way round. So this starts from the agent's own reading
/// of the file.
fn as_body(service: &Definition) -> Map<String, Value> {
    service.json().as_object().map(|values| object(values, Section::Block)).unwrap_or_default()
}

/// Where a key is: this decides whether its name is part of the format or chosen by the user.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Section {
    Block,
    Check,
    /// Names chosen by the user, each with a block.
    Names,
    /// Everything below is the user's.
    Own,
}

fn object(values: &Map<String, Value>, section: Section) -> Map<String, Value> {
    let member = |(key, given): (&String, &Value)| {
        let inner = match (section, key.as_str()) {
            (Section::Own, _) => Section::Own,
            (Section::Names, _) => Section::Block,
            (_, "meta" | "header" | "config") => Section::Own,
            (_, "tagged_addresses") => Section::Names,
            (_, "check" | "checks") => Section::Check,
            _ => Section::Block,
        };
        let key = match section {
            Section::Block | Section::Check => api_key(key, section),
            Section::Names | Section::Own => key.clone(),
        };
        (key, value(given, inner))
    };
    values.iter().filter(|(_, given)| !given.is_null()).map(member).collect()
}

fn value(given: &Value, section: Section) -> Value {
    match given {
        Value::Object(values) => Value::Object(object(values, section)),
        Value::Array(list) => list.iter().map(|one| value(one, section)).collect(),
        other => other.clone(),
    }
}

/// The API's name for a key.
fn api_key(key: &str, section: Section) -> String {
    match (section, key) {
        (Section::Check, "id") => return "CheckID".to_owned(),
        (_, "h2ping_use_tls") => return "H2PingUseTLS".to_owned(),
        _ => {}
    }
    let word = |word: &str| match word {
        "id" | "http" | "tcp" | "udp" | "ttl" | "tls" | "grpc" | "h2ping" => word.to_ascii_uppercase(),
        _ => {
            let mut letters = word.chars();
            let first = letters.next().map(|first| first.to_ascii_uppercase());
            first.into_iter().chain(letters).collect()
        }
    };
    key.split('_').map(word).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_converted_to_the_apis_format() {
        let path = std::env::temp_dir().join(format!("quorate-services-{}.hcl", std::process::id()));
        let text = r#"service { id = "w1" name = "web" port = 80 meta { a_b = "c" } enable_tag_override = true
            tagged_addresses { lan_ipv4 { address = "10.0.0.1" port = 1 } }
            check { id = "c" args = ["x"] tls_skip_verify = true h2ping_use_tls = false header { x_y = ["z"] } } }"#;
        std::fs::write(&path, text).unwrap();
        let services = of_files(std::slice::from_ref(&path), refuse_other);
        std::fs::remove_file(&path).unwrap();
        let expected = json!({
            "ID": "w1", "Name": "web", "Port": 80, "Meta": {"a_b": "c"}, "EnableTagOverride": true,
            "TaggedAddresses": {"lan_ipv4": {"Address": "10.0.0.1", "Port": 1}},
            "Check": {
                "CheckID": "c", "Args": ["x"], "TLSSkipVerify": true, "H2PingUseTLS": false, "Header": {"x_y": ["z"]}
            },
        });
        assert_eq!(Value::Object(services.unwrap().remove(0)), expected);
    }
}
