//! The iptables rules of a transparent proxy, with the chains that Consul makes.
//!
//! **Invariant:** a rule is made only of constants and of these types, which can't hold white space or quotes. So
//! nothing that a user or a registration says can add an option or a rule.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;

const INBOUND: &str = "CONSUL_PROXY_INBOUND";
const INBOUND_REDIRECT: &str = "CONSUL_PROXY_IN_REDIRECT";
const OUTPUT: &str = "CONSUL_PROXY_OUTPUT";
const OUTPUT_REDIRECT: &str = "CONSUL_PROXY_REDIRECT";
const DNS: &str = "CONSUL_DNS_REDIRECT";
const CHAINS: [&str; 5] = [INBOUND, INBOUND_REDIRECT, OUTPUT, OUTPUT_REDIRECT, DNS];

/// Which traffic goes to the proxy.
#[derive(Debug)]
pub(super) struct Redirection {
    pub(super) proxy_user: User,
    pub(super) inbound_port: u16,
    pub(super) outbound_port: u16,
    pub(super) excluded_inbound: Vec<Ports>,
    pub(super) excluded_outbound: Vec<Ports>,
    pub(super) excluded_networks: Vec<Network>,
    pub(super) excluded_users: Vec<User>,
    pub(super) dns_address: Option<Ipv4Addr>,
    pub(super) dns_port: Option<u16>,
}

impl Redirection {
    /// The input for `iptables-restore --noflush`. `saved` is the table `nat` as `iptables-save` prints it now.
    pub(super) fn script(&self, saved: &str) -> String {
        let mut lines = vec!["*nat".to_owned()];
        // This creates a chain, or empties it.
        lines.extend(CHAINS.map(|chain| format!(":{chain} - [0:0]")));
        lines.push(format!("-A {OUTPUT_REDIRECT} -p tcp -j REDIRECT --to-ports {}", self.outbound_port));
        lines.extend(self.outbound_rules(Ipv4Addr::LOCALHOST.into(), &format!("-j {OUTPUT_REDIRECT}")));
        lines.push(format!("-A {INBOUND_REDIRECT} -p tcp -j REDIRECT --to-ports {}", self.inbound_port));
        lines.extend(self.inbound_rules(&format!("-p tcp -j {INBOUND_REDIRECT}")));
        let (dns_rules, dns_jumps) = self.dns_rules();
        lines.extend(dns_rules);
        let mut jumps = vec![format!("-A PREROUTING -p tcp -j {INBOUND}")];
        // Before the jump for all TCP, which would take DNS over TCP to the proxy.
        jumps.extend(dns_jumps);
        jumps.push(format!("-A OUTPUT -p tcp -j {OUTPUT}"));
        let old_jumps = Vec::from_iter(saved.lines().filter(|rule| is_jump(rule)));
        // Unchanged jumps keep their place among the rules of other programs.
        if old_jumps != jumps {
            lines.extend(old_jumps.iter().map(|rule| rule.replacen("-A", "-D", 1)));
            lines.extend(jumps);
        }
        lines.join("\n") + "\nCOMMIT\n"
    }

    /// The input for `ip6tables-restore --noflush`. `saved` is the table `filter` as `ip6tables-save` prints it now.
    pub(super) fn ipv6_script(&self, saved: &str) -> String {
        // With a reset, a program that knows both addresses of a host goes on to IPv4 without waiting.
        const REFUSE: &str = "-p tcp --syn -j REJECT --reject-with tcp-reset";
        let mut lines = vec!["*filter".to_owned()];
        lines.extend([INBOUND, OUTPUT].map(|chain| format!(":{chain} - [0:0]")));
        lines.extend(self.outbound_rules(Ipv6Addr::LOCALHOST.into(), REFUSE));
        lines.push(format!("-A {INBOUND} -i lo -j RETURN"));
        lines.push(format!("-A {INBOUND} -p tcp --dport {} -j RETURN", self.inbound_port));
        lines.extend(self.inbound_rules(REFUSE));
        lines.extend(saved.lines().filter(|rule| is_jump(rule)).map(|rule| rule.replacen("-A", "-D", 1)));
        // They come first, because an earlier rule might accept the connection.
        lines.push(format!("-I INPUT -p tcp -j {INBOUND}"));
        lines.push(format!("-I OUTPUT -p tcp -j {OUTPUT}"));
        lines.join("\n") + "\nCOMMIT\n"
    }

