//! `connect envoy`: makes Envoy's bootstrap configuration, and becomes that Envoy.

mod bootstrap;
mod gateway;
mod statistics;
mod template;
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

use self::gateway::Gateway;
use super::connect::{connect, get, local};
use super::output::{Failure, print, print_raw};
use crate::flags::EnvoyFlags;

/// The kinds of services that Envoy can be.
const KINDS: [&str; 4] = ["connect-proxy", "mesh-gateway", "ingress-gateway", "terminating-gateway"];

/// With one of these, the caller is managing hot restarts.
const RESTART_OPTIONS: [&str; 4] =
    ["--restart-epoch", "--hot-restart-version", "--drain-time-s", "--parent-shutdown-time-s"];

pub(super) async fn run(flags: &EnvoyFlags) -> Result<(), Failure> {
    if flags.unserved.node_name.is_some() {
        return Err(Failure::new("-node-name is not supported: a proxy must be registered with its own agent"));
    }
    let mut gateway = Gateway::of(&flags.gateway).map_err(Failure::new)?;
    let client = local(connect(&flags.agent.http, Some(&flags.agent.tenant)).await?, &flags.agent.http).await?;
    let id = proxy_id(flags, gateway.as_mut(), &client).await?;
    if let Some(gateway) = gateway.as_ref().filter(|_| flags.gateway.register == Some(true)) {
        gateway.register(&client, &id).await?;
        // With -bootstrap, the output is only JSON.
        if flags.bootstrap != Some(true) {
            print(format!("Registered service: {}", gateway.service))?;
        }
    }
    let failed = "failed fetch proxy config from local agent";
    let mut proxy: Value = get(&client, &format!("/v1/agent/service/{id}"), &[], &Query::default(), failed).await?;
    if !KINDS.contains(&proxy.text("Kind")) {
        return Err(Failure::new(format!(
            "The service {id:?} is not a sidecar proxy, or a mesh, ingress or terminating gateway"
        )));
    }
    if flags.no_central_config == Some(true) {
        proxy["Proxy"].unset("Config");
    }
    let agent = xds::Agent::find(flags, &client).await?;
    let config = bootstrap::of(flags, gateway.as_ref(), &proxy, &agent)
        .map_err(Failure::of("Error generating bootstrap config"))?;
    if flags.bootstrap == Some(true) {
        return print_raw(format!("{config:#}"));
    }
    let Err(error) = become_envoy(flags, &config);
    Err(Failure::new(format!("Error running {}: {error}", flags.envoy_binary.display())))
}

pub(super) fn or_variable(flag: &Option<String>, name: &str) -> Option<String> {
    flag.clone().or_else(|| input::variable(name))
}

/// The value of `-proxy-id`, or else of its variable, which yields to `-sidecar-for`.
pub(super) fn given_proxy_id(proxy_id: &Option<String>, sidecar_for: &Option<String>) -> Option<String> {
    or_variable(proxy_id, "CONNECT_PROXY_ID").filter(|_| sidecar_for.is_none())
}

async fn proxy_id(flags: &EnvoyFlags, gateway: Option<&mut Gateway>, client: &Client) -> Result<String, Failure> {
    if let Some(id) = given_proxy_id(&flags.proxy_id, &flags.sidecar_for) {
        return Ok(id);
    }
    if let Some(service) = or_variable(&flags.sidecar_for, "CONNECT_SIDECAR_FOR") {
        return quorate_proxy::sidecar_of(client, &service).await.map_err(|error| Failure::new(error.to_string()));
    }
    match gateway {
        Some(gateway) if flags.gateway.register == Some(true) => Ok(gateway.service.clone()),
        Some(gateway) => gateway.find(client).await,
        None => Err(Failure::new("No proxy ID specified. One of -proxy-id, -sidecar-for, or -gateway is required")),
    }
}

/// The service that a proxy's calls come from: the one behind a sidecar, or the gateway itself.
fn source_service(proxy: &Value) -> &str {
    proxy["Proxy"].text_or("DestinationServiceName", proxy.text("Service"))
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::flags::{self, ConnectCommand};

    pub(super) fn flags(line: &str) -> EnvoyFlags {
        let words = ["connect", "envoy", "-admin-bind=127.0.0.1:19000"].into_iter().chain(line.split(' '));
        let Ok(flags::Command::Connect(ConnectCommand::Envoy(flags))) = flags::parse(words.map(Into::into)) else {
            panic!("{line}")
        };
        *flags
    }

    fn config(line: &str, proxy: &Value) -> Result<Value, String> {
        let flags = flags(line);
        let agent = xds::Agent { address: xds::socket_address("127.0.0.1:8502")?, tls: None, token: "secret".into() };
        bootstrap::of(&flags, Gateway::of(&flags.gateway)?.as_ref(), proxy, &agent)
    }

    #[test]
    fn an_ingress_has_its_own_name_and_serves_its_readiness() {
        let proxy = json!({"ID": "door-1", "Service": "door", "Kind": "ingress-gateway"});
        let config = config("-gateway=ingress -service=front -address=:9000", &proxy).unwrap();
        assert_eq!([config["node"].text("id"), config["node"].text("cluster")], ["door-1", "front"]);
        let tags = &config["stats_config"]["stats_tags"];
        assert_eq!(tags[0], json!({"tag_name": "local_cluster", "fixed_value": "front"}));
        assert_eq!(tags[1], json!({"tag_name": "consul.source.service", "fixed_value": "door"}));
        let listener = &config["static_resources"]["listeners"][0];
        assert_eq!(listener["name"], "envoy_ready_listener");
        assert_eq!(listener["address"]["socket_address"], json!({"address": "127.0.0.1", "port_value": 9000}));
    }

    #[test]
    fn a_template_replaces_the_configuration() {
        let template = r#"{
            "node": "{{ .ProxyID }} {{ .ProxyCluster }} {{ .Token }}", "admin": {{ .AdminBindPort }},
            "{{ .LocalAgentClusterName }}": "{{ if .AgentSocket }}pipe{{ else }}{{ .AgentAddress }}:{{ .AgentPort }}{{ end }}",
            "clusters": [{{ .StaticClustersJSON }}] {{- if .StatsSinksJSON }}, "sinks": {{ .StatsSinksJSON }}{{ end }}
        }"#;
        let settings =
            json!({"envoy_bootstrap_json_tpl": template, "envoy_extra_static_clusters_json": r#"{"a":1},{"b":2}"#});
        let proxy = json!({"ID": "p", "Proxy": {"DestinationServiceName": "web", "Config": settings}});
        let expected = json!({"node": "p web secret", "admin": 19000, "local_agent": "127.0.0.1:8502", "clusters": [{"a": 1}, {"b": 2}]});
        assert_eq!(config("-bootstrap", &proxy).unwrap(), expected);
    }

    #[test]
    fn a_sidecar_ignores_the_address_that_nomad_passes() {
        let proxy = json!({"ID": "p", "Service": "p", "Proxy": {"DestinationServiceName": "web"}});
        let config = config("-address=nonsense", &proxy).unwrap();
        assert_eq!(config["node"]["cluster"], "web");
        assert_eq!(config["static_resources"]["listeners"], json!([]));
    }
}
