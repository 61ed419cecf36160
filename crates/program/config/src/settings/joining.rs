//! Making a cluster with `-init`, and joining one with a token.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_base::Host;
use quorate_ca::{InitSecret, Invitation, TokenKind};
use quorate_node::{Credential, Entry, Init, Issuing, Joiner};
use quorate_protocol::CertificateNames;

use super::certificates::{
    ACCEPTS_INTRO_TOKENS, ACCEPTS_TOKENS, ASKS_WITH_INTRO_TOKEN, ASKS_WITH_TOKEN, EnrolmentSettings,
};
use super::resolver::{hours, seconds};
use super::{Addresses, ClusterSettings, Resolver, remembers_members};
use crate::entry::asks;
use crate::joined;

const INIT: &str = "init.enabled";
const INIT_NODE: &str = "init.node";
const INIT_SECRET: &str = "init.secret";
const JOIN_TOKEN: &str = "join_token";

const HAS_KEYS: &str = "a node that joins with a token gets its keys from the cluster; remove this";
const ONLY_QUORATE: &str = "Consul can't take part in a cluster that is joined with tokens";

/// The keys that such a node can't act on, and why.
const CONFLICTS: &[(&str, &str)] = &[
    ("encrypt", HAS_KEYS),
    (ASKS_WITH_TOKEN, HAS_KEYS),
    (ASKS_WITH_INTRO_TOKEN, HAS_KEYS),
    (ACCEPTS_TOKENS, HAS_KEYS),
    (ACCEPTS_INTRO_TOKENS, HAS_KEYS),
    ("allow_consul_agents", ONLY_QUORATE),
    ("allow_consul_datacenters", ONLY_QUORATE),
    ("migrate_from_consul", ONLY_QUORATE),
    ("primary_datacenter", "a datacenter learns its primary by joining that with a token; remove this"),
];

/// The keys that such a node can't turn off.
const ALWAYS_ON: &[&str] =
    &["acl.enabled", "acl.enable_token_replication", "encrypt_verify_incoming", "encrypt_verify_outgoing"];

