//! The settings of DNS: where it is served, and how queries are answered.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::time::Duration;

use quorate_base::duration::GoDuration;
use quorate_dns::{RecursorStrategy, Soa, Zone};

use super::{Resolver, network};

/// Where DNS is served, and how queries are answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsSettings {
    /// Where it is served, UDP and TCP; nowhere if the port is disabled.
    pub addresses: Vec<SocketAddr>,
    /// The settings of the zone, except for the datacenter and the node's name.
    pub zone: quorate_dns::Settings,
}

/// The port of DNS.
const PORT: u16 = 8_600;
/// The default port for recursors.
const RECURSOR_PORT: u16 = 53;
/// The longest time to live of an answer, RFC 2181.
const TTL_SECONDS_MAX: i64 = i32::MAX as i64;
/// The most records that a limit may allow: more than fit into any message.
const RECORDS_LIMIT_MAX: i64 = 65_535;
/// How long a recursor's host name may take to resolve.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of recursors: each unresponsive one delays a query by a full time-out.
const RECURSORS_MAX: usize = 16;

impl Resolver<'_> {
    /// Where DNS is served: at its own addresses, or at those for all clients, except for the sockets among them.
    fn dns_addresses(&self, port: u16) -> Vec<SocketAddr> {
        let (ips, sockets) = self.clients("dns");
        if self.text("addresses.dns").is_some() && !sockets.is_empty() {
            self.report("addresses.dns", "DNS is not served on Unix sockets");
        }
        ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect()
    }

    pub(super) fn dns(&self) -> DnsSettings {
        let addresses = self.port("ports.dns", PORT).map_or_else(Vec::new, |port| self.dns_addresses(port));
        let defaults = quorate_dns::Settings::default();
        let alt_domain = self.text("alt_domain").filter(|domain| !domain.is_empty());
        let limit = |path, default: usize| self.number(path, default as i64, 0..=RECORDS_LIMIT_MAX) as usize;
        let flag = |path, default| self.flag(path).unwrap_or(default);
        let zone = quorate_dns::Settings {
            domain: self.text("domain").unwrap_or(&defaults.domain).to_owned(),
            alt_domain: alt_domain.map(str::to_owned),
            node_ttl_seconds: self.ttl("dns_config.node_ttl"),
            service_ttl_seconds: self.service_ttls(),
            only_passing: flag("dns_config.only_passing", defaults.only_passing),
            allow_stale: flag("dns_config.allow_stale", defaults.allow_stale),
            max_stale: self.max_stale("dns_config.max_stale", defaults.max_stale),
            udp_answer_limit: limit("dns_config.udp_answer_limit", defaults.udp_answer_limit),
            a_record_limit: limit("dns_config.a_record_limit", defaults.a_record_limit),
            enable_truncate: flag("dns_config.enable_truncate", defaults.enable_truncate),
            disable_compression: flag("dns_config.disable_compression", defaults.disable_compression),
            node_meta_txt: flag("dns_config.enable_additional_node_meta_txt", defaults.node_meta_txt),
            soa: self.soa(defaults.soa),
            recursors: self.recursors(),
            recursor_strategy: self.recursor_strategy(),
            recursor_timeout: self.nonzero_duration("dns_config.recursor_timeout", defaults.recursor_timeout),
            ..defaults
        };
        self.check_names(&zone);
        DnsSettings { addresses, zone }
    }

    /// Both names of the zone must be names.
    fn check_names(&self, zone: &quorate_dns::Settings) {
        if let Err(error) = Zone::new(zone.clone()) {
            let is_alt = zone.alt_domain.as_deref() == Some(error.0.as_str());
            self.report(if is_alt { "alt_domain" } else { "domain" }, error);
        }
    }

    /// A duration in whole seconds, at most the longest time to live.
    fn ttl(&self, path: &str) -> u32 {
        let ttl = self.text(path).map(|text| seconds(text).map_err(|problem| self.report(path, problem)));
        ttl.and_then(Result::ok).unwrap_or_default()
    }

    fn service_ttls(&self) -> BTreeMap<String, u32> {
        const PATH: &str = "dns_config.service_ttl";
        let entries = self.entry(PATH).and_then(|entry| entry.value.as_object());
        let ttl = |(name, value): (&String, &serde_json::Value)| {
            let seconds = seconds(value.as_str().unwrap_or_default());
            let wrong = |problem| self.report_in(PATH, name, format_args!("{name:?}: {problem}"));
            if name.trim_end_matches('*').contains('*') {
                self.report_in(PATH, name, format_args!("{name:?}: * is a wildcard only at the end"));
            }
            Some((name.clone(), seconds.map_err(wrong).ok()?))
        };
        entries.into_iter().flatten().filter_map(ttl).collect()
    }

    /// How old an answer may be. This may exceed the usual limit on durations: Consul's default for DNS is ten years.
    pub(super) fn max_stale(&self, path: &str, default: Duration) -> Duration {
        match self.given_duration(path) {
            None => default,
            Some(GoDuration(nanoseconds @ 0..)) => GoDuration(nanoseconds).to_std(),
            Some(_) => {
                self.report(path, "it is negative");
                default
            }
        }
    }

    fn soa(&self, defaults: Soa) -> Soa {
        let number = |path, default: u32| self.number(path, default.into(), 0..=TTL_SECONDS_MAX) as u32;
        Soa {
            refresh: number("dns_config.soa.refresh", defaults.refresh),
            retry: number("dns_config.soa.retry", defaults.retry),
            expire: number("dns_config.soa.expire", defaults.expire),
            min_ttl: number("dns_config.soa.min_ttl", defaults.min_ttl),
        }
    }

    /// A recursor whose name can't be resolved now is left out: its name server may be down, and that must not stop an
    /// agent.
    fn recursors(&self) -> Vec<SocketAddr> {
        const PATH: &str = "recursors";
        let list = self.entry(PATH).and_then(|entry| entry.value.as_array());
        let mut recursors = Vec::new();
        for text in list.into_iter().flatten().filter_map(serde_json::Value::as_str) {
            let Some((host, port)) = network::host_and_port(text, RECURSOR_PORT) else {
                self.report_in(PATH, text, format_args!("{text:?} is neither an IP address nor a host name"));
                continue;
            };
            let address = match resolved(host, port) {
                Ok(address) => address,
                Err(problem) => {
                    self.warn(PATH, format_args!("{text:?} is not used until a reload: {problem}"));
                    continue;
                }
            };
            if !recursors.contains(&address) {
                recursors.push(address);
            }
        }
        if recursors.len() > RECURSORS_MAX {
            self.report(PATH, format_args!("{} servers, more than the {RECURSORS_MAX} allowed", recursors.len()));
        }
        recursors
    }

    fn recursor_strategy(&self) -> RecursorStrategy {
        const PATH: &str = "dns_config.recursor_strategy";
        match self.text(PATH).unwrap_or_default() {
            "" | "sequential" => {}
            "random" => return RecursorStrategy::Random,
            _ => self.report(PATH, "it must be \"sequential\" or \"random\""),
        }
        RecursorStrategy::Sequential
    }
}

