//! `connect redirect-traffic`: sends the TCP traffic of a network namespace through its transparent proxy.
//!
//! The proxy takes only IPv4. TCP over IPv6 would get around its intentions, so it is refused.
//!
//! The rules for each of the two are applied in one transaction. A second run replaces the rules of the first, or Consul's.

mod rules;

use std::fmt::Display;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::str::FromStr;

use quorate_api::client::Query;
use quorate_mesh::Tree as _;
use serde_json::Value;

use self::rules::{Ports, Redirection};
use super::connect::get;
use super::output::{Failure, print};
use crate::flags::RedirectFlags;

/// Where a transparent proxy takes outgoing traffic, unless its registration says otherwise.
const OUTBOUND_PORT: u16 = 15001;

const NO_CONFIGURATION: &str = "Failed to create configuration to apply traffic redirection rules";

pub(super) async fn run(flags: &RedirectFlags) -> Result<(), Failure> {
    redirect(flags).await.map_err(|failure| failure.reworded(|text| format!("==> {text}")))?;
    print("    Successfully applied traffic redirection rules")
}

async fn redirect(flags: &RedirectFlags) -> Result<(), Failure> {
    let mut redirection = of_flags(flags).map_err(Failure::new)?;
    if let Some(id) = flags.proxy_id.as_deref() {
        let client = flags.agent.local_client().await?;
        let query = Query::default();
        let failed = format!("{NO_CONFIGURATION}: failed to fetch proxy service from Consul Agent");
        let proxy: Value = get(&client, &format!("/v1/agent/service/{id}"), &[], &query, &failed).await?;
        let checks = match proxy["Proxy"]["Expose"].has("Checks") {
            true => get(&client, "/v1/agent/checks", &[], &query, NO_CONFIGURATION).await?,
            false => Value::Null,
        };
        add_proxy(&mut redirection, &proxy, &checks).map_err(Failure::of(NO_CONFIGURATION))?;
    }
    apply(&redirection, flags.netns.as_deref()).map_err(Failure::of("Error setting up traffic redirection rules"))
}

fn of_flags(flags: &RedirectFlags) -> Result<Redirection, String> {
    let user = flags.proxy_uid.as_deref().ok_or("-proxy-uid is required")?;
    let inbound_port = flags.proxy_inbound_port.unwrap_or_default();
    let outbound_port = flags.proxy_outbound_port.filter(|port| *port > 0).unwrap_or(OUTBOUND_PORT);
    let has_id = flags.proxy_id.is_some();
    if !has_id && inbound_port == 0 {
        return Err("either -proxy-id or -proxy-inbound-port are required".into());
    }
    if has_id && (inbound_port != 0 || outbound_port != OUTBOUND_PORT) {
        return Err("-proxy-inbound-port or -proxy-outbound-port cannot be provided together with -proxy-id. Proxy's \
                    inbound and outbound ports are retrieved from the proxy's configuration instead."
            .into());
    }
    Ok(Redirection {
        proxy_user: parse("proxy-uid", user)?,
        inbound_port,
        outbound_port,
        excluded_inbound: parse_all("exclude-inbound-port", &flags.exclude_inbound_port)?,
        excluded_outbound: parse_all("exclude-outbound-port", &flags.exclude_outbound_port)?,
        excluded_networks: parse_all("exclude-outbound-cidr", &flags.exclude_outbound_cidr)?,
        excluded_users: parse_all("exclude-uid", &flags.exclude_uid)?,
        dns_address: flags.consul_dns_ip.as_deref().map(|text| parse("consul-dns-ip", text)).transpose()?,
        dns_port: flags.consul_dns_port.filter(|port| *port > 0),
    })
}

fn parse<T: FromStr<Err: Display>>(flag: &str, text: &str) -> Result<T, String> {
    text.parse().map_err(|error| format!("invalid value {text:?} for flag -{flag}: {error}"))
}

fn parse_all<T: FromStr<Err: Display>>(flag: &str, texts: &[String]) -> Result<Vec<T>, String> {
    texts.iter().map(|text| parse(flag, text)).collect()
}

