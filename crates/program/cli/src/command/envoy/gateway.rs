//! `-gateway`: finds or registers the gateway that Envoy will be.

use std::collections::BTreeMap;
use std::net::IpAddr;

use quorate_api::client::{Client, Query};
use quorate_config::template::interfaces::{self, InterfaceAddress};
use quorate_mesh::Tree as _;
use serde_json::{Value, json};

use crate::command::connect::{get, put};
use crate::command::output::Failure;
use crate::flags::GatewayFlags;

/// The port of an address that names none, as in Consul.
const DEFAULT_PORT: u16 = 8443;

/// What the flags say about a gateway.
#[derive(Debug)]
pub(super) struct Gateway {
    kind: &'static str,
    /// The name of its service.
    pub(super) service: String,
    lan: Address,
    wan: Address,
    /// Where it listens, by the names of the listeners.
    listeners: BTreeMap<String, Address>,
    /// Whether it can listen on its LAN address, and on its WAN address.
    can_bind: [bool; 2],
    deregister_after: String,
}

#[derive(Debug)]
struct Address {
    /// Empty for the address of the node.
    host: String,
    port: u16,
}

impl Gateway {
    /// `None` if the flags are about a sidecar.
    pub(super) fn of(flags: &GatewayFlags) -> Result<Option<Self>, String> {
        kind(flags)?.map(|kind| Self::on_machine(flags, kind, &interfaces::of_this_machine())).transpose()
    }

    fn on_machine(flags: &GatewayFlags, kind: &'static str, machine: &[InterfaceAddress]) -> Result<Self, String> {
        let parse = |flag: &str, text: &str| {
            Address::parse(text, machine).map_err(|error| format!("invalid value {text:?} for flag -{flag}: {error}"))
        };
        let lan = parse("address", flags.address.as_deref().unwrap_or(":"))?;
        let wan = parse("wan-address", flags.wan_address.as_deref().unwrap_or(":"))?;
        let mut listeners = BTreeMap::new();
        for pair in &flags.bind_address {
            let missing = || format!("invalid value {pair:?} for flag -bind-address: it must be NAME=IP:PORT");
            let (name, address) = pair.split_once('=').ok_or_else(missing)?;
            listeners.insert(name.to_owned(), parse("bind-address", address)?);
        }
        Ok(Self {
            kind,
            service: flags.service.as_deref().unwrap_or(kind).to_owned(),
            can_bind: [&lan, &wan].map(|it| machine.iter().any(|own| it.host.parse() == Ok(own.address))),
            lan,
            wan,
            listeners,
            deregister_after: flags.deregister_after_critical.clone(),
        })
    }

    /// An ingress has no listener on its own port, so Envoy's `/ready` is served there for the health check.
    pub(super) fn ready_address(&self) -> Option<String> {
        (self.kind == "ingress-gateway").then(|| self.lan.reachable())
    }

    /// Returns the id of the agent's only gateway of this kind, and takes over its name.
    pub(super) async fn find(&mut self, client: &Client) -> Result<String, Failure> {
        let kind = self.kind;
        let failed = format!("Failed looking up {kind} instances");
        let services: Value = get(client, "/v1/agent/services", &[], &Query::default(), &failed).await?;
        match Vec::from_iter(services.pairs().filter(|(_, service)| service.text("Kind") == kind))[..] {
            [] => Err(Failure::new(format!("No {kind} services registered with this agent"))),
            [(id, service)] => {
                self.service = service.text("Service").to_owned();
                Ok(id.clone())
            }
            _ => Err(Failure::new(format!(
                "Cannot lookup the {kind}'s proxy ID because multiple are registered with the agent"
            ))),
        }
    }

    pub(super) async fn register(&self, client: &Client, id: &str) -> Result<(), Failure> {
        let body = self.registration(id).map_err(Failure::new)?.to_string();
        let failed = format!("Error registering service {:?}", self.service);
        put(client, "/v1/agent/service/register", &[], body.into(), &failed).await.map(drop)
    }

