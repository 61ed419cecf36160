//! Making a cluster with `-init`, and joining one with a token.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use quorate_ca::{InitSecret, Invitation};
use quorate_node::{Credential, Entry, Init, Issuing, Joiner};
use quorate_protocol::CertificateNames;

use super::certificates::{
    ACCEPTS_INTRO_TOKENS, ACCEPTS_TOKENS, ASKS_WITH_INTRO_TOKEN, ASKS_WITH_TOKEN, EnrolmentSettings,
};
use super::resolver::{hours, seconds};
use super::{Addresses, ClusterSettings, Resolver};
use crate::entry::asks;

const INIT: &str = "init.enabled";
const INIT_NODE: &str = "init.node";
const INIT_SECRET: &str = "init.secret";
const JOIN_TOKEN: &str = "join_token";

const HAS_KEYS: &str = "a node that joins with a token gets its keys from the cluster; remove this";
const ONLY_QUORATE: &str = "Consul can't take part in a cluster that is joined with tokens";
const ONE_DATACENTER: &str = "a cluster that is joined with tokens has one datacenter";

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
    ("retry_join_wan", ONE_DATACENTER),
    ("start_join_wan", ONE_DATACENTER),
];

/// The keys that such a node can't turn off.
const ALWAYS_ON: &[&str] = &["acl.enabled", "encrypt_verify_incoming", "encrypt_verify_outgoing"];

impl Resolver<'_> {
    pub(super) fn joining(
        &self,
        node: &str,
        domain: &str,
        cluster: &ClusterSettings,
        &Addresses { nodes, advertise, .. }: &Addresses,
    ) -> EnrolmentSettings {
        self.check_conflicts();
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
        EnrolmentSettings { credential, names, servers, clouds: cluster.clouds.clone(), takes_token: false }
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
        if self
            .text("primary_datacenter")
            .is_some_and(|it| !it.is_empty() && !it.eq_ignore_ascii_case(&self.datacenter()))
        {
            self.report("primary_datacenter", ONE_DATACENTER);
        }
        if self.is_on("insecure") {
            self.warn("insecure", "it has no effect: this node's cluster is joined with tokens");
        }
    }

    /// How the node gets into its cluster. One that has joined needs no way.
    fn way_in(&self, node: &str) -> Option<Entry> {
        self.require(INIT_NODE, INIT_SECRET);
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
            Some(_) if self.is_on(INIT) => {
                self.report(JOIN_TOKEN, "-init makes a new cluster, and this joins one; use only one of the two");
                None
            }
            Some(token) => {
                if token.is_for_servers != is_server && self.is_read("server") {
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

    fn init(&self, secret: Option<InitSecret>) -> Init {
        const TTL: &str = "init.token_ttl";
        if self.is_on("read_replica") {
            self.report("read_replica", "the first server must vote");
        }
        let token_lifetime = self.given_duration(TTL).unwrap_or(hours(1));
        Init {
            secret,
            servers: self.number("init.servers", 3, 1..=99) as u32,
            token_lifetime: self.nearest(TTL, token_lifetime, seconds(1)..=hours(365 * 24)).to_std(),
        }
    }

    /// An empty text is malformed too: it is a secret that went missing.
    fn parsed<T: std::str::FromStr<Err: std::fmt::Display>>(&self, path: &str) -> Option<T> {
        self.text(path)?.parse().map_err(|problem| self.report(path, problem)).ok()
    }
}