/// Takes the ports from the agent's answers about a proxy and about all checks.
fn add_proxy(redirection: &mut Redirection, service: &Value, checks: &Value) -> Result<(), String> {
    if service.text("Kind").is_empty() {
        return Err(format!("service {} is not a proxy service", service.text("ID")));
    }
    let proxy = &service["Proxy"];
    let settings = &proxy["Config"];
    let inbound = port(settings, "bind_port")?.or(port(service, "Port")?);
    redirection.inbound_port = inbound.ok_or("the proxy has no port")?;
    redirection.outbound_port = port(&proxy["TransparentProxy"], "OutboundListenerPort")?.unwrap_or(OUTBOUND_PORT);
    let mut open = Vec::new();
    for key in ["envoy_prometheus_bind_addr", "envoy_stats_bind_addr", "envoy_ready_bind_addr"]
        .into_iter()
        .filter(|key| settings.has(key))
    {
        let port = settings.text(key).rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        open.push(port.ok_or_else(|| format!("failed parsing host and port from {key}: {}", settings[key]))?);
    }
    for path in proxy["Expose"].items("Paths") {
        open.extend(port(path, "ListenerPort")?);
    }
    for (_, check) in checks.pairs().filter(|(_, check)| check["ServiceName"] == proxy["DestinationServiceName"]) {
        open.extend(port(check, "ExposedPort")?);
    }
    redirection.excluded_inbound.splice(..0, open.into_iter().map(Ports::from));
    Ok(())
}

/// The port in a field, which may be a number or a string. `None` if it is missing or 0.
fn port(record: &Value, key: &str) -> Result<Option<u16>, String> {
    if !record.has(key) {
        return Ok(None);
    }
    let value = &record[key];
    let port = value.as_str().map_or_else(|| value.to_string().parse::<u16>(), str::parse);
    port.map(|port| (port > 0).then_some(port)).map_err(|_| format!("{key} is {value}, which is not a port"))
}

fn apply(redirection: &Redirection, namespace: Option<&str>) -> Result<(), String> {
    const KEEP_OTHERS: &[&str] = &["--noflush", "--wait"];
    let saved = execute(namespace, "iptables-save", &["-t", "nat"], "")?;
    // The file is missing if the kernel has no IPv6.
    let saved_ipv6 = match Path::new("/proc/net/if_inet6").exists() {
        true => Some(execute(namespace, "ip6tables-save", &["-t", "filter"], "")?),
        false => None,
    };
    execute(namespace, "iptables-restore", KEEP_OTHERS, &redirection.script(&saved))?;
    if let Some(saved) = saved_ipv6 {
        execute(namespace, "ip6tables-restore", KEEP_OTHERS, &redirection.ipv6_script(&saved))?;
    }
    Ok(())
}