impl Resolver<'_> {
    pub(super) fn joining(
        &self,
        node: &str,
        domain: &str,
        cluster: &ClusterSettings,
        &Addresses { nodes, advertise, .. }: &Addresses,
    ) -> EnrolmentSettings {
        self.check_conflicts();
        if self.is_in_use() {
            self.check_nothing_breaks();
        }
        let entry = self.way_in(node);
        let asker = if self.entry(JOIN_TOKEN).is_some() { JOIN_TOKEN } else { INIT_SECRET };
        let must_ask = matches!(entry, Some(Entry::Join(_))) && !self.has_stored("node-id");
        let servers = self.servers_to_join(cluster, must_ask.then_some(asker));
        let mut ip_addresses = self.ips("auto_encrypt.ip_san");
        let serves_others =
            self.port("ports.https", 0).is_some() && !self.clients("https").0.iter().all(IpAddr::is_loopback);
        if serves_others && !ip_addresses.contains(&advertise) {
            ip_addresses.push(advertise);
        }
        let names =
            CertificateNames { node: node.to_owned(), dns_names: self.texts("auto_encrypt.dns_san"), ip_addresses };
        if let Err(problem) = names.check(domain, &[]) {
            self.report("node_name", format_args!("servers would refuse the certificate: {problem}"));
        }
        let usual = Issuing::new(domain.to_owned());
        let issuing = Issuing { is_for_joining: true, lifetime: self.certificate_lifetime(), ..usual };
        let credential = Credential::Joining(Arc::new(Joiner::new(self.is_server(), nodes, entry, issuing)));
        let clouds = cluster.clouds.clone();
        EnrolmentSettings { credential, names, servers, clouds, takes_token: false, has_own_acls: self.has_own_acls() }
    }

    pub(super) fn has_own_acls(&self) -> bool {
        self.is_on("acl.enabled") && !self.is_default("acl.enabled")
    }

    fn is_default(&self, path: &str) -> bool {
        self.entry(path).is_some_and(joined::is_default)
    }

    /// Whether the node has yet to join, and has run in a cluster with others.
    fn is_in_use(&self) -> bool {
        let Some(directory) = self.data_dir().filter(|directory| !joined::has_joined(directory)) else { return false };
        match self.is_server() {
            true => remembers_members(&*Host::real().disk, &Path::new(directory).join("gossip")),
            false => self.has_stored("node-id"),
        }
    }

    /// The defaults of joining would cut off the programs of a cluster that is in use. So its operator must decide.
    fn check_nothing_breaks(&self) {
        // If all servers waited for the first, it would have no majority.
        if self.entry(INIT_SECRET).is_some() && !self.is_on(INIT) && self.entry(JOIN_TOKEN).is_none() {
            const PROBLEM: &str = "it is for a new cluster, and this server belongs to one; to secure that, start one \
                                   server with -init, and then the others one by one with the tokens that it prints";
            self.report(INIT_SECRET, PROBLEM);
        }
        if self.is_default("addresses.http") && self.port("ports.http", 8500).is_some() {
            const PROBLEM: &str = "other machines would lose plain HTTP, and get HTTPS on port 8501; set addresses.http \
                                   to this address to keep it, or to 127.0.0.1";
            self.report("client_addr", PROBLEM);
        }
        if self.has_own_acls() && self.is_default("acl.default_policy") {
            self.report(
                "acl.enabled",
                "ACLs would deny by default; once all programs have a token, set acl.default_policy to deny",
            );
        }
        let decides = self.is_server() && self.is_on("connect.enabled");
        if decides && self.is_default("acl.default_policy") && self.entry("default_intention_policy").is_none() {
            const PROBLEM: &str = "connections without an intention would be denied; set default_intention_policy, to \
                                   allow to keep them";
            self.report("connect.enabled", PROBLEM);
        }
    }

    pub(super) fn certificate_lifetime(&self) -> Duration {
        const PATH: &str = "certificate_ttl";
        self.nearest(PATH, self.given_duration(PATH).unwrap_or(hours(72)), seconds(10)..=hours(90 * 24)).to_std()
    }

    /// Refuses the keys that do nothing unless a cluster is made.
    pub(super) fn check_without_joining(&self) {
        self.require(INIT_NODE, INIT_SECRET);
        self.require("init.servers", INIT);
        self.require("init.token_ttl", INIT);
    }

    fn check_conflicts(&self) {
        if self.is_dev {
            const PROBLEM: &str = "with -dev, the server is alone and open; use -server and -data-dir";
            let given = [INIT, INIT_SECRET, JOIN_TOKEN].into_iter().find(|key| self.entry(key).is_some());
            self.report(given.unwrap_or("data_dir"), PROBLEM);
        }
        for (key, reason) in CONFLICTS.iter().filter(|(key, _)| self.entry(key).is_some_and(|it| asks(&it.value))) {
            self.report(key, reason);
        }
        for key in ALWAYS_ON.iter().filter(|key| self.flag(key) == Some(false)) {
            self.report(key, "it is always on in a cluster that is joined with tokens");
        }
        // The leader's value counts, so the cluster would be open whenever this server leads.
        if self.text("acl.default_policy").is_some_and(|policy| policy == "allow") {
            const PROBLEM: &str = "a cluster that is joined with tokens denies by default; give the anonymous token what \
                                   programs without a token need, and set this to deny";
            self.report("acl.default_policy", PROBLEM);
        }
        if self.is_on("insecure") {
            self.warn("insecure", "it has no effect: this node's cluster is joined with tokens");
        }
    }

    /// How the node gets into its cluster. One that has joined needs no way.
    fn way_in(&self, node: &str) -> Option<Entry> {
        if !self.data_dir().is_some_and(joined::has_joined) {
            self.require(INIT_NODE, INIT_SECRET);
        }
        let secret = self.parsed::<InitSecret>(INIT_SECRET);
        let token = self.parsed::<Invitation>(JOIN_TOKEN);
        let is_first = self.is_on(INIT) || self.text(INIT_NODE).is_some_and(|first| first.eq_ignore_ascii_case(node));
        let is_server = self.is_server();
        for key in [INIT, INIT_SECRET].into_iter().filter(|key| self.entry(key).is_some_and(|it| asks(&it.value))) {
            if !is_server && self.is_read("server") {
                self.report(key, "it is for servers; add -server, or give this client agent a join token");
            }
        }
        match token {
            Some(token) if token.kind == TokenKind::Datacenter => match secret {
                Some(secret) if !is_first => Some(Entry::Join(secret.invitation(true))),
                secret => Some(Entry::Init(Init { primary: Some((token, self.primary())), ..self.init(secret) })),
            },
            Some(_) if self.is_on(INIT) => {
                self.report(JOIN_TOKEN, "-init makes a new cluster, and this joins one; use only one of the two");
                None
            }
            Some(token) => {
                if (token.kind == TokenKind::Server) != is_server && self.is_read("server") {
                    let (role, remedy) = if is_server { ("client agents", "remove") } else { ("servers", "add") };
                    self.report(
                        JOIN_TOKEN,
                        format_args!("it is for {role}; {remedy} -server, or use a different token"),
                    );
                }
                Some(Entry::Join(token))
            }
            None if is_first => Some(Entry::Init(self.init(secret))),
            None => secret.map(|secret| Entry::Join(secret.invitation(true))),
        }
    }

    /// Where the first server of a further datacenter asks to be admitted.
    fn primary(&self) -> Vec<String> {
        let servers = self.server_ports(&[self.members("start_join_wan"), self.members("retry_join_wan")].concat());
        if !self.is_server() && self.is_read("server") {
            self.report(
                JOIN_TOKEN,
                "it is for the first server of a datacenter; add -server, or use a different token",
            );
        } else if self.is_in_use() {
            self.report(JOIN_TOKEN, "it is for a new datacenter, and this server belongs to one that is in use");
        } else if servers.is_empty() && self.is_clean() && !self.has_stored("node-id") {
            self.report(JOIN_TOKEN, "it needs the addresses of the primary's servers: retry_join_wan");
        }
        servers
    }

    fn init(&self, secret: Option<InitSecret>) -> Init {
        const TTL: &str = "init.token_ttl";
        if self.is_on("read_replica") {
            self.report("read_replica", "the first server must vote");
        }
        let token_lifetime = self.given_duration(TTL).unwrap_or(hours(1));
        Init {
            secret,
            primary: None,
            servers: self.number("init.servers", 3, 1..=99) as u32,
            token_lifetime: self.nearest(TTL, token_lifetime, seconds(1)..=hours(365 * 24)).to_std(),
        }
    }

    /// An empty text is malformed too: it is a secret that went missing.
    fn parsed<T: std::str::FromStr<Err: std::fmt::Display>>(&self, path: &str) -> Option<T> {
        self.text(path)?.parse().map_err(|problem| self.report(path, problem)).ok()
    }
}
