//! Certificates that servers issue to client agents: `auto_encrypt` and `auto_config`.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use quorate_cloud::join::Query;
use quorate_node::{Credential, Joiner};
use quorate_protocol::{CertificateNames, DefaultPolicy};
use quorate_state::Secret;
use serde_json::{Map, Value};

use super::{AclSettings, Addresses, ClusterSettings, Resolver};
use crate::input;
use crate::{introduced, network};

pub(super) const ASKS_WITH_TOKEN: &str = "auto_encrypt.tls";
pub(super) const ASKS_WITH_INTRO_TOKEN: &str = "auto_config.enabled";
pub(super) const ACCEPTS_TOKENS: &str = "auto_encrypt.allow_tls";
pub(super) const ACCEPTS_INTRO_TOKENS: &str = "auto_config.authorization.enabled";

/// It takes precedence over the configuration, as in Consul.
const INTRO_TOKEN_VARIABLE: &str = "CONSUL_INTRO_TOKEN";

/// The keys of `auto_config.authorization.static` that describe an auth method, and their names there.
const METHOD_KEYS: [(&str, &str); 13] = [
    ("bound_audiences", "BoundAudiences"),
    ("bound_issuer", "BoundIssuer"),
    ("claim_mappings", "ClaimMappings"),
    ("clock_skew_leeway", "ClockSkewLeeway"),
    ("expiration_leeway", "ExpirationLeeway"),
    ("jwks_ca_cert", "JWKSCACert"),
    ("jwks_url", "JWKSURL"),
    ("jwt_supported_algs", "JWTSupportedAlgs"),
    ("jwt_validation_pub_keys", "JWTValidationPubKeys"),
    ("list_claim_mappings", "ListClaimMappings"),
    ("not_before_leeway", "NotBeforeLeeway"),
    ("oidc_discovery_ca_cert", "OIDCDiscoveryCACert"),
    ("oidc_discovery_url", "OIDCDiscoveryURL"),
];

/// This agent's part in issuing certificates. By default it has none.
#[derive(Clone, Debug)]
pub struct CertificateSettings {
    /// How this agent gets its certificate from the servers, if it does.
    pub enrolment: Option<EnrolmentSettings>,
    /// Whether this server issues a first certificate to a client agent whose token may write its node.
    pub accepts_tokens: bool,
    /// Which intro tokens this server accepts, if any.
    pub introductions: Option<IntroductionSettings>,
    /// How long the certificates last that this server issues.
    pub lifetime: Duration,
}

impl CertificateSettings {
    /// The node's way into its cluster, if that is joined with tokens.
    pub fn joiner(&self) -> Option<&Joiner> {
        if let Credential::Joining(joiner) = &self.enrolment.as_ref()?.credential { Some(joiner) } else { None }
    }
}

/// How an agent gets its certificate from the servers.
#[derive(Clone, Debug)]
pub struct EnrolmentSettings {
    /// What it shows for the first one.
    pub credential: Credential,
    /// The names that it asks for.
    pub names: CertificateNames,
    /// Where it asks, each `host:port`.
    pub servers: Vec<String>,
    /// The clouds that know more servers.
    pub clouds: Vec<Query>,
    /// Whether it uses an agent token that comes from the servers. One in its own configuration takes precedence.
    pub takes_token: bool,
    /// Whether the configuration itself turns ACLs on, and not only the joining.
    pub has_own_acls: bool,
}

