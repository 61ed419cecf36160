//! `connect envoy`: makes Envoy's bootstrap configuration, and becomes that Envoy.

mod bootstrap;
mod statistics;
mod xds;

use std::ffi::OsString;
use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use quorate_api::client::{Client, Query};
use quorate_config::input;
use quorate_mesh::Tree as _;
use rustix::fs::{MemfdFlags, memfd_create};
use serde_json::Value;

use super::connect::get;
use super::output::{Failure, print_raw};
use crate::flags::EnvoyFlags;

/// With one of these, the caller is managing hot restarts.
const RESTART_OPTIONS: [&str; 4] =
    ["--restart-epoch", "--hot-restart-version", "--drain-time-s", "--parent-shutdown-time-s"];

pub(super) async fn run(flags: &EnvoyFlags) -> Result<(), Failure> {
    let unserved = &flags.unserved;
    if given(&unserved.gateway).is_some() || [unserved.mesh_gateway, unserved.register].contains(&Some(true)) {
        return Err(Failure::new("Gateways are not supported: Quorate configures Envoy only as a sidecar"));
    }
    if given(&unserved.node_name).is_some() {
        return Err(Failure::new("-node-name is not supported: a proxy must be registered with its own agent"));
    }
    let client = flags.agent.client().await?;
    let id = proxy_id(flags, &client).await?;
    let failed = "failed fetch proxy config from local agent";
    let mut proxy: Value = get(&client, &format!("/v1/agent/service/{id}"), &[], &Query::default(), failed).await?;
    if proxy.text("Kind") != "connect-proxy" {
        return Err(Failure::new(format!("The service {id:?} is not a sidecar proxy")));
    }
    if flags.no_central_config == Some(true) {
        proxy["Proxy"].unset("Config");
    }
    let agent = xds::Agent::find(flags, &client).await?;
    let config = bootstrap::of(flags, &proxy, &agent).map_err(Failure::of("Error generating bootstrap config"))?;
    if flags.bootstrap == Some(true) {
        return print_raw(format!("{config:#}"));
    }
    let Err(error) = become_envoy(flags, &config);
    Err(Failure::new(format!("Error running {}: {error}", flags.envoy_binary.display())))
}

/// In Go, an empty flag is the same as none.
fn given(flag: &Option<String>) -> Option<&str> {
    flag.as_deref().filter(|text| !text.is_empty())
}

fn or_variable(flag: &Option<String>, name: &str) -> Option<String> {
    given(flag).map(str::to_owned).or_else(|| input::variable(name))
}

async fn proxy_id(flags: &EnvoyFlags, client: &Client) -> Result<String, Failure> {
    if let Some(id) = or_variable(&flags.proxy_id, "CONNECT_PROXY_ID") {
        return Ok(id);
    }
    let service = or_variable(&flags.sidecar_for, "CONNECT_SIDECAR_FOR");
    let service =
        service.ok_or_else(|| Failure::new("No proxy ID specified. One of -proxy-id or -sidecar-for is required"))?;
    quorate_proxy::sidecar_of(client, &service).await.map_err(|error| Failure::new(error.to_string()))
}

/// The configuration has the token, so it is in no file and on no command line.
fn become_envoy(flags: &EnvoyFlags, config: &Value) -> std::io::Result<std::convert::Infallible> {
    let mut file = File::from(memfd_create("bootstrap.json", MemfdFlags::empty())?);
    file.write_all(config.to_string().as_bytes())?;
    let is_about_restarts = |argument: &OsString| {
        let name = argument.to_str().and_then(|it| it.split('=').next()).unwrap_or_default();
        name == "--disable-hot-restart" || RESTART_OPTIONS.contains(&name)
    };
    let mut envoy = Command::new(&flags.envoy_binary);
    envoy.arg("--config-path").arg(format!("/dev/fd/{}", file.as_raw_fd()));
    // Otherwise a second Envoy on the host would not start.
    envoy.args((!flags.arguments.iter().any(is_about_restarts)).then_some("--disable-hot-restart"));
    Err(envoy.args(&flags.arguments).exec())
}

/// The objects in a setting, which has them separated by commas.
fn fragments(settings: &Value, key: &str) -> Result<Vec<Value>, String> {
    let list = format!("[{}]", settings.text(key).trim().trim_end_matches(','));
    quorate_json::from_str(&list).map_err(|error| format!("{key}: {error}"))
}
