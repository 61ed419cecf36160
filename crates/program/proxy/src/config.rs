//! What the proxy listens on and connects to, and how that is read from a proxy's registration.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;

use crate::agent::{list, text};
use crate::error::Error;

const LOOPBACK: &str = "127.0.0.1";
/// The keys of a proxy's `config` that take effect, and those of an upstream's. Every `protocol` is carried as TCP.
const PROXY_KEYS: &[&str] = &[
    "bind_address",
    "bind_port",
    "local_service_address",
    "local_connect_timeout_ms",
    "handshake_timeout_ms",
    "telemetry",
    "protocol",
];
const UPSTREAM_KEYS: &[&str] = &["connect_timeout_ms", "protocol"];

/// The whole configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// The service whose identity the proxy has.
    pub service: String,
    /// The public listener, if other services may connect.
    pub inbound: Option<Inbound>,
    /// The services that the application connects to.
    pub upstreams: Vec<Upstream>,
}

/// The address of a socket.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Endpoint {
    /// A host and a port. No host means all interfaces to listen on, and loopback to connect to.
    Tcp(String, u16),
    /// The path of a Unix socket, and the mode that a listener gives it.
    Unix(PathBuf, Option<u32>),
}

/// The public listener.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Inbound {
    pub(crate) listen: Endpoint,
    pub(crate) application: Endpoint,
    pub(crate) connect_timeout: Duration,
    pub(crate) handshake_timeout: Duration,
}

/// A local listener that leads to a different service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upstream {
    pub(crate) listen: Endpoint,
    pub(crate) destination: Destination,
    /// Empty for the client's own.
    pub(crate) datacenter: String,
    pub(crate) connect_timeout: Duration,
}

/// How the instances of an upstream are found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// By the name of their service.
    Service(String),
    /// By a prepared query.
    Query(String),
}

impl Endpoint {
    /// Reads `HOST:PORT`, `[IPV6]:PORT`, `:PORT` or `unix://PATH`.
    pub fn parse(text: &str) -> Result<Self, Error> {
        if let Some(path) = text.strip_prefix("unix://").filter(|path| !path.is_empty()) {
            return Ok(Self::Unix(path.into(), None));
        }
        let endpoint = text.rsplit_once(':').and_then(|(host, port)| {
            let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
            let host = bracketed.or((!host.contains([':', '[', ']', '/', ' '])).then_some(host))?;
            Some(Self::Tcp(host.to_owned(), port.parse().ok().filter(|port| *port != 0)?))
        });
        endpoint.ok_or_else(|| Error::Other(format!("{text:?} is not HOST:PORT with a port from 1 to 65535")))
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(host, port) if host.contains(':') => write!(f, "[{host}]:{port}"),
            Self::Tcp(host, port) => write!(f, "{host}:{port}"),
            Self::Unix(path, _) => write!(f, "unix://{}", path.display()),
        }
    }
}

impl Destination {
    /// The name of the service or query.
    pub fn name(&self) -> &str {
        let (Self::Service(name) | Self::Query(name)) = self;
        name
    }
}

impl Inbound {
    /// A listener with Consul's default timeouts.
    pub fn new(listen: Endpoint, application: Endpoint) -> Self {
        Self {
            listen,
            application,
            connect_timeout: Duration::from_secs(1),
            handshake_timeout: Duration::from_secs(10),
        }
    }

    fn read(service: &Value, warnings: &mut Vec<String>) -> Result<Option<Self>, Error> {
        let proxy = &service["Proxy"];
        let config = &service["Proxy"]["Config"];
        let host = string(config, "bind_address")?.unwrap_or(text(&service["Address"]));
        let listen = match (port(config, "bind_port")?.or(port(service, "Port")?), string(service, "SocketPath")?) {
            (Some(port), _) => Endpoint::Tcp(host.to_owned(), port),
            (None, Some(path)) => Endpoint::Unix(path.into(), None),
            (None, None) => return Ok(None),
        };
        let application = if let Some(address) = string(config, "local_service_address")? {
            Endpoint::parse(address).map_err(|error| error.about("local_service_address"))?
        } else if let Some(path) = string(proxy, "LocalServiceSocketPath")? {
            Endpoint::Unix(path.into(), None)
        } else if let Some(port) = port(proxy, "LocalServicePort")? {
            Endpoint::Tcp(text(&proxy["LocalServiceAddress"]).to_owned(), port)
        } else {
            // It still listens, because the sidecar's health check connects to it.
            warnings.push("the service has no port, so inbound connections will fail".to_owned());
            Endpoint::Tcp(LOOPBACK.to_owned(), 0)
        };
        let default = Self::new(listen, application);
        Ok(Some(Self {
            connect_timeout: milliseconds(config, "local_connect_timeout_ms")?.unwrap_or(default.connect_timeout),
            handshake_timeout: milliseconds(config, "handshake_timeout_ms")?.unwrap_or(default.handshake_timeout),
            ..default
        }))
    }
}