    fn registration(&self, id: &str) -> Result<Value, String> {
        let mut check =
            json!({"Name": format!("{} listening", self.kind), "TCP": self.lan.reachable(), "Interval": "10s"});
        check.fill("DeregisterCriticalServiceAfter", self.deregister_after.as_str().into());
        let mut body = json!({
            "Kind": self.kind, "ID": id, "Name": self.service, "Address": self.lan.host, "Port": self.lan.port,
            "Check": check,
        });
        for (tag, address) in [("lan", &self.lan), ("wan", &self.wan)] {
            if !address.host.is_empty() {
                body["TaggedAddresses"][tag] = address.to_json();
            }
        }
        if let Some(config) = self.bind_settings()? {
            body["Proxy"] = json!({"Config": config});
        }
        Ok(body)
    }

    /// The keys of `Proxy.Config` that say where to listen. Without any, that is the service's address.
    fn bind_settings(&self) -> Result<Option<Value>, String> {
        if !self.listeners.is_empty() {
            let addresses = Value::from_iter(self.listeners.iter().map(|(name, address)| (name, address.to_json())));
            return Ok(Some(json!({"envoy_gateway_no_default_bind": true, "envoy_gateway_bind_addresses": addresses})));
        }
        match self.can_bind {
            [true, true] => {
                Ok(Some(json!({"envoy_gateway_no_default_bind": true, "envoy_gateway_bind_tagged_addresses": true})))
            }
            [false, _] if !self.lan.host.is_empty() => Err(format!(
                "The LAN address {:?} will not be bindable. Either set a bindable address or override the bind addresses \
                 with -bind-address",
                self.lan.host
            )),
            _ => Ok(None),
        }
    }
}

/// The kind of service that the flags ask for, if it is a gateway.
fn kind(flags: &GatewayFlags) -> Result<Option<&'static str>, &'static str> {
    let kind = match (flags.gateway.as_deref(), flags.mesh_gateway == Some(true)) {
        (Some(_), true) => {
            return Err("The mesh-gateway flag is deprecated and cannot be used alongside the gateway flag");
        }
        (None, false) if flags.register == Some(true) => return Err("Auto-Registration can only be used for gateways"),
        (None, false) => return Ok(None),
        (Some("mesh"), _) | (None, true) => "mesh-gateway",
        (Some("ingress"), _) => "ingress-gateway",
        (Some("terminating"), _) => "terminating-gateway",
        (Some("api"), _) => return Err("-gateway=api is not supported; use an ingress gateway"),
        (Some(_), _) => return Err("Gateway must be one of: terminating, mesh, or ingress"),
    };
    if flags.expose_servers == Some(true) {
        return Err("-expose-servers is not supported: the servers of all datacenters must reach each other directly");
    }
    Ok(Some(kind))
}

