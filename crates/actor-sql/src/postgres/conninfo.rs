//! What was typed: a connection string of libpq, as a URL or as `keyword=value` pairs.
//!
//! The grammar is that of "Connection Strings" in PostgreSQL's manual. No error quotes a value, since any may be a piece
//! of a password that was not escaped.

use std::collections::BTreeMap;
use std::fmt::Display;

use percent_encoding::percent_decode_str;

use crate::driver::SqlError;

/// The keywords of libpq 18, with their environment variables. `options.rs` and `ssl.rs` give them their meanings.
pub(super) const KEYWORDS: &[(&str, &str)] = &[
    ("application_name", "PGAPPNAME"),
    ("channel_binding", "PGCHANNELBINDING"),
    ("client_encoding", "PGCLIENTENCODING"),
    ("connect_timeout", "PGCONNECT_TIMEOUT"),
    ("dbname", "PGDATABASE"),
    ("fallback_application_name", ""),
    ("gssdelegation", "PGGSSDELEGATION"),
    ("gssencmode", "PGGSSENCMODE"),
    ("gsslib", "PGGSSLIB"),
    ("host", "PGHOST"),
    ("hostaddr", "PGHOSTADDR"),
    ("keepalives", ""),
    ("keepalives_count", ""),
    ("keepalives_idle", ""),
    ("keepalives_interval", ""),
    ("krbsrvname", "PGKRBSRVNAME"),
    ("load_balance_hosts", "PGLOADBALANCEHOSTS"),
    ("max_protocol_version", "PGMAXPROTOCOLVERSION"),
    ("min_protocol_version", "PGMINPROTOCOLVERSION"),
    ("oauth_client_id", ""),
    ("oauth_client_secret", ""),
    ("oauth_issuer", ""),
    ("oauth_scope", ""),
    ("options", "PGOPTIONS"),
    ("passfile", "PGPASSFILE"),
    ("password", "PGPASSWORD"),
    ("port", "PGPORT"),
    ("replication", ""),
    ("require_auth", "PGREQUIREAUTH"),
    ("requirepeer", "PGREQUIREPEER"),
    ("scram_client_key", ""),
    ("scram_server_key", ""),
    ("service", "PGSERVICE"),
    ("servicefile", "PGSERVICEFILE"),
    ("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION"),
    ("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"),
    ("sslcert", "PGSSLCERT"),
    ("sslcertmode", "PGSSLCERTMODE"),
    ("sslcompression", "PGSSLCOMPRESSION"),
    ("sslcrl", "PGSSLCRL"),
    ("sslcrldir", "PGSSLCRLDIR"),
    ("sslkey", "PGSSLKEY"),
    ("sslkeylogfile", ""),
    ("sslmode", "PGSSLMODE"),
    ("sslnegotiation", "PGSSLNEGOTIATION"),
    ("sslpassword", ""),
    ("sslrootcert", "PGSSLROOTCERT"),
    ("sslsni", "PGSSLSNI"),
    ("target_session_attrs", "PGTARGETSESSIONATTRS"),
    ("tcp_user_timeout", ""),
    ("user", "PGUSER"),
];

/// The choices for which libpq refuses an empty value, instead of taking it for the default.
const NEVER_EMPTY: [&str; 7] = [
    "channel_binding",
    "gssencmode",
    "load_balance_hosts",
    "sslcertmode",
    "sslmode",
    "sslnegotiation",
    "target_session_attrs",
];