impl Upstream {
    /// An upstream with Consul's default timeout. Without a host it listens on loopback, since whoever reaches it acts as
    /// the service.
    pub fn new(destination: Destination, listen: Endpoint) -> Self {
        let listen = match listen {
            Endpoint::Tcp(host, port) if host.is_empty() => Endpoint::Tcp(LOOPBACK.to_owned(), port),
            listen => listen,
        };
        Self { listen, destination, datacenter: String::new(), connect_timeout: Duration::from_secs(10) }
    }

    fn read(upstream: &Value) -> Result<Self, Error> {
        let is_default = |key: &str| matches!(text(&upstream[key]), "" | "default");
        let is_unset = |key: &str| text(&upstream[key]).is_empty();
        if !(is_default("DestinationNamespace")
            && is_default("DestinationPartition")
            && is_unset("DestinationPeer")
            && is_unset("DestinationPort"))
        {
            return Err(Error::Other("peers, namespaces, partitions and named ports are not supported".to_owned()));
        }
        let name = string(upstream, "DestinationName")?
            .ok_or_else(|| Error::Other("it has no destination_name".to_owned()))?;
        let destination = match text(&upstream["DestinationType"]) {
            "" | "service" => Destination::Service(name.to_owned()),
            "prepared_query" => Destination::Query(name.to_owned()),
            other => return Err(Error::Other(format!("unknown destination_type {other:?}"))),
        };
        let listen = match (string(upstream, "LocalBindSocketPath")?, port(upstream, "LocalBindPort")?) {
            (Some(path), _) => {
                Endpoint::Unix(path.into(), string(upstream, "LocalBindSocketMode")?.map(mode).transpose()?)
            }
            (None, Some(port)) => Endpoint::Tcp(text(&upstream["LocalBindAddress"]).to_owned(), port),
            (None, None) => return Err(Error::Other("it has no local_bind_port or local_bind_socket_path".to_owned())),
        };
        let default = Self::new(destination, listen);
        Ok(Self {
            datacenter: text(&upstream["Datacenter"]).to_owned(),
            connect_timeout: milliseconds(&upstream["Config"], "connect_timeout_ms")?
                .unwrap_or(default.connect_timeout),
            ..default
        })
    }
}

impl Config {
    /// Reads an answer of `/v1/agent/service/ID`. The warnings name what has no effect, such as an unusable upstream.
    pub fn read(service: &Value) -> Result<(Self, Vec<String>), Error> {
        let proxy = &service["Proxy"];
        let Some(name) = string(proxy, "DestinationServiceName")?.filter(|_| service["Kind"] == "connect-proxy") else {
            return Err(Error::Other("the service is not a connect-proxy; did you mean -sidecar-for?".to_owned()));
        };
        let mut warnings = unsupported(proxy, PROXY_KEYS);
        let inbound = Inbound::read(service, &mut warnings)?;
        let mut upstreams = Vec::new();
        // The others only carry defaults from config entries.
        let is_own = |upstream: &&Value| upstream["CentrallyConfigured"] != true && upstream["DestinationName"] != "*";
        for upstream in list(&proxy["Upstreams"]).iter().filter(is_own) {
            let name = text(&upstream["DestinationName"]);
            warnings
                .extend(unsupported(upstream, UPSTREAM_KEYS).iter().map(|what| format!("upstream {name:?}: {what}")));
            match Upstream::read(upstream) {
                Ok(upstream) => upstreams.push(upstream),
                Err(error) => warnings.push(format!("upstream {name:?} is skipped: {error}")),
            }
        }
        Ok((Self { service: name.to_owned(), inbound, upstreams }, warnings))
    }
}

