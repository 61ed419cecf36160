//! Finds the primary among the hosts, and logs in there with or without TLS.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Mutex;

use socket2::SockRef;
use tokio::net::{TcpStream, lookup_host};
use tokio_postgres::NoTls;
use tokio_postgres::config::{SslMode, SslNegotiation};
use tokio_postgres::tls::{MakeTlsConnect, TlsConnect};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::Connected;
use super::options::{Host, Options};
use super::ssl::Mode;
use crate::lock;
use crate::persistence::sql::driver::{SqlError, in_time, unix_socket};

pub(super) struct Dialer {
    options: Options,
    /// The host and the address that worked last. They go first, so that a frozen host costs its timeout only once.
    primary: Mutex<Option<(usize, Address)>>,
}

#[derive(Clone, PartialEq)]
enum Address {
    Tcp(SocketAddr),
    Unix(String),
}

/// A login that failed.
struct Rejected {
    error: SqlError,
    /// Whether it may succeed if TLS is turned on or off.
    may_depend_on_tls: bool,
}

impl Dialer {
    pub(super) fn new(options: Options) -> Self {
        Self { options, primary: Mutex::default() }
    }

    pub(super) async fn connect(&self) -> Result<Connected, SqlError> {
        let (primary, limit) = (lock(&self.primary).clone(), self.options.timeout);
        let (primary_index, primary_address) = primary.unzip();
        let mut failures = Vec::new();
        for index in self.in_order((0..self.options.hosts.len()).collect(), primary_index.as_ref()) {
            let host = &self.options.hosts[index];
            let addresses = in_time(limit, addresses(host)).await.unwrap_or_else(|error| {
                failures.push(error.at(&host.name));
                Vec::new()
            });
            for address in self.in_order(addresses, primary_address.as_ref()) {
                match in_time(limit, self.connect_to(host, &address)).await {
                    Ok(connected) => {
                        *lock(&self.primary) = Some((index, address));
                        return Ok(connected);
                    }
                    Err(error) => failures.push(error.at(&address)),
                }
            }
        }
        Err(failures
            .into_iter()
            .reduce(SqlError::and)
            .unwrap_or_else(|| SqlError::transient("the host has no address")))
    }

    fn in_order<T: PartialEq>(&self, mut candidates: Vec<T>, first: Option<&T>) -> Vec<T> {
        if self.options.is_shuffled {
            fastrand::shuffle(&mut candidates);
        }
        candidates.sort_by_key(|candidate| Some(candidate) != first);
        candidates
    }

    async fn connect_to(&self, host: &Host, address: &Address) -> Result<Connected, SqlError> {
        let address = match address {
            Address::Tcp(address) => *address,
            Address::Unix(_) if self.options.ssl.is_forced => {
                return Err(SqlError::permanent("`tls` can't be used with a Unix socket"));
            }
            Address::Unix(path) => {
                let mut login = self.options.login(host);
                let (client, socket) =
                    login.ssl_mode(SslMode::Disable).connect_raw(unix_socket(path).await?, NoTls).await?;
                return Connected::new(client, socket, None).await;
            }
        };
        let (first, second) = match self.options.ssl.mode {
            Mode::Disable => (SslMode::Disable, None),
            Mode::Allow => (SslMode::Disable, Some(SslMode::Require)),
            Mode::Prefer => (SslMode::Prefer, Some(SslMode::Disable)),
            Mode::Require | Mode::VerifyCa | Mode::VerifyFull => (SslMode::Require, None),
        };
        match (self.log_in(host, address, first).await?, second) {
            (Err(Rejected { error, may_depend_on_tls: true }), Some(second)) => {
                self.log_in(host, address, second).await?.map_err(|rejected| error.and(rejected.error))
            }
            (outcome, _) => outcome.map_err(|rejected| rejected.error),
        }
    }

    /// The outer error has nothing to do with the login.
    async fn log_in(
        &self,
        host: &Host,
        address: SocketAddr,
        mode: SslMode,
    ) -> Result<Result<Connected, Rejected>, SqlError> {
        let mut login = self.options.login(host);
        login.ssl_mode(mode);
        if self.options.ssl.is_direct {
            login.ssl_negotiation(SslNegotiation::Direct);
        }
        let tcp = self.socket(address).await?;
        let ends = Some((tcp.local_addr()?, address.port()));
        if mode == SslMode::Disable {
            return match login.connect_raw(tcp, NoTls).await {
                Ok((client, socket)) => Connected::new(client, socket, ends).await.map(Ok),
                Err(error) => Ok(Err(Rejected { may_depend_on_tls: is_about_login(&error), error: error.into() })),
            };
        }
        let config = match self.options.ssl.config(&host.name) {
            Ok(config) => config,
            Err(error) => return Ok(Err(Rejected { error, may_depend_on_tls: true })),
        };
        // This is only for SNI, and rustls takes fewer names than a resolver does.
        let is_valid = rustls::pki_types::ServerName::try_from(&*host.name).is_ok();
        let name = if is_valid { host.name.clone() } else { address.ip().to_string() };
        let tls = MakeTlsConnect::<TcpStream>::make_tls_connect(&mut MakeRustlsConnect::new(config), &name);
        let mut has_begun = false;
        let tls = Watched { tls: tls.map_err(SqlError::permanent)?, has_begun: &mut has_begun };
        match login.connect_raw(tcp, tls).await {
            Ok((client, socket)) => Connected::new(client, socket, ends).await.map(Ok),
            Err(error) => {
                Ok(Err(Rejected { may_depend_on_tls: has_begun && is_about_login(&error), error: error.into() }))
            }
        }
    }

    async fn socket(&self, address: SocketAddr) -> Result<TcpStream, SqlError> {
        let socket = TcpStream::connect(address).await?;
        socket.set_nodelay(true)?;
        if let Some(keepalive) = &self.options.keepalive {
            SockRef::from(&socket).set_tcp_keepalive(keepalive)?;
        }
        #[cfg(target_os = "linux")]
        if let Some(timeout) = self.options.tcp_user_timeout {
            SockRef::from(&socket).set_tcp_user_timeout(Some(timeout))?;
        }
        Ok(socket)
    }
}

async fn addresses(host: &Host) -> Result<Vec<Address>, SqlError> {
    Ok(match host.address {
        Some(address) => vec![Address::Tcp((address, host.port).into())],
        None if host.name.starts_with(['/', '@']) => {
            vec![Address::Unix(format!("{}/.s.PGSQL.{}", host.name, host.port))]
        }
        None => lookup_host((&*host.name, host.port)).await?.map(Address::Tcp).collect(),
    })
}

/// A server that is starting or full is no reason to give up TLS. PgBouncer reports a failed login as 08P01.
fn is_about_login(error: &tokio_postgres::Error) -> bool {
    error.code().is_none_or(|state| state.code().starts_with("28") || state.code() == "08P01")
}

/// Notes whether the server has agreed to TLS.
struct Watched<'a, T> {
    tls: T,
    has_begun: &'a mut bool,
}

impl<T: TlsConnect<TcpStream>> TlsConnect<TcpStream> for Watched<'_, T> {
    type Stream = T::Stream;
    type Error = T::Error;
    type Future = T::Future;

    fn connect(self, socket: TcpStream) -> T::Future {
        *self.has_begun = true;
        self.tls.connect(socket)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Tcp(address) => address.fmt(f),
            Self::Unix(path) => path.fmt(f),
        }
    }
}