#[derive(Default)]
pub(super) struct Conninfo(BTreeMap<&'static str, Entry>);

struct Entry {
    value: String,
    /// The variable or file that it is from, unless that is the connection string.
    origin: Option<String>,
}

impl Conninfo {
    /// The value, unless it is empty. An empty one still hides the environment's.
    pub(super) fn get(&self, keyword: &str) -> Option<&str> {
        self.0.get(keyword).map(|entry| &*entry.value).filter(|value| !value.is_empty())
    }

    /// The value, if the connection string itself has it.
    pub(super) fn explicit(&self, keyword: &str) -> Option<&str> {
        self.get(keyword).filter(|_| self.0[keyword].origin.is_none())
    }

    /// The value, which must be one of these.
    pub(super) fn choice(&self, keyword: &str, supported: &[&'static str]) -> Result<Option<&'static str>, SqlError> {
        let value = self.0.get(keyword).map(|entry| &*entry.value);
        let Some(value) = value.filter(|it| !it.is_empty() || NEVER_EMPTY.contains(&keyword)) else { return Ok(None) };
        let found = supported.iter().copied().find(|it| it.eq_ignore_ascii_case(value));
        found.map(Some).ok_or_else(|| self.refuse(keyword, format_args!("must be one of: {}", supported.join(", "))))
    }

    /// The value as a number. Zero and less mean the default.
    pub(super) fn positive(&self, keyword: &str) -> Result<Option<u32>, SqlError> {
        let number = self.get(keyword).map_or(Ok(0), |value| value.trim().parse::<i32>());
        let number = number.map_err(|_| self.refuse(keyword, "must be a whole number"))?;
        Ok((number > 0).then_some(number.cast_unsigned()))
    }

    /// An error that names a keyword, and where it was set.
    pub(super) fn refuse(&self, keyword: &str, problem: impl Display) -> SqlError {
        match self.0.get(keyword).and_then(|entry| entry.origin.as_ref()) {
            Some(origin) => SqlError::permanent(format_args!("{keyword} (from {origin}) {problem}")),
            None => SqlError::permanent(format_args!("{keyword} {problem}")),
        }
    }

    /// Adds a value, unless the keyword has one.
    pub(super) fn set_default(&mut self, keyword: &str, value: &str, origin: &str) -> Result<(), SqlError> {
        self.0.entry(known(keyword)?).or_insert_with(|| Entry { value: value.into(), origin: Some(origin.into()) });
        Ok(())
    }

    fn set(&mut self, keyword: &str, value: &str) -> Result<(), SqlError> {
        let (keyword, value) = match (keyword, value) {
            ("ssl", "true") => ("sslmode", "require"),
            ("requiressl", _) => ("sslmode", if value.starts_with('1') { "require" } else { "prefer" }),
            // The name that tokio-postgres has for it.
            ("keepalives_retries", _) => ("keepalives_count", value),
            other => other,
        };
        self.0.insert(known(keyword)?, Entry { value: value.into(), origin: None });
        Ok(())
    }
}

fn known(keyword: &str) -> Result<&'static str, SqlError> {
    let found = KEYWORDS.iter().map(|(known, _)| *known).find(|known| *known == keyword);
    found.ok_or_else(|| SqlError::permanent(format_args!("{keyword:?} is not a connection parameter of PostgreSQL")))
}

pub(super) fn parse(text: &str) -> Result<Conninfo, SqlError> {
    match text.strip_prefix("postgres://").or_else(|| text.strip_prefix("postgresql://")) {
        Some(url) => parse_url(url),
        None => parse_pairs(text),
    }
}

/// `[USER[:PASSWORD]@][HOST][:PORT][,...][/DATABASE][?KEYWORD=VALUE[&...]]`
fn parse_url(url: &str) -> Result<Conninfo, SqlError> {
    let (account, url) = url.split_once('@').filter(|(account, _)| !account.contains('/')).unwrap_or(("", url));
    let (user, password) = account.split_once(':').unwrap_or((account, ""));
    let (url, query) = url.split_once('?').unwrap_or((url, ""));
    let (servers, database) = url.split_once('/').unwrap_or((url, ""));
    if servers.contains('@') {
        return Err(malformed("it has a second `@`; write one in a password as %40"));
    }
    let (hosts, ports): (Vec<_>, Vec<_>) = servers.split(',').map(host_and_port).collect::<Result<_, _>>()?;
    let hosts = hosts.join(",");
    let ports = ports.join(",");

    let mut conninfo = Conninfo::default();
    let parts = [("user", user), ("password", password), ("host", &hosts), ("port", &ports), ("dbname", database)];
    for (keyword, value) in parts.into_iter().filter(|(_, value)| !value.is_empty()) {
        conninfo.set(keyword, &decode(value)?)?;
    }
    for pair in query.split_terminator('&') {
        let (keyword, value) = pair.split_once('=').ok_or_else(|| malformed("a parameter has no `=`"))?;
        conninfo.set(&decode(keyword)?, &decode(value)?)?;
    }
    Ok(conninfo)
}

fn host_and_port(server: &str) -> Result<(&str, &str), SqlError> {
    let Some(rest) = server.strip_prefix('[') else { return Ok(server.split_once(':').unwrap_or((server, ""))) };
    let parts = rest.split_once("]:").or_else(|| Some((rest.strip_suffix(']')?, "")));
    parts.filter(|(host, _)| !host.is_empty()).ok_or_else(|| malformed("an IPv6 address must look like [::1]:5432"))
}

fn decode(text: &str) -> Result<String, SqlError> {
    let decoded = percent_decode_str(text).decode_utf8().ok().filter(|text| !text.contains('\0'));
    Ok(decoded.ok_or_else(|| malformed("a percent-encoded part has a zero byte, or is not UTF-8"))?.into_owned())
}

/// `KEYWORD = VALUE KEYWORD='QUOTED VALUE' ...`, where a backslash escapes the next character.
fn parse_pairs(text: &str) -> Result<Conninfo, SqlError> {
    let mut conninfo = Conninfo::default();
    let mut rest = text.trim_ascii_start();
    while !rest.is_empty() {
        let pair = rest.split_once('=').map(|(keyword, after)| (keyword.trim_ascii_end(), after.trim_ascii_start()));
        let pair = pair.filter(|(keyword, _)| keyword.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_'));
        let (keyword, after) = pair.ok_or_else(|| malformed("a word has no `=`; quote values that have spaces"))?;
        let quoted = after.strip_prefix('\'');
        let mut characters = quoted.unwrap_or(after).chars();
        let mut value = String::new();
        loop {
            match (characters.next(), quoted.is_some()) {
                (None, true) => return Err(malformed("a quote is not closed")),
                (None, false) | (Some('\''), true) => break,
                (Some(space), false) if space.is_ascii_whitespace() => break,
                (Some('\\'), _) => value.extend(characters.next()),
                (Some(character), _) => value.push(character),
            }
        }
        conninfo.set(keyword, &value)?;
        rest = characters.as_str().trim_ascii_start();
    }
    Ok(conninfo)
}

fn malformed(problem: &str) -> SqlError {
    SqlError::permanent(format_args!("the connection string is malformed: {problem}"))
}