    /// Has `action` decide about what is not excluded. The rules are for the IP version of `loopback`.
    fn outbound_rules(&self, loopback: IpAddr, action: &str) -> Vec<String> {
        let mut rules = vec![
            format!("-A {OUTPUT} -m owner --uid-owner {} -j RETURN", self.proxy_user),
            format!("-A {OUTPUT} -d {} -j RETURN", Network::from(loopback)),
            format!("-A {OUTPUT} {action}"),
        ];
        rules
            .extend(self.excluded_outbound.iter().map(|ports| format!("-I {OUTPUT} -p tcp --dport {ports} -j RETURN")));
        let networks = self.excluded_networks.iter().filter(|it| it.address.is_ipv4() == loopback.is_ipv4());
        rules.extend(networks.map(|network| format!("-I {OUTPUT} -d {network} -j RETURN")));
        rules.extend(
            self.excluded_users.iter().map(|user| format!("-I {OUTPUT} -m owner --uid-owner {user} -j RETURN")),
        );
        rules
    }

    fn inbound_rules(&self, action: &str) -> Vec<String> {
        let excluded =
            self.excluded_inbound.iter().map(|ports| format!("-I {INBOUND} -p tcp --dport {ports} -j RETURN"));
        std::iter::once(format!("-A {INBOUND} {action}")).chain(excluded).collect()
    }

    /// The rules of the chain for DNS, and the jumps to it. These are spelled as `iptables-save` prints them.
    fn dns_rules(&self) -> (Vec<String>, Vec<String>) {
        let (only, target) = match (self.dns_address, self.dns_port) {
            (None, None) => return Default::default(),
            (Some(address), None) => (String::new(), address.to_string()),
            (address, Some(port)) => {
                let address = address.unwrap_or(Ipv4Addr::LOCALHOST);
                (format!("-d {address}/32 "), format!("{address}:{port}"))
            }
        };
        let rules = ["udp", "tcp"].map(|protocol| {
            let queries = format!("{only}-p {protocol} -m {protocol} --dport 53");
            (format!("-A {DNS} {queries} -j DNAT --to-destination {target}"), format!("-A OUTPUT {queries} -j {DNS}"))
        });
        rules.into_iter().unzip()
    }
}

/// Whether a saved rule leads from one of the kernel's chains into one of ours.
fn is_jump(rule: &str) -> bool {
    let is_built_in = ["-A INPUT ", "-A OUTPUT ", "-A PREROUTING "].iter().any(|start| rule.starts_with(start));
    is_built_in && rule.rsplit_once(" -j ").is_some_and(|(_, target)| CHAINS.contains(&target))
}

/// A port, or a range of ports.
#[derive(Debug)]
pub(super) struct Ports {
    first: u16,
    last: u16,
}

impl From<u16> for Ports {
    fn from(port: u16) -> Self {
        Self { first: port, last: port }
    }
}

impl FromStr for Ports {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (first, last) = text.split_once(':').unwrap_or((text, text));
        match (first.parse(), last.parse()) {
            (Ok(first), Ok(last)) if first <= last => Ok(Self { first, last }),
            _ => Err("it is not a port, or a range such as 8000:8099"),
        }
    }
}

impl fmt::Display for Ports {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { first, last } = self;
        if first == last { write!(out, "{first}") } else { write!(out, "{first}:{last}") }
    }
}

/// A range of IP addresses.
#[derive(Debug)]
pub(super) struct Network {
    address: IpAddr,
    prefix: u8,
}

impl From<IpAddr> for Network {
    fn from(address: IpAddr) -> Self {
        Self { address, prefix: if address.is_ipv4() { 32 } else { 128 } }
    }
}

impl FromStr for Network {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const INVALID: &str = "it is not an IP address, or a network such as 10.0.0.0/8";
        let (address, prefix) = text.split_once('/').map_or((text, None), |(address, prefix)| (address, Some(prefix)));
        let host = Self::from(address.parse::<IpAddr>().map_err(|_| INVALID)?);
        match prefix.map_or(Ok(host.prefix), str::parse) {
            Ok(prefix) if prefix <= host.prefix => Ok(Self { prefix, ..host }),
            _ => Err(INVALID),
        }
    }
}

impl fmt::Display for Network {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", self.address, self.prefix)
    }
}

/// A user's id or name, or a range of ids such as `1000-1099`. iptables looks up names.
#[derive(Debug)]
pub(super) struct User(String);

impl FromStr for User {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        /// The longest name that `useradd` takes.
        const BYTES_MAX: usize = 32;
        let is_portable = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        match is_portable && (1..=BYTES_MAX).contains(&text.len()) && !text.starts_with('-') {
            true => Ok(Self(text.to_owned())),
            false => Err("it is not the ID or name of a user"),
        }
    }
}

impl fmt::Display for User {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}
