//! `connect ca`: the configuration of the services' CA.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::connect::{get, put};
use super::output::{Failure, go_json, no_arguments, print, print_block};
use crate::flags::{BareFlags, ConnectCaCommand, SetCaConfigFlags};

const ROUTE: &str = "/v1/connect/ca/configuration";
const FORCE: &str = "ForceWithoutCrossSigning";

/// The configuration, in the order in which it is printed.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Configuration {
    provider: Value,
    config: Value,
    state: Value,
    force_without_cross_signing: Value,
    create_index: Value,
    modify_index: Value,
}

pub(super) async fn run(command: ConnectCaCommand) -> Result<(), Failure> {
    match command {
        ConnectCaCommand::GetConfig(flags) => get_config(&flags).await,
        ConnectCaCommand::SetConfig(flags) => set_config(flags).await,
    }
}

async fn get_config(flags: &BareFlags) -> Result<(), Failure> {
    no_arguments(&flags.arguments)?;
    let client = flags.http.client().await?;
    let failed = "Error querying CA configuration";
    let configuration: Configuration = get(&client, ROUTE, &[], &flags.http.query(), failed).await?;
    print_block(go_json(&configuration, "\t").map_err(Failure::of(failed))?)
}

async fn set_config(flags: SetCaConfigFlags) -> Result<(), Failure> {
    no_arguments(&flags.rest.arguments)?;
    let file = flags.config_file.ok_or_else(|| Failure::new("The -config-file flag is required"))?;
    let text = quorate_config::input::read(file).map_err(Failure::of("Error reading config file"))?;
    let mut given: Map<String, Value> =
        quorate_json::from_str(&text).map_err(Failure::of("Error parsing config file"))?;
    // Only the flag counts: a file from get-config may still have the value of an earlier change.
    given.retain(|name, _| !name.replace('_', "").eq_ignore_ascii_case(FORCE));
    given.insert(FORCE.to_owned(), flags.force_without_cross_signing.unwrap_or(false).into());
    let client = flags.rest.http.client().await?;
    let body = Value::Object(given).to_string();
    put(&client, ROUTE, &[], body.into_bytes(), "Error setting CA configuration").await?;
    print("Configuration updated!")
}