impl Address {
    /// Takes `IP`, `HOST:PORT` or `:PORT`, or an address template that gives one of these.
    fn parse(text: &str, machine: &[InterfaceAddress]) -> Result<Self, String> {
        let text = quorate_config::template::expand(text, machine)?;
        if text.parse::<IpAddr>().is_ok() {
            return Ok(Self { host: text, port: DEFAULT_PORT });
        }
        let (host, port) = text.rsplit_once(':').ok_or_else(|| format!("{text:?} is not an IP address"))?;
        let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(host) => host,
            None if host.contains(':') => return Err("an IPv6 address with a port needs brackets".into()),
            None => host,
        };
        let port = match (host, port) {
            (_, "") | ("", "0") => DEFAULT_PORT,
            _ => port.parse().map_err(|_| format!("{port:?} is not a port"))?,
        };
        Ok(Self { host: host.to_owned(), port })
    }

    /// Host and port, as seen from the agent's machine.
    fn reachable(&self) -> String {
        let port = self.port;
        match &*self.host {
            "" => format!("127.0.0.1:{port}"),
            host if host.contains(':') => format!("[{host}]:{port}"),
            host => format!("{host}:{port}"),
        }
    }

    fn to_json(&self) -> Value {
        json!({"Address": self.host, "Port": self.port})
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::flags;
    use super::*;

    fn gateway(line: &str) -> Result<Gateway, String> {
        let interface = |address: &str| InterfaceAddress {
            name: "eth0".into(),
            flags: nix::net::if_::InterfaceFlags::IFF_UP,
            address: address.parse().unwrap(),
            prefix: 8,
            is_default: true,
        };
        let flags = flags(line).gateway;
        Gateway::on_machine(&flags, kind(&flags)?.unwrap(), &["10.0.0.1", "fd00::1"].map(interface))
    }

    fn registration(line: &str) -> Result<Value, String> {
        gateway(&format!("-register {line}"))?.registration("id")
    }

    #[test]
    fn a_gateway_is_registered_with_consuls_defaults() {
        let check = json!({
            "Name": "mesh-gateway listening", "TCP": "127.0.0.1:8443", "Interval": "10s",
            "DeregisterCriticalServiceAfter": "6h",
        });
        let expected = json!({"Kind": "mesh-gateway", "ID": "id", "Name": "mesh-gateway", "Address": "", "Port": 8443, "Check": check});
        assert_eq!(registration("-gateway=mesh").unwrap(), expected);
        assert_eq!(registration("-mesh-gateway").unwrap(), expected);
    }

    #[test]
    fn it_listens_on_its_addresses_if_the_machine_has_both() {
        let both = registration("-gateway=mesh -address=[fd00::1]:1 -wan-address=10.0.0.1").unwrap();
        assert_eq!(both["Check"]["TCP"], "[fd00::1]:1");
        assert_eq!(
            both["TaggedAddresses"],
            json!({"lan": {"Address": "fd00::1", "Port": 1}, "wan": {"Address": "10.0.0.1", "Port": 8443}})
        );
        assert_eq!(
            both["Proxy"]["Config"],
            json!({"envoy_gateway_no_default_bind": true, "envoy_gateway_bind_tagged_addresses": true})
        );
        assert!(!registration("-gateway=mesh -address=10.0.0.1 -wan-address=192.0.2.1").unwrap().has("Proxy"));
    }

    #[test]
    fn bind_addresses_replace_the_others() {
        let body =
            registration("-gateway=terminating -address=out.example:1 -bind-address=a=:2 -bind-address=b=10.0.0.9");
        let addresses = json!({"a": {"Address": "", "Port": 2}, "b": {"Address": "10.0.0.9", "Port": 8443}});
        assert_eq!(
            body.unwrap()["Proxy"]["Config"],
            json!({"envoy_gateway_no_default_bind": true, "envoy_gateway_bind_addresses": addresses})
        );
    }

    #[test]
    fn only_an_ingress_serves_its_readiness() {
        let ready = |line| gateway(line).unwrap().ready_address();
        assert_eq!(ready("-gateway=ingress").unwrap(), "127.0.0.1:8443");
        assert_eq!(ready("-gateway=ingress -address={{GetAllInterfaces|attr\t`address`}}:9").unwrap(), "10.0.0.1:9");
        assert_eq!(ready("-gateway=mesh"), None);
    }

    #[test]
    fn errors_name_the_flag() {
        for (line, words) in [
            ("-bootstrap", "can only be used for gateways"),
            ("-gateway=mesh -mesh-gateway", "deprecated"),
            ("-gateway=api", "-gateway=api is not supported"),
            ("-gateway=door", "must be one of"),
            ("-gateway=mesh -expose-servers", "-expose-servers is not supported"),
            ("-gateway=mesh -address=192.0.2.1", r#"The LAN address "192.0.2.1" will not be bindable"#),
            ("-gateway=mesh -address=host", r#"-address: "host" is not an IP address"#),
            ("-gateway=mesh -wan-address=:70000", r#"-wan-address: "70000" is not a port"#),
            ("-gateway=mesh -bind-address=10.0.0.1:1", "NAME=IP:PORT"),
        ] {
            let error = registration(line).unwrap_err();
            assert!(error.contains(words), "{line}: {error}");
        }
    }
}