/// Which intro tokens a server accepts, and what it hands out for them.
#[derive(Clone, Debug, PartialEq)]
pub struct IntroductionSettings {
    /// The `Config` of an auth method of type `jwt`.
    pub method: String,
    /// Selectors that must all hold for the claims. `${node}` stands for the name that is asked for.
    pub assertions: Vec<String>,
    /// The values of this server's configuration that client agents take over, by key.
    pub shared: Vec<(&'static str, Value)>,
}

impl Resolver<'_> {
    pub(super) fn certificates(
        &self,
        node: &str,
        domain: &str,
        cluster: &ClusterSettings,
        acl: &AclSettings,
        addresses: &Addresses,
    ) -> CertificateSettings {
        let lifetime = self.certificate_lifetime();
        if self.is_joined {
            let enrolment = Some(self.joining(node, domain, cluster, addresses));
            return CertificateSettings { enrolment, accepts_tokens: false, introductions: None, lifetime };
        }
        self.check_without_joining();
        self.check_roles();
        let is_closed = acl.enforced.as_ref().is_some_and(|acl| acl.default_policy == DefaultPolicy::Deny);
        if self.is_on(ACCEPTS_TOKENS) && !is_closed {
            self.warn(ACCEPTS_TOKENS, "without ACLs that deny by default, anybody gets a certificate");
        }
        CertificateSettings {
            enrolment: self.enrols().then(|| self.enrolment(node, domain, cluster)),
            accepts_tokens: self.is_on(ACCEPTS_TOKENS),
            introductions: self.is_on(ACCEPTS_INTRO_TOKENS).then(|| self.introductions()),
            lifetime,
        }
    }

    fn check_roles(&self) {
        let is_server = self.is_server();
        let between_nodes = self.tls("tls.internal_rpc");
        for key in [ASKS_WITH_TOKEN, ASKS_WITH_INTRO_TOKEN].into_iter().filter(|key| self.is_on(key)) {
            if is_server {
                self.report(key, "it is for client agents; a server needs cert_file and key_file");
            } else if between_nodes.file("ca_file").or(between_nodes.file("ca_path")).is_none() {
                self.report(key, "it needs the CA of the servers' certificates: ca_file or ca_path");
            }
        }
        if self.is_on(ASKS_WITH_TOKEN) && self.is_on(ASKS_WITH_INTRO_TOKEN) {
            self.report(ASKS_WITH_TOKEN, "auto_config gets a certificate too; use only one of the two");
        }
        for key in [ACCEPTS_TOKENS, ACCEPTS_INTRO_TOKENS].into_iter().filter(|key| self.is_on(key)) {
            if !is_server && self.is_read("server") {
                self.report(key, "only a server can issue certificates");
            } else if between_nodes.file("cert_file").is_none() {
                self.report(key, "it needs this server's certificate: cert_file and key_file");
            } else if !between_nodes.flag("verify_incoming") {
                self.warn(key, "no agent needs a certificate until tls.internal_rpc.verify_incoming is set");
            }
        }
    }

    fn enrolment(&self, node: &str, domain: &str, cluster: &ClusterSettings) -> EnrolmentSettings {
        let port = self.port("ports.server", 8300).unwrap_or_default();
        let (key, credential, servers, name_keys) = if self.is_on(ASKS_WITH_INTRO_TOKEN) {
            let name_keys = ["auto_config.dns_sans", "auto_config.ip_sans"];
            (ASKS_WITH_INTRO_TOKEN, self.intro_token(), self.server_addresses(port), name_keys)
        } else {
            let name_keys = ["auto_encrypt.dns_san", "auto_encrypt.ip_san"];
            (ASKS_WITH_TOKEN, Credential::AgentToken, self.servers_to_join(cluster, Some(ASKS_WITH_TOKEN)), name_keys)
        };
        let [dns_key, ip_key] = name_keys;
        let names =
            CertificateNames { node: node.to_owned(), dns_names: self.texts(dns_key), ip_addresses: self.ips(ip_key) };
        if let Err(problem) = names.check(domain, &[]) {
            self.report(key, format_args!("servers would refuse the certificate: {problem}"));
        }
        let own_token = self.entry(introduced::TOKEN).filter(|entry| !introduced::is_source(self.merged, entry));
        let clouds =
            if key == ASKS_WITH_TOKEN { cluster.clouds.clone() } else { self.clouds("auto_config.server_addresses") };
        EnrolmentSettings {
            credential,
            names,
            servers,
            clouds,
            takes_token: own_token.is_none(),
            has_own_acls: self.has_own_acls(),
        }
    }

