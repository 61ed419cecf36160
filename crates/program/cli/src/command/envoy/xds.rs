//! How Envoy reaches its agent.

use std::net::{SocketAddr, ToSocketAddrs as _};
use std::path::{Path, PathBuf};

use quorate_api::client::{Client, Query, TlsSettings};
use quorate_config::input;
use quorate_mesh::Tree as _;
use serde_json::{Value, json};

use super::or_variable;
use crate::command::connect::get;
use crate::command::output::{Failure, note};
use crate::flags::EnvoyFlags;

/// What Consul falls back to.
const DEFAULT_PORT: i64 = 8502;

/// The agent, in the terms of Envoy's configuration.
pub(super) struct Agent {
    pub(super) address: Value,
    /// The fields of an `UpstreamTlsContext`.
    pub(super) tls: Option<Value>,
    pub(super) token: String,
}

impl Agent {
    pub(super) async fn find(flags: &EnvoyFlags, client: &Client) -> Result<Self, Failure> {
        let (token, mut tls) = flags.agent.http.credentials().map_err(Failure::new)?;
        let file = or_variable(&flags.grpc_ca_file, "CONSUL_GRPC_CACERT").map(PathBuf::from);
        let directory = or_variable(&flags.grpc_ca_path, "CONSUL_GRPC_CAPATH").map(PathBuf::from);
        let has_own_ca = file.is_some() || directory.is_some();
        if has_own_ca {
            tls = TlsSettings { authority_file: file, authority_directory: directory, ..tls };
        }
        let prefers_tls = has_own_ca || client.address().is_tls();
        let text = match or_variable(&flags.grpc_addr, "CONSUL_GRPC_ADDR") {
            Some(text) => text,
            None => reported(client, prefers_tls).await?,
        };
        let (scheme, place) = text.split_once("://").unwrap_or(("", &text));
        let address = match &*scheme.to_ascii_lowercase() {
            // Nomad's path is relative to the directory in which Envoy will run.
            "unix" => json!({"pipe": {"path": place}}),
            "" | "http" | "https" => socket_address(place).map_err(Failure::of("Invalid -grpc-addr"))?,
            other => return Err(Failure::new(format!("Invalid -grpc-addr: there is no scheme {other:?}"))),
        };
        let is_tls = scheme.eq_ignore_ascii_case("https") || prefers_tls && !scheme.eq_ignore_ascii_case("http");
        let tls =
            is_tls.then(|| tls_context(&tls)).transpose().map_err(Failure::of("Error setting up TLS for gRPC"))?;
        Ok(Self { address, tls, token })
    }
}

/// The address on this host that the agent reports.
async fn reported(client: &Client, prefers_tls: bool) -> Result<String, Failure> {
    let Ok(agent) = get::<Value>(client, "/v1/agent/self", &[], &Query::default(), "").await else {
        // A service's token usually lacks agent:read.
        note(format!("The agent did not say where it serves gRPC; assuming port {DEFAULT_PORT}. -grpc-addr sets it."));
        return Ok(format!("localhost:{DEFAULT_PORT}"));
    };
    let first = |key| {
        agent["DebugConfig"]
            .texts(key)
            .first()
            .map(|it| it.replace("//0.0.0.0:", "//127.0.0.1:").replace("//[::]:", "//[::1]:"))
    };
    let plain = first("GRPCAddrs").map(|it| it.replace("tcp://", ""));
    let secure = first("GRPCTLSAddrs").map(|it| it.replace("tcp://", "https://"));
    let address = if prefers_tls { secure.or(plain) } else { plain.or(secure) };
    address.ok_or_else(|| {
        Failure::new("The agent serves no gRPC. Set ports.grpc; if it is set, the agent's log says what went wrong")
    })
}

/// Envoy takes only IP addresses. IPv4 comes first, since agents listen there by default.
pub(super) fn socket_address(text: &str) -> Result<Value, String> {
    let text = if text.starts_with(':') { format!("0.0.0.0{text}") } else { text.to_owned() };
    let found = text.to_socket_addrs().map_err(|error| format!("{text:?}: {error}"))?.min_by_key(SocketAddr::is_ipv6);
    let found = found.ok_or_else(|| format!("{text:?} has no address"))?;
    Ok(json!({"socket_address": {"address": found.ip().to_string(), "port_value": found.port()}}))
}

fn tls_context(tls: &TlsSettings) -> Result<Value, String> {
    let mut common = json!({"alpn_protocols": ["h2"], "tls_params": {"tls_maximum_protocol_version": "TLSv1_3"}});
    if let Some((certificate, key)) = tls.certificate_file.as_ref().zip(tls.key_file.as_ref()) {
        common["tls_certificates"] = json!([key_pair(certificate, key)?]);
    }
    match trusted(tls.authority_file.as_deref(), tls.authority_directory.as_deref())? {
        Some(mut validation) => {
            let names = tls.server_name.iter().map(|name| json!({"san_type": "DNS", "matcher": {"exact": name}}));
            validation.fill("match_typed_subject_alt_names", names.collect());
            common["validation_context"] = validation;
        }
        None if tls.is_unverified => {}
        None => return Err("Envoy could not verify the agent; name its CA with -grpc-ca-file".into()),
    }
    Ok(json!({"common_tls_context": common}))
}

pub(super) fn key_pair(certificate: &Path, key: &Path) -> Result<Value, String> {
    let file = |path: &Path| {
        std::path::absolute(path).map(|it| json!({"filename": it.to_string_lossy()})).map_err(|error| error.to_string())
    };
    Ok(json!({"certificate_chain": file(certificate)?, "private_key": file(key)?}))
}

/// A validation context with the CAs in a file or a directory. They are inline, since Envoy may run in a container.
pub(super) fn trusted(file: Option<&Path>, directory: Option<&Path>) -> Result<Option<Value>, String> {
    let mut files = match (file, directory) {
        (Some(file), _) => vec![file.to_owned()],
        (None, Some(directory)) => {
            let entries = std::fs::read_dir(directory).map_err(|error| format!("{}: {error}", directory.display()))?;
            entries.flatten().map(|entry| entry.path()).filter(|path| path.is_file()).collect()
        }
        (None, None) => return Ok(None),
    };
    files.sort();
    let read = |path: &PathBuf| input::read(path).map_err(|error| format!("{}: {error}", path.display()));
    let pem = files.iter().map(read).collect::<Result<Vec<_>, _>>()?.join("\n");
    if !pem.contains("-----BEGIN CERTIFICATE-----") {
        return Err("there is no certificate among the CAs".into());
    }
    Ok(Some(json!({"trusted_ca": {"inline_string": pem}})))
}
