//! Where orchestrator's API is served, and who may use it.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use quorate_base::names::check_secret;
use quorate_failover_http::{Access, Credential, Proxy, Secret, Settings, User};
use quorate_http::tls::TlsFiles;
use quorate_topology::ClusterFilter;
use serde_json::Value;

use super::Block;
use super::block::path;
use crate::network;

const USERS: &str = "api.users";

/// Where the API is served, and by which rules.
#[derive(Clone, Debug)]
pub struct ApiSettings {
    /// Nowhere by default.
    pub addresses: Vec<SocketAddr>,
    /// Its certificates, if it uses TLS: its own, or those of the agent's HTTPS.
    pub tls: Option<TlsFiles>,
    /// Who may do what.
    pub rules: Settings,
}

impl Block<'_, '_> {
    /// `https` has the agent's own certificates.
    pub(super) fn api(self, https: Option<&TlsFiles>) -> ApiSettings {
        let api = ApiSettings { addresses: self.api_addresses(), tls: self.api_tls(https), rules: self.api_rules() };
        let is_exposed = api.addresses.iter().any(|address| !address.ip().is_loopback());
        let Settings { allows_anonymous_mutations: is_open, users, is_read_only, .. } = &api.rules;
        if *is_open && !users.is_empty() {
            self.warn("api.allow_anonymous_mutations", "it has no effect, because there are users");
        } else if *is_open && is_exposed && !is_read_only {
            self.warn("api.allow_anonymous_mutations", "everybody who reaches the API can change every topology");
        }
        api
    }

    fn api_addresses(self) -> Vec<SocketAddr> {
        let Some(port) = self.0.port(&path("api.port"), 0) else { return Vec::new() };
        let ips = match self.text("api.address") {
            Some(text) => network::parse_ips(text).unwrap_or_else(|problem| {
                self.report("api.address", problem);
                Vec::new()
            }),
            None => self.0.clients("failover").0,
        };
        if ips.is_empty() && self.0.is_clean() {
            self.report("api.port", "it needs an IP address: api.address");
        }
        ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect()
    }

    fn api_tls(self, https: Option<&TlsFiles>) -> Option<TlsFiles> {
        const VERIFY: &str = "api.verify_incoming";
        let file = |key| self.text(key).map(PathBuf::from);
        if !self.flag("api.tls", false) {
            ["api.ca_file", "api.cert_file", "api.key_file"].iter().for_each(|key| self.require(key, "api.tls"));
            if self.flag(VERIFY, false) {
                self.report(VERIFY, "it needs api.tls");
            } else if self.text("api.cert_file").is_some() {
                self.warn("api.cert_file", "it has no effect without api.tls");
            }
            return None;
        }
        let mut files = match (file("api.cert_file"), file("api.key_file"), https) {
            (None, None, Some(https)) => https.clone(),
            (Some(certificate_file), Some(key_file), _) => {
                let group = self.0.tls("tls.https");
                TlsFiles {
                    certificate_file,
                    key_file,
                    authority_file: None,
                    authority_directory: None,
                    issuer_file: None,
                    verify_clients: false,
                    version_min: group.version(),
                    cipher_suites: group.cipher_suites(),
                }
            }
            _ => {
                self.report("api.tls", "it needs api.cert_file and api.key_file, or a certificate in tls.https");
                return None;
            }
        };
        if let Some(authority) = file("api.ca_file") {
            (files.authority_file, files.authority_directory) = (Some(authority), None);
        }
        files.verify_clients = self.flag(VERIFY, files.verify_clients);
        if files.verify_clients && files.authority_file.is_none() && files.authority_directory.is_none() {
            self.report(VERIFY, "it needs a CA: api.ca_file");
        }
        Some(files)
    }

    fn api_rules(self) -> Settings {
        let default = Settings::default();
        let rooted = |key| self.text(key).map(|text| format!("/{}", text.trim_matches('/')));
        let users: Vec<User> = self.blocks(USERS).filter_map(|user| self.user(user)).collect();
        let has_proxy = users.iter().any(|user| matches!(user.credential, Credential::Proxy));
        Settings {
            url_prefix: rooted("api.url_prefix").filter(|prefix| prefix != "/").unwrap_or(default.url_prefix),
            status_path: rooted("api.status_path").unwrap_or(default.status_path),
            is_read_only: self.flag("api.read_only", default.is_read_only),
            allows_get_mutations: self.flag("api.allow_get_mutations", default.allows_get_mutations),
            allows_anonymous_mutations: self.flag("api.allow_anonymous_mutations", default.allows_anonymous_mutations),
            users,
            proxy: has_proxy.then(|| self.proxy()),
        }
    }

    fn user(self, user: &Value) -> Option<User> {
        let text = |field: &str| user[field].as_str().filter(|text| !text.is_empty());
        let wrong = |problem: &str| {
            self.report(USERS, format_args!("user {:?}: {problem}", text("name").unwrap_or_default()));
            None
        };
        let Some(name) = text("name") else { return wrong("it needs a name") };
        let credential = match (text("password"), text("token"), user["proxy"] == true) {
            (Some(password), None, false) => Credential::Password(Secret::new(&self.secret(USERS, password))),
            (None, Some(token), false) => {
                let token = self.secret(USERS, token);
                // These tokens may be phrases.
                if let Err(problem) = check_secret(&token.replace(' ', "")) {
                    return wrong(&format!("token: {problem}"));
                }
                Credential::Token(Secret::new(&token))
            }
            (None, None, true) => Credential::Proxy,
            _ => return wrong("it needs exactly one of password, token and proxy = true"),
        };
        let access = match text("access") {
            None | Some("read") => Access::Read,
            Some("write") => Access::Write,
            Some(_) => return wrong("access must be read or write"),
        };
        let filters = user["clusters"].as_array();
        if filters.is_some_and(Vec::is_empty) {
            return wrong("clusters is empty; leave it out for all clusters, or set access to read");
        }
        let filters = filters.into_iter().flatten().filter_map(Value::as_str);
        let clusters = filters.filter_map(|filter| self.parsed(USERS, filter, changeable)).collect();
        Some(User { name: name.to_owned(), credential, access, clusters })
    }

    fn proxy(self) -> Proxy {
        let trusted: Vec<IpAddr> = self.each("api.proxy_addresses", str::parse);
        if trusted.is_empty() && self.0.is_clean() {
            self.report(USERS, "users of a proxy need failover.api.proxy_addresses, or anybody could pose as them");
        }
        Proxy { header: self.text("api.proxy_header").unwrap_or("X-Forwarded-User").to_owned(), trusted }
    }
}

/// A filter for the clusters that a user may change. A bare name is no pattern here, or `shop` would open `workshop`
/// too.
fn changeable(text: &str) -> Result<ClusterFilter, String> {
    let is_name = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_:".contains(&byte));
    if !(is_name || text == "*" || text.starts_with("alias=") || text.starts_with("alias~=")) {
        return Err("a cluster must be named exactly; for a pattern, use alias~=".to_owned());
    }
    ClusterFilter::parse(text).map_err(|error| error.to_string())
}
