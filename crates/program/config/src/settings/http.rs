//! Where HTTP is served, and by which rules.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use quorate_http::tls::{TlsError, TlsFiles};
use quorate_http::{Network, Origin, Terms};

use super::resolver::{DAY, seconds};
use super::self_signed::HTTPS;
use super::tls::{Culprits, explained};
use super::{Resolver, network};

/// Where HTTP is served, and by which rules.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HttpSettings {
    /// Unix sockets that it is served on, in addition to the addresses.
    pub sockets: Vec<PathBuf>,
    /// Who may use those.
    pub socket_access: SocketAccess,
    /// Where HTTPS is served; nowhere by default.
    pub https: Vec<SocketAddr>,
    /// Its certificates; present if it is served.
    pub tls: Option<TlsFiles>,
    /// The files of the certificates, and how messages name the key of each.
    pub tls_culprits: Culprits,
    /// Headers that every answer gets.
    pub response_headers: BTreeMap<String, String>,
    /// The networks that may write; all if there are none.
    pub write_networks: Vec<Network>,
    /// The web pages that may use the API, in addition to the agent's own.
    pub allowed_origins: Vec<Origin>,
    /// Beginnings of the paths that are not served.
    pub blocked_paths: Vec<String>,
    /// The largest head of a request in bytes; 256 KiB by default.
    pub head_bytes_max: usize,
    /// How long clients may take.
    pub timeouts: HttpTimeouts,
}

/// How long clients may take, from a second to a day. `None` leaves it to the HTTP server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpTimeouts {
    /// To send the head of a request.
    pub head: Option<Duration>,
    /// To send its body.
    pub read: Option<Duration>,
    /// To read an answer.
    pub write: Option<Duration>,
    /// To begin the next request.
    pub idle: Option<Duration>,
}

/// What Go's server allows beyond `max_header_bytes`, as room for a buffer.
const HEAD_SLACK_BYTES: usize = 4 << 10;
/// The most that `max_header_bytes` may be: each connection can hold that much memory while its head arrives.
const HEAD_BYTES_LIMIT: i64 = 16 << 20;

/// Who may use a Unix socket. Without a value, the defaults of the process apply.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SocketAccess {
    /// The owner, by name or number.
    pub user: Option<String>,
    /// The group, by name or number.
    pub group: Option<String>,
    /// The mode, such as 0o777.
    pub mode: Option<u32>,
}

impl HttpSettings {
    /// Why the certificates can't be used, with the location of the key that names the file.
    pub fn tls_problem(&self, error: &TlsError) -> String {
        explained(&self.tls_culprits, error)
    }
}

impl Resolver<'_> {
    /// The addresses and the sockets of `addresses.KEY`, else of `client_addr`.
    pub(super) fn clients(&self, key: &str) -> (Vec<std::net::IpAddr>, Vec<PathBuf>) {
        let own = format!("addresses.{key}");
        let path = if self.text(&own).is_some() { own.as_str() } else { "client_addr" };
        let text = self.text(path).unwrap_or("127.0.0.1");
        let (sockets, ips): (Vec<&str>, Vec<&str>) =
            text.split_whitespace().partition(|word| word.starts_with("unix://"));
        let ips = network::parse_ips(&ips.join(" ")).unwrap_or_else(|problem| {
            self.report(path, problem);
            Vec::new()
        });
        let sockets = sockets.into_iter().filter_map(|socket| socket.strip_prefix("unix://")).map(PathBuf::from);
        (ips, sockets.collect())
    }

    pub(super) fn http_settings(&self, sockets: Vec<PathBuf>) -> HttpSettings {
        let tls = self.server_files("tls.https").or_else(|| self.without_certificate(&HTTPS));
        let https = self.https();
        HttpSettings {
            sockets,
            socket_access: self.socket_access(),
            https,
            tls_culprits: tls.as_ref().map(|_| self.tls("tls.https").culprits()).unwrap_or_default(),
            tls,
            response_headers: self.response_headers(),
            write_networks: self.networks("http_config.allow_write_http_from"),
            allowed_origins: self.allowed_origins(),
            blocked_paths: self.blocked_paths(),
            head_bytes_max: self.head_bytes_max(),
            timeouts: self.http_timeouts(),
        }
    }

    fn http_timeouts(&self) -> HttpTimeouts {
        let timeout = |path| self.time_limit(path, seconds(1)..=DAY);
        HttpTimeouts {
            head: timeout("http_config.read_header_timeout"),
            read: timeout("http_config.read_timeout"),
            write: timeout("http_config.write_timeout"),
            idle: timeout("http_config.idle_timeout"),
        }
    }

    fn https(&self) -> Vec<SocketAddr> {
        // Consul's default is that there is none.
        let Some(port) = self.port("ports.https", 0) else { return Vec::new() };
        let (ips, sockets) = self.clients("https");
        if self.text("addresses.https").is_some() && !sockets.is_empty() {
            self.report("addresses.https", "Unix sockets are served without TLS, by addresses.http");
        }
        ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect()
    }

    fn socket_access(&self) -> SocketAccess {
        let given = |path| self.text(path).filter(|text| !text.is_empty());
        let mode = given("unix_sockets.mode").and_then(|text| {
            let mode = u32::from_str_radix(text, 8).ok().filter(|mode| *mode <= 0o7777);
            if mode.is_none() {
                self.report("unix_sockets.mode", "it must be octal digits, such as 0770");
            }
            mode
        });
        SocketAccess {
            user: given("unix_sockets.user").map(str::to_owned),
            group: given("unix_sockets.group").map(str::to_owned),
            mode,
        }
    }

    fn response_headers(&self) -> BTreeMap<String, String> {
        const PATH: &str = "http_config.response_headers";
        let headers = self.entry(PATH).and_then(|entry| entry.value.as_object());
        let names = headers.into_iter().flatten().map(|(name, _)| (name.as_str(), 1));
        if let Err(problem) = quorate_protocol::validate::headers(names) {
            self.report(PATH, problem);
        }
        let mut checked = BTreeMap::new();
        for (name, value) in headers.into_iter().flatten() {
            let value = value.as_str().unwrap_or_default();
            if !quorate_http::is_header(name, value) {
                self.report_in(PATH, name, format_args!("{name:?}: {value:?} can't be sent as a header"));
            }
            checked.insert(name.clone(), value.to_owned());
        }
        checked
    }

    fn head_bytes_max(&self) -> usize {
        let given = self.number("http_config.max_header_bytes", 0, i64::MIN..=HEAD_BYTES_LIMIT);
        // As in Go, there is no such setting below 1.
        let given = usize::try_from(given).ok().filter(|bytes| *bytes > 0);
        given.map_or(Terms::default().head_bytes_max, |bytes| bytes + HEAD_SLACK_BYTES)
    }

    fn blocked_paths(&self) -> Vec<String> {
        const PATH: &str = "http_config.block_endpoints";
        let paths = self.texts(PATH);
        for path in &paths {
            if let Err(problem) = quorate_http::check_blocked(path, &self.content_path()) {
                self.report_in(PATH, path, format_args!("{path:?} would block nothing: {problem}"));
            }
        }
        paths
    }

    fn allowed_origins(&self) -> Vec<Origin> {
        const PATH: &str = "http_config.allowed_origins";
        let origins = self.texts(PATH).into_iter().filter_map(|text| {
            let problem = format_args!("{text:?} is not an origin, such as https://dashboard.example.com");
            text.parse().map_err(|_| self.report_in(PATH, &text, problem)).ok()
        });
        origins.collect()
    }
}