/// A time to live in whole seconds.
fn seconds(text: &str) -> Result<u32, String> {
    let duration = GoDuration::parse(text).map_err(|error| error.to_string())?;
    match duration.0 / GoDuration::SECOND.0 {
        seconds @ 0..=TTL_SECONDS_MAX if duration.0 >= 0 => Ok(seconds as u32),
        _ => Err(format!("{text} is not between 0s and {TTL_SECONDS_MAX}s")),
    }
}

/// The address of a host, as the system resolves it now. That happens on a thread of its own with a short time-out:
/// name servers that are down delay neither a start nor a reload.
fn resolved(name: String, port: u16) -> Result<SocketAddr, String> {
    if let Ok(address) = name.parse::<IpAddr>() {
        return Ok(SocketAddr::new(address, port));
    }
    let (sender, address) = std::sync::mpsc::channel();
    std::thread::spawn(move || sender.send((name.as_str(), port).to_socket_addrs().map(|mut all| all.next())));
    match address.recv_timeout(RESOLVE_TIMEOUT) {
        Ok(Ok(Some(address))) => Ok(address),
        Ok(Ok(None)) => Err("the name has no address".to_owned()),
        Ok(Err(error)) => Err(format!("the name can't be resolved: {error}")),
        Err(_) => Err(format!("the name can't be resolved within {RESOLVE_TIMEOUT:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_name_is_resolved() {
        let address = resolved("localhost".to_owned(), 5_353).unwrap();
        assert!(address.ip().is_loopback() && address.port() == 5_353, "{address}");
        assert!(resolved("nobody.invalid".to_owned(), 53).is_err());
    }

    #[test]
    fn a_time_to_keep_is_whole_seconds() {
        assert_eq!((seconds("1500ms"), seconds("0s"), seconds("2m")), (Ok(1), Ok(0), Ok(120)));
        for wrong in ["-1s", "soon", "600000h"] {
            assert!(seconds(wrong).is_err(), "{wrong}");
        }
    }
}