/// A warning for each setting of a proxy or an upstream that only Envoy knows.
fn unsupported(part: &Value, known: &[&str]) -> Vec<String> {
    let keys = part["Config"].as_object().into_iter().flatten();
    let keys = keys.filter(|(key, value)| {
        !known.contains(&key.as_str()) && !value.as_object().is_some_and(|block| block.is_empty())
    });
    let features = [
        ("transparent mode", part["Mode"] == "transparent"),
        ("mesh_gateway", matches!(text(&part["MeshGateway"]["Mode"]), "local" | "remote")),
        ("expose", part["Expose"]["Checks"] == true || !list(&part["Expose"]["Paths"]).is_empty()),
        ("envoy_extensions", !list(&part["EnvoyExtensions"]).is_empty()),
        ("access_logs", part["AccessLogs"]["Enabled"] == true),
    ];
    let features = features.into_iter().filter(|(_, is_set)| *is_set).map(|(name, _)| name.to_owned());
    keys.map(|(key, _)| format!("config.{key}"))
        .chain(features)
        .map(|name| format!("{name} has no effect in this proxy"))
        .collect()
}

/// A string that is not empty.
fn string<'a>(object: &'a Value, key: &str) -> Result<Option<&'a str>, Error> {
    match &object[key] {
        Value::Null => Ok(None),
        Value::String(text) => Ok((!text.is_empty()).then_some(text)),
        other => Err(Error::Other(format!("{key} must be a string, not {other}"))),
    }
}

/// A number that is not 0. Templates often write it as a string.
fn number(object: &Value, key: &str, max: u32) -> Result<Option<u32>, Error> {
    let value = &object[key];
    if value.is_null() {
        return Ok(None);
    }
    let number = value.as_f64().or_else(|| text(value).trim().parse().ok());
    match number.filter(|number| number.fract() == 0.0 && (0.0..=f64::from(max)).contains(number)) {
        Some(number) => Ok((number > 0.0).then_some(number as u32)),
        None => Err(Error::Other(format!("{key} must be a whole number from 0 to {max}, not {value}"))),
    }
}

fn port(object: &Value, key: &str) -> Result<Option<u16>, Error> {
    Ok(number(object, key, u16::MAX.into())?.map(|port| port as u16))
}

fn milliseconds(object: &Value, key: &str) -> Result<Option<Duration>, Error> {
    Ok(number(object, key, u32::MAX)?.map(|count| Duration::from_millis(count.into())))
}

fn mode(text: &str) -> Result<u32, Error> {
    let mode = u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o777);
    mode.ok_or_else(|| Error::Other(format!("local_bind_socket_mode must be octal, such as 0600, not {text:?}")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(config: Value, upstreams: Value) -> Result<(Config, Vec<String>), Error> {
        let proxy =
            json!({"DestinationServiceName": "web", "LocalServicePort": 80, "Config": config, "Upstreams": upstreams});
        Config::read(&json!({"Kind": "connect-proxy", "Port": 21000, "Proxy": proxy}))
    }

    #[test]
    fn addresses_are_read_as_they_are_printed() {
        for text in [":1", "db.example:65535", "[::1]:80", "unix:///run/a:b"] {
            assert_eq!(Endpoint::parse(text).unwrap().to_string(), text);
        }
        for text in ["", "80", "a:0", "a:65536", "::1:80", "[::1:80", "http://a:80", "unix://"] {
            assert!(Endpoint::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_bad_value_is_an_error_and_not_the_default() {
        for (key, value) in [
            ("bind_address", json!(1)),
            ("bind_port", json!(65536)),
            ("handshake_timeout_ms", json!("5s")),
            ("local_connect_timeout_ms", json!(-1)),
        ] {
            assert!(read(json!({key: value}), Value::Null).unwrap_err().to_string().starts_with(key));
        }
    }

    #[test]
    fn an_unusable_upstream_does_not_stop_the_others() {
        let upstreams = json!([
            {"DestinationName": "a", "LocalBindPort": 1, "DestinationPeer": "other"},
            {"DestinationName": "b", "LocalBindSocketPath": "/b", "LocalBindSocketMode": "rw"},
            {"DestinationName": "c", "LocalBindPort": 3, "Config": {"connect_timeout_ms": "250"}},
        ]);
        let (config, warnings) = read(json!({"envoy_stats_tags": []}), upstreams).unwrap();
        let expected = Upstream::new(Destination::Service("c".to_owned()), Endpoint::parse("127.0.0.1:3").unwrap());
        assert_eq!(config.upstreams, [Upstream { connect_timeout: Duration::from_millis(250), ..expected }]);
        let subjects: Vec<_> = warnings.iter().filter_map(|warning| warning.split(':').next()).collect();
        assert_eq!(
            subjects,
            [
                "config.envoy_stats_tags has no effect in this proxy",
                "upstream \"a\" is skipped",
                "upstream \"b\" is skipped"
            ]
        );
    }
}