/// Runs a program in a network namespace, or else in this one, and returns its output.
fn execute(namespace: Option<&str>, program: &str, arguments: &[&str], input: &str) -> Result<String, String> {
    let mut command = Command::new(if namespace.is_some() { "nsenter" } else { program });
    if let Some(path) = namespace {
        command.args([&format!("--net={path}"), "--", program]);
    }
    command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child =
        command.spawn().map_err(|error| format!("can't run {}: {error}", command.get_program().display()))?;
    let written = child.stdin.take().map_or(Ok(()), |mut pipe| pipe.write_all(input.as_bytes()));
    let output = child.wait_with_output().map_err(|error| format!("{program}: {error}"))?;
    // If it ended early, its own message says more than the broken pipe.
    if !output.status.success() {
        let message = String::from_utf8_lossy(&output.stderr);
        return Err(format!("{program} failed: {}", Vec::from_iter(message.split_whitespace()).join(" ")));
    }
    written.map_err(|error| format!("{program}: {error}"))?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::flags::{self, ConnectCommand};

    fn redirection(arguments: &[&str]) -> Result<Redirection, String> {
        let line = ["connect", "redirect-traffic"].iter().chain(arguments).map(|word| word.into());
        let Ok(flags::Command::Connect(ConnectCommand::RedirectTraffic(flags))) = flags::parse(line) else {
            panic!("{arguments:?}")
        };
        of_flags(&flags)
    }

    fn script(more: &[&str], saved: &str) -> String {
        redirection(&[&["-proxy-uid=1234", "-proxy-inbound-port=20000"], more].concat()).unwrap().script(saved)
    }

    #[test]
    fn the_rules_are_consuls() {
        let more = [
            "-exclude-inbound-port=22",
            "-exclude-outbound-port=8000:8099",
            "-exclude-outbound-cidr=10.0.0.0/8",
            "-exclude-outbound-cidr=192.0.2.1",
            "-exclude-outbound-cidr=fd00::/8",
            "-exclude-uid=root",
            "-consul-dns-ip=10.0.0.53",
        ];
        let expected = "*nat
:CONSUL_PROXY_INBOUND - [0:0]
:CONSUL_PROXY_IN_REDIRECT - [0:0]
:CONSUL_PROXY_OUTPUT - [0:0]
:CONSUL_PROXY_REDIRECT - [0:0]
:CONSUL_DNS_REDIRECT - [0:0]
-A CONSUL_PROXY_REDIRECT -p tcp -j REDIRECT --to-ports 15001
-A CONSUL_PROXY_OUTPUT -m owner --uid-owner 1234 -j RETURN
-A CONSUL_PROXY_OUTPUT -d 127.0.0.1/32 -j RETURN
-A CONSUL_PROXY_OUTPUT -j CONSUL_PROXY_REDIRECT
-I CONSUL_PROXY_OUTPUT -p tcp --dport 8000:8099 -j RETURN
-I CONSUL_PROXY_OUTPUT -d 10.0.0.0/8 -j RETURN
-I CONSUL_PROXY_OUTPUT -d 192.0.2.1/32 -j RETURN
-I CONSUL_PROXY_OUTPUT -m owner --uid-owner root -j RETURN
-A CONSUL_PROXY_IN_REDIRECT -p tcp -j REDIRECT --to-ports 20000
-A CONSUL_PROXY_INBOUND -p tcp -j CONSUL_PROXY_IN_REDIRECT
-I CONSUL_PROXY_INBOUND -p tcp --dport 22 -j RETURN
-A CONSUL_DNS_REDIRECT -p udp -m udp --dport 53 -j DNAT --to-destination 10.0.0.53
-A CONSUL_DNS_REDIRECT -p tcp -m tcp --dport 53 -j DNAT --to-destination 10.0.0.53
-A PREROUTING -p tcp -j CONSUL_PROXY_INBOUND
-A OUTPUT -p udp -m udp --dport 53 -j CONSUL_DNS_REDIRECT
-A OUTPUT -p tcp -m tcp --dport 53 -j CONSUL_DNS_REDIRECT
-A OUTPUT -p tcp -j CONSUL_PROXY_OUTPUT
COMMIT
";
        assert_eq!(script(&more, ""), expected);
    }

    #[test]
    fn tcp_over_ipv6_is_refused_unless_it_is_excluded() {
        let flags = [
            "-proxy-uid=1234",
            "-proxy-inbound-port=20000",
            "-exclude-inbound-port=22",
            "-exclude-outbound-cidr=10.0.0.0/8",
            "-exclude-outbound-cidr=fd00::/8",
        ];
        let expected = "*filter
:CONSUL_PROXY_INBOUND - [0:0]
:CONSUL_PROXY_OUTPUT - [0:0]
-A CONSUL_PROXY_OUTPUT -m owner --uid-owner 1234 -j RETURN
-A CONSUL_PROXY_OUTPUT -d ::1/128 -j RETURN
-A CONSUL_PROXY_OUTPUT -p tcp --syn -j REJECT --reject-with tcp-reset
-I CONSUL_PROXY_OUTPUT -d fd00::/8 -j RETURN
-A CONSUL_PROXY_INBOUND -i lo -j RETURN
-A CONSUL_PROXY_INBOUND -p tcp --dport 20000 -j RETURN
-A CONSUL_PROXY_INBOUND -p tcp --syn -j REJECT --reject-with tcp-reset
-I CONSUL_PROXY_INBOUND -p tcp --dport 22 -j RETURN
-D INPUT -p tcp -j CONSUL_PROXY_INBOUND
-I INPUT -p tcp -j CONSUL_PROXY_INBOUND
-I OUTPUT -p tcp -j CONSUL_PROXY_OUTPUT
COMMIT
";
        let saved = "-A INPUT -j ACCEPT\n-A INPUT -p tcp -j CONSUL_PROXY_INBOUND\n";
        assert_eq!(redirection(&flags).unwrap().ipv6_script(saved), expected);
    }

    #[test]
    fn a_second_run_replaces_only_jumps_that_have_changed() {
        let saved = "-A PREROUTING -p tcp -j CONSUL_PROXY_INBOUND\n-A OUTPUT -p tcp -j CONSUL_PROXY_OUTPUT\n-A OUTPUT -j DOCKER\n";
        assert!(script(&[], saved).ends_with("-A CONSUL_PROXY_INBOUND -p tcp -j CONSUL_PROXY_IN_REDIRECT\nCOMMIT\n"));
        let changed = script(&["-consul-dns-port=8600"], saved);
        let end = "-d 127.0.0.1/32 -p tcp -m tcp --dport 53 -j DNAT --to-destination 127.0.0.1:8600
-D PREROUTING -p tcp -j CONSUL_PROXY_INBOUND
-D OUTPUT -p tcp -j CONSUL_PROXY_OUTPUT
-A PREROUTING -p tcp -j CONSUL_PROXY_INBOUND
-A OUTPUT -d 127.0.0.1/32 -p udp -m udp --dport 53 -j CONSUL_DNS_REDIRECT
-A OUTPUT -d 127.0.0.1/32 -p tcp -m tcp --dport 53 -j CONSUL_DNS_REDIRECT
-A OUTPUT -p tcp -j CONSUL_PROXY_OUTPUT
COMMIT
";
        assert!(changed.ends_with(end), "{changed}");
    }

    #[test]
    fn a_registration_gives_the_ports() {
        let mut redirection = redirection(&["-proxy-uid=1", "-proxy-id=p", "-exclude-inbound-port=22"]).unwrap();
        let proxy = json!({"Kind": "connect-proxy", "Port": 1, "Proxy": {
            "DestinationServiceName": "web", "TransparentProxy": {"OutboundListenerPort": 3},
            "Config": {"bind_port": "2", "envoy_prometheus_bind_addr": "[::]:4"},
            "Expose": {"Checks": true, "Paths": [{"ListenerPort": 5}]},
        }});
        let checks = json!({
            "a": {"ServiceName": "web", "ExposedPort": 6}, "b": {"ServiceName": "web", "ExposedPort": 0},
            "c": {"ServiceName": "db", "ExposedPort": 7},
        });
        add_proxy(&mut redirection, &proxy, &checks).unwrap();
        assert_eq!([redirection.inbound_port, redirection.outbound_port], [2, 3]);
        assert_eq!(Vec::from_iter(redirection.excluded_inbound.iter().map(Ports::to_string)), ["4", "5", "6", "22"]);
        let plain = add_proxy(&mut redirection, &json!({"ID": "web", "Port": 1}), &Value::Null);
        assert_eq!(plain.unwrap_err(), "service web is not a proxy service");
    }

    #[test]
    fn text_that_could_change_a_rule_is_refused() {
        for flag in [
            "-proxy-uid=1 -j ACCEPT",
            "-exclude-uid=-F",
            "-exclude-uid=1\n-F",
            "-exclude-inbound-port=70000",
            "-exclude-outbound-port=2:1",
            "-exclude-outbound-cidr=10.0.0.0/33",
            "-exclude-outbound-cidr=fd00::/129",
            "-consul-dns-ip=localhost",
        ] {
            let (name, value) = flag.split_once('=').unwrap();
            let error = redirection(&["-proxy-uid=1", "-proxy-inbound-port=1", flag]).unwrap_err();
            assert!(error.starts_with(&format!("invalid value {value:?} for flag {name}: ")), "{error}");
        }
    }

    #[test]
    fn the_ports_come_from_flags_or_from_the_registration() {
        let error = |arguments: &[&str]| redirection(arguments).unwrap_err();
        assert_eq!(error(&["-proxy-id=p"]), "-proxy-uid is required");
        assert_eq!(error(&["-proxy-uid=1"]), "either -proxy-id or -proxy-inbound-port are required");
        assert!(
            error(&["-proxy-uid=1", "-proxy-id=p", "-proxy-outbound-port=1"]).contains("cannot be provided together")
        );
    }
}
