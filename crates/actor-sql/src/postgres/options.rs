//! What the keywords of a connection string mean. Each is honoured, changes nothing for a journal, or is refused.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use socket2::TcpKeepalive;
use tokio_postgres::Config;
use tokio_postgres::config::ChannelBinding;

use super::conninfo::Conninfo;
use super::require_auth::Methods;
use super::ssl::Ssl;
use super::{defaults, passfile};
use crate::driver::SqlError;
use crate::settings::Settings;

const UNSUPPORTED: [&str; 7] = [
    "oauth_client_id",
    "oauth_client_secret",
    "oauth_issuer",
    "oauth_scope",
    "scram_client_key",
    "scram_server_key",
    "sslkeylogfile",
];

/// Keywords that only have to agree with what the journal does anyway, with the values that do.
///
/// The following change nothing: `client_encoding`, because only bytes and numbers are exchanged; `sslcompression`, which
/// servers turn down; and the other settings of GSSAPI, because a server that asks for it gets an error.
const RESTRICTED: [(&str, &[&str]); 4] = [
    ("gssencmode", &["disable", "prefer"]),
    ("max_protocol_version", &["3.0", "3.2", "latest"]),
    ("min_protocol_version", &["3.0"]),
    ("replication", &["0", "false", "no", "off"]),
];

/// Which sessions will do.
#[derive(Clone, Copy)]
pub(super) enum Target {
    Any,
    Primary,
    ReadWrite,
}

pub(super) struct Options {
    pub(super) hosts: Vec<Host>,
    pub(super) is_shuffled: bool,
    pub(super) target: Target,
    /// For one address, from the first packet to the end of the login.
    pub(super) timeout: Duration,
    pub(super) keepalive: Option<TcpKeepalive>,
    #[cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "as in libpq, it has no effect elsewhere"))]
    pub(super) tcp_user_timeout: Option<Duration>,
    pub(super) ssl: Ssl,
    pub(super) methods: Methods,
    /// The user that must own the other end of a Unix socket.
    pub(super) peer: Option<String>,
    login: Config,
    passfile: Option<PathBuf>,
}

pub(super) struct Host {
    /// A name, an address or the directory of a socket. It is empty if only `hostaddr` was given.
    pub(super) name: String,
    pub(super) address: Option<IpAddr>,
    pub(super) port: u16,
}

impl Host {
    /// The name, or else the address.
    pub(super) fn label(&self) -> String {
        self.address.filter(|_| self.name.is_empty()).map_or_else(|| self.name.clone(), |it| it.to_string())
    }
}

impl Options {
    pub(super) fn new(conninfo: &Conninfo, settings: &Settings) -> Result<Self, SqlError> {
        if let Some(keyword) = UNSUPPORTED.iter().find(|keyword| conninfo.get(keyword).is_some()) {
            return Err(conninfo.refuse(keyword, "is not supported"));
        }
        for (keyword, supported) in RESTRICTED {
            conninfo.choice(keyword, supported)?;
        }
        Ok(Self {
            hosts: hosts(conninfo)?,
            target: target(conninfo, settings)?,
            is_shuffled: conninfo.choice("load_balance_hosts", &["disable", "random"])? == Some("random"),
            timeout: conninfo.positive("connect_timeout")?.map_or(settings.limits.step(), seconds),
            keepalive: keepalive(conninfo)?,
            tcp_user_timeout: conninfo.positive("tcp_user_timeout")?.map(|ms| Duration::from_millis(ms.into())),
            ssl: Ssl::new(conninfo, settings)?,
            methods: Methods::new(conninfo)?,
            peer: conninfo.get("requirepeer").map(str::to_owned),
            login: login(conninfo)?,
            passfile: defaults::file(conninfo, "passfile", ".pgpass"),
        })
    }

