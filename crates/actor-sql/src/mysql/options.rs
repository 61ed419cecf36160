//! What a `mysql://` URL means. Its parameters have the names that mysql_async gives them.

use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use mysql_common::proto::codec::Compression;
use percent_encoding::percent_decode_str;
use rustls::ClientConfig;

use crate::driver::SqlError;
use crate::settings::Settings;
use crate::tls::{Issuers, Verifier};

/// The highest `wait_timeout` that servers on all systems take.
const IDLE_SECONDS_MAX: u64 = 2_147_483;

pub(super) struct Options {
    pub(super) host: String,
    pub(super) port: u16,
    /// A Unix socket to use instead.
    pub(super) socket: Option<String>,
    pub(super) user: String,
    pub(super) password: String,
    pub(super) database: Option<String>,
    pub(super) tls: Option<Arc<ClientConfig>>,
    pub(super) allows_cleartext: bool,
    pub(super) compression: Option<Compression>,
    pub(super) keepalive: Duration,
    pub(super) is_nodelay: bool,
    pub(super) packet_bytes_max: usize,
    /// The most statements that a connection keeps prepared.
    pub(super) prepared_max: usize,
    /// After how long the server closes an idle connection, unless that is left to the server.
    pub(super) idle_seconds: Option<u64>,
    pub(super) counts_found_rows: bool,
}

impl Options {
    pub(super) fn new(settings: &Settings) -> Result<Self, SqlError> {
        let url = settings.url.trim().trim_start_matches("mysql://");
        let url = url.split_once('#').map_or(url, |(url, _)| url);
        let (url, query) = url.split_once('?').unwrap_or((url, ""));
        let mut options = Self::without_parameters(url, settings.limits.step())?;
        let mut requires_tls = false;
        let mut verifies_ca = true;
        let mut verifies_host = true;
        let mut has_public_roots = true;
        for (name, value) in form_urlencoded::parse(query.as_bytes()) {
            match &*name {
                "socket" => options.socket = Some(value.into_owned()),
                "require_ssl" => requires_tls = parse(&name, &value)?,
                "verify_ca" => verifies_ca = parse(&name, &value)?,
                "verify_identity" => verifies_host = parse(&name, &value)?,
                "built_in_roots" => has_public_roots = parse(&name, &value)?,
                "enable_cleartext_plugin" => options.allows_cleartext = parse(&name, &value)?,
                "compression" => options.compression = Some(compression(&value)?),
                "tcp_keepalive" => options.keepalive = Duration::from_millis(parse(&name, &value)?),
                "tcp_nodelay" => options.is_nodelay = parse(&name, &value)?,
                "max_allowed_packet" => {
                    options.packet_bytes_max = parse::<usize>(&name, &value)?.clamp(1 << 10, 1 << 30)
                }
                "stmt_cache_size" => options.prepared_max = parse(&name, &value)?,
                "wait_timeout" => options.idle_seconds = Some(parse::<u64>(&name, &value)?.clamp(1, IDLE_SECONDS_MAX)),
                "client_found_rows" => options.counts_found_rows = parse(&name, &value)?,
                // Release 0.1.2 took these two, so they can't be errors.
                "prefer_socket" => {
                    if parse(&name, &value)? {
                        tracing::warn!("the journal stays on TCP despite prefer_socket; set `socket` to use one");
                    }
                }
                "secure_auth" => {
                    if !parse::<bool>(&name, &value)? {
                        tracing::warn!("the journal does not log in with mysql_old_password, despite secure_auth");
                    }
                }
                "pool_min"
                | "pool_max"
                | "inactive_connection_ttl"
                | "ttl_check_interval"
                | "conn_ttl"
                | "abs_conn_ttl"
                | "abs_conn_ttl_jitter"
                | "reset_connection" => {
                    return Err(SqlError::permanent(format_args!(
                        "{name} is a setting of a pool; use `connections_max`"
                    )));
                }
                _ => return Err(SqlError::permanent(format_args!("the URL has the unknown parameter {name:?}"))),
            }
        }
        let host = Some(options.host.clone());
        let verifier = match settings.issuers()? {
            Some(issuers) => Verifier::new(issuers, host),
            None if !requires_tls => return Ok(options),
            None if !verifies_ca => Verifier::new(Issuers::Anybody, None),
            None if has_public_roots => Verifier::new(Issuers::Public, host.filter(|_| verifies_host)),
            None => return Err(SqlError::permanent("built_in_roots=false leaves no CA; pass the server's to `tls`")),
        };
        let config = verifier.into_config(rustls::ALL_VERSIONS, settings.own_certificate()?.as_ref())?;
        Ok(Self { tls: Some(Arc::new(config)), ..options })
    }

    /// `url` is `USER:PASSWORD@HOST:PORT/DATABASE`.
    fn without_parameters(url: &str, keepalive: Duration) -> Result<Self, SqlError> {
        let (authority, database) = url.split_once('/').unwrap_or((url, ""));
        let (account, server) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, password) = account.split_once(':').unwrap_or((account, ""));
        let (host, port) = server.rsplit_once(':').filter(|_| !server.ends_with(']')).unwrap_or((server, ""));
        if host.is_empty() {
            return Err(SqlError::permanent("the URL has no host"));
        }
        let decode = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        Ok(Self {
            host: host.trim_matches(['[', ']']).to_owned(),
            port: if port.is_empty() { 3306 } else { parse("port", port)? },
            socket: None,
            user: decode(user),
            password: decode(password),
            database: database.split('/').next().filter(|name| !name.is_empty()).map(decode),
            tls: None,
            allows_cleartext: false,
            compression: None,
            keepalive,
            is_nodelay: true,
            packet_bytes_max: 16 << 20,
            prepared_max: 64,
            idle_seconds: None,
            counts_found_rows: false,
        })
    }
}

/// The error leaves out the value, which may be a piece of a password that was not percent-encoded.
fn parse<T: FromStr>(name: &str, value: &str) -> Result<T, SqlError> {
    value.parse().map_err(|_| SqlError::permanent(format_args!("the URL has an invalid {name}")))
}

fn compression(value: &str) -> Result<Compression, SqlError> {
    match value.as_bytes() {
        b"fast" => Ok(Compression::fast()),
        b"best" => Ok(Compression::best()),
        b"on" | b"true" => Ok(Compression::default()),
        [digit @ b'0'..=b'9'] => Ok(Compression::new((digit - b'0').into())),
        _ => Err(SqlError::permanent("compression must be on, fast, best or a digit")),
    }
}