    pub(super) fn ips(&self, path: &str) -> Vec<IpAddr> {
        let wrong = |text: &str| self.report_in(path, text, format_args!("{text:?} is not an IP address"));
        self.texts(path).iter().filter_map(|text| text.parse().map_err(|_| wrong(text)).ok()).collect()
    }

    /// As in Consul, servers are expected on the machines that this agent joins, at the port that it has for servers.
    /// `asker` is the key that can't work without any.
    pub(super) fn servers_to_join(&self, cluster: &ClusterSettings, asker: Option<&str>) -> Vec<String> {
        let servers = self.server_ports(&[&cluster.start_join[..], &cluster.retry_join].concat());
        if let Some(asker) = asker.filter(|_| servers.is_empty() && cluster.clouds.is_empty() && self.is_clean()) {
            self.report(asker, "it needs servers to ask: retry_join");
        }
        servers
    }

    /// The server ports on the machines of these members of a pool.
    pub(super) fn server_ports(&self, members: &[String]) -> Vec<String> {
        let port = self.port("ports.server", 8300).unwrap_or_default();
        let hosts = members.iter().filter_map(|member| network::member_host_and_port(member, port));
        hosts.map(|(host, _)| address((host, port))).collect()
    }

    fn server_addresses(&self, port: u16) -> Vec<String> {
        const PATH: &str = "auto_config.server_addresses";
        if self.texts(PATH).iter().all(|text| text.trim().is_empty()) {
            self.report(ASKS_WITH_INTRO_TOKEN, format_args!("it needs servers to ask: {PATH}"));
        }
        self.members_to_join(PATH)
            .iter()
            .filter_map(|text| network::member_host_and_port(text, port))
            .map(address)
            .collect()
    }

    fn intro_token(&self) -> Credential {
        const FILE: &str = "auto_config.intro_token_file";
        let given = |path| self.text(path).filter(|text| !text.is_empty());
        let from_environment = input::variable(INTRO_TOKEN_VARIABLE).map(|token| input::trim(&token).to_owned());
        let token = from_environment.or(given("auto_config.intro_token").map(str::to_owned));
        match (&token, given(FILE)) {
            (None, Some(file)) => return Credential::IntroTokenFile(PathBuf::from(file)),
            (Some(_), Some(_)) => self.warn(FILE, "it has no effect: the intro token itself is given too"),
            (Some(_), None) => {}
            (None, None) => {
                let problem = format_args!("it needs intro_token, intro_token_file or {INTRO_TOKEN_VARIABLE}");
                self.report(ASKS_WITH_INTRO_TOKEN, problem);
            }
        }
        Credential::IntroToken(Secret { exposed: token.unwrap_or_default() })
    }

    fn introductions(&self) -> IntroductionSettings {
        const ASSERTIONS: &str = "auto_config.authorization.static.claim_assertions";
        let value = |path: &str| Some(self.entry(path)?.value.clone());
        let method = METHOD_KEYS.iter().filter_map(|(key, name)| {
            let path = format!("auto_config.authorization.static.{key}");
            // An auth method has its leeways in nanoseconds.
            let leeway = self.given_duration(&path).filter(|_| key.ends_with("_leeway"));
            Some(((*name).to_owned(), leeway.map(|leeway| leeway.0.into()).or_else(|| value(&path))?))
        });
        let assertions = self.texts(ASSERTIONS);
        if !assertions.iter().any(|assertion| assertion.contains("${node}")) {
            self.warn(ASSERTIONS, "none of them has ${node}, so each intro token is good for any node");
        }
        IntroductionSettings {
            method: Value::Object(method.collect::<Map<_, _>>()).to_string(),
            assertions,
            shared: introduced::SHARED.iter().filter_map(|key| Some((*key, value(key)?))).collect(),
        }
    }
}

/// `host:port`, with brackets around an address of IPv6.
fn address((host, port): (String, u16)) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