    /// What to tell a host. The password file is read each time, so a password can change while the program runs.
    pub(super) fn login(&self, host: &Host) -> Config {
        let mut login = self.login.clone();
        if let (None, Some(path)) = (login.get_password(), &self.passfile) {
            let name = if host.name == defaults::socket_directory() { "localhost".to_owned() } else { host.label() };
            let database = login.get_dbname().unwrap_or_default();
            let user = login.get_user().unwrap_or_default();
            if let Some(password) = passfile::password(path, [&name, &host.port.to_string(), database, user]) {
                login.password(password);
            }
        }
        login
    }
}

fn target(conninfo: &Conninfo, settings: &Settings) -> Result<Target, SqlError> {
    Ok(match conninfo.choice("target_session_attrs", &["any", "primary", "read-write"])? {
        None | Some("any") if settings.is_read_only => Target::Any,
        Some("primary") if settings.is_read_only => Target::Primary,
        _ => Target::ReadWrite,
    })
}

fn hosts(conninfo: &Conninfo) -> Result<Vec<Host>, SqlError> {
    let list = |keyword| Vec::from_iter(conninfo.get(keyword).into_iter().flat_map(|value| value.split(',')));
    let names = list("host");
    let addresses = list("hostaddr");
    let ports = list("port");
    let count = names.len().max(addresses.len()).max(1);
    if !names.is_empty() && !addresses.is_empty() && names.len() != addresses.len() {
        return Err(conninfo.refuse("hostaddr", "must have one address for each host"));
    }
    if ports.len() > 1 && ports.len() != count {
        return Err(conninfo.refuse("port", "must have one number, or one for each host"));
    }
    let host = |index: usize| {
        let address = addresses.get(index).filter(|it| !it.is_empty()).map(|it| it.parse()).transpose();
        let address = address.map_err(|_| conninfo.refuse("hostaddr", "must be an IP address"))?;
        let port =
            ports.get(index).or(ports.first()).filter(|it| !it.is_empty()).map_or(Ok(5432), |it| it.trim().parse());
        let port = port.ok().filter(|port| *port > 0).ok_or_else(|| conninfo.refuse("port", "must be 1 to 65535"))?;
        let name = names.get(index).copied().unwrap_or_default();
        let name = if name.is_empty() && address.is_none() { defaults::socket_directory() } else { name };
        Ok(Host { name: name.to_owned(), address, port })
    };
    (0..count).map(host).collect()
}

fn login(conninfo: &Conninfo) -> Result<Config, SqlError> {
    let user = match conninfo.get("user") {
        Some(user) => user.to_owned(),
        None => whoami::username().map_err(|error| conninfo.refuse("user", format_args!("is not set: {error}")))?,
    };
    let mut login = Config::new();
    login.dbname(conninfo.get("dbname").unwrap_or(&user)).user(user);
    login.channel_binding(match conninfo.choice("channel_binding", &["disable", "prefer", "require"])? {
        Some("disable") => ChannelBinding::Disable,
        Some("require") => ChannelBinding::Require,
        _ => ChannelBinding::Prefer,
    });
    if let Some(password) = conninfo.get("password") {
        login.password(password);
    }
    if let Some(options) = conninfo.get("options") {
        login.options(options);
    }
    if let Some(name) = conninfo.get("application_name").or(conninfo.get("fallback_application_name")) {
        login.application_name(name);
    }
    Ok(login)
}

fn keepalive(conninfo: &Conninfo) -> Result<Option<TcpKeepalive>, SqlError> {
    let mut keepalive = TcpKeepalive::new();
    if let Some(idle) = conninfo.positive("keepalives_idle")? {
        keepalive = keepalive.with_time(seconds(idle));
    }
    if let Some(interval) = conninfo.positive("keepalives_interval")? {
        keepalive = keepalive.with_interval(seconds(interval));
    }
    if let Some(count) = conninfo.positive("keepalives_count")? {
        keepalive = keepalive.with_retries(count);
    }
    let is_on = conninfo.get("keepalives").is_none() || conninfo.positive("keepalives")?.is_some();
    Ok(is_on.then_some(keepalive))
}

fn seconds(count: u32) -> Duration {
    Duration::from_secs(count.into())
}
