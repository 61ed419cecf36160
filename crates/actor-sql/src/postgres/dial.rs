//! Finds the primary among the hosts, and logs in there with or without TLS.

use std::convert::Infallible;
use std::fmt;
use std::future::{Ready, ready};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use rustls::pki_types::ServerName;
use socket2::SockRef;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, Empty};
use tokio::net::{TcpStream, lookup_host};
use tokio_postgres::NoTls;
use tokio_postgres::config::{SslMode, SslNegotiation};
use tokio_postgres::tls::{TlsConnect, TlsStream};
use tokio_rustls::TlsConnector;

use super::Connected;
use super::options::{Host, Options};
use super::own_certificate::Presenter;
use super::require_auth;
use super::ssl::Mode;
use crate::driver::{Socket, SqlError, in_time, unix_socket};
use crate::lock;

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

impl Rejected {
    fn for_good(error: SqlError) -> Self {
        Self { error, may_depend_on_tls: false }
    }
}

impl From<tokio_postgres::Error> for Rejected {
    fn from(error: tokio_postgres::Error) -> Self {
        if require_auth::is_refusal(&error) {
            return Self::for_good(SqlError { is_permanent: true, ..error.into() });
        }
        // A server that is starting or full is no reason to give up TLS. PgBouncer reports a failed login as 08P01.
        let may_depend_on_tls =
            error.code().is_none_or(|state| state.code().starts_with("28") || state.code() == "08P01");
        Self { error: error.into(), may_depend_on_tls }
    }
}

impl Dialer {
    pub(super) fn new(options: Options) -> Self {
        Self { options, primary: Mutex::default() }
    }

    pub(super) async fn connect(&self) -> Result<Connected, SqlError> {
        let primary = lock(&self.primary).clone();
        let limit = self.options.timeout;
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
                let socket = match &self.options.peer {
                    Some(peer) => socket_of_peer(path, peer).await?,
                    None => unix_socket(path).await?,
                };
                return self.log_in_without_tls(host, socket, None).await?.map_err(|rejected| rejected.error);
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
                if second == SslMode::Disable {
                    tracing::warn!(
                        %address,
                        error = error.message,
                        "can't log in to the database with TLS; trying plain text, which sslmode=require would forbid"
                    );
                }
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
        let mut tcp = self.socket(address).await?;
        let ends = Some((tcp.local_addr()?, address.port()));
        if mode == SslMode::Disable {
            return self.log_in_without_tls(host, tcp, ends).await;
        }
        if self.options.ssl.is_direct || agrees_to_tls(&mut tcp).await? {
            return self.log_in_with_tls(host, address, tcp).await;
        }
        if mode == SslMode::Require {
            return Ok(Err(Rejected::for_good(SqlError::transient("server does not support TLS"))));
        }
        Ok(self.log_in_without_tls(host, tcp, ends).await?.map_err(|rejected| Rejected::for_good(rejected.error)))
    }

    async fn log_in_without_tls(
        &self,
        host: &Host,
        socket: impl Socket + 'static,
        ends: Option<(SocketAddr, u16)>,
    ) -> Result<Result<Connected, Rejected>, SqlError> {
        if self.options.ssl.must_present {
            let error = SqlError::permanent("sslcertmode=require needs TLS");
            return Ok(Err(Rejected { error, may_depend_on_tls: true }));
        }
        let mut login = self.options.login(host);
        match login.ssl_mode(SslMode::Disable).connect_raw(self.options.methods.guard(socket), NoTls).await {
            Ok((client, socket)) => Connected::new(client, socket, ends, self.options.target).await.map(Ok),
            Err(error) => Ok(Err(error.into())),
        }
    }

    async fn log_in_with_tls(
        &self,
        host: &Host,
        address: SocketAddr,
        tcp: TcpStream,
    ) -> Result<Result<Connected, Rejected>, SqlError> {
        let ends = Some((tcp.local_addr()?, address.port()));
        let mut config = match self.options.ssl.config(&host.name) {
            Ok(config) => config,
            Err(error) => return Ok(Err(Rejected { error, may_depend_on_tls: true })),
        };
        let presenter = Presenter::new(config.client_auth_cert_resolver.clone());
        config.client_auth_cert_resolver = presenter.clone();
        // This is only for SNI, and rustls takes fewer names than a resolver does.
        let name = ServerName::try_from(host.name.clone()).unwrap_or_else(|_| address.ip().into());
        let tls = match TlsConnector::from(Arc::new(config)).connect(name, tcp).await {
            Ok(tls) => Established(self.options.methods.guard(tls)),
            Err(error) => return Ok(Err(Rejected { error: error.into(), may_depend_on_tls: true })),
        };
        if self.options.ssl.must_present && !presenter.has_presented() {
            let problem = "sslcertmode is require, but the server asks for no certificate, or sslcert has none";
            return Ok(Err(Rejected::for_good(SqlError::permanent(problem))));
        }
        let mut login = self.options.login(host);
        login.ssl_mode(SslMode::Require).ssl_negotiation(SslNegotiation::Direct);
        match login.connect_raw(tokio::io::empty(), tls).await {
            Ok((client, socket)) => Connected::new(client, socket, ends, self.options.target).await.map(Ok),
            Err(error) => Ok(Err(error.into())),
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

/// Sends an `SSLRequest`.
async fn agrees_to_tls(tcp: &mut TcpStream) -> Result<bool, SqlError> {
    tcp.write_all(&[0, 0, 0, 8, 4, 210, 22, 47]).await?;
    Ok(tcp.read_u8().await? == b'S')
}

/// Connects to a Unix socket whose other end belongs to the user with this name.
async fn socket_of_peer(path: &str, peer: &str) -> Result<Box<dyn Socket>, SqlError> {
    #[cfg(unix)]
    {
        let socket = crate::driver::unix_stream(path).await?;
        let uid = socket.peer_cred()?.uid();
        let user = nix::unistd::User::from_uid(uid.into()).map_err(SqlError::transient)?;
        match user.map(|user| user.name) {
            Some(name) if name == peer => Ok(Box::new(socket)),
            name => Err(SqlError::permanent(format_args!(
                "the server runs as {}, which is not the user in requirepeer",
                name.unwrap_or_else(|| uid.to_string())
            ))),
        }
    }
    #[cfg(not(unix))]
    {
        let _ = peer;
        unix_socket(path).await
    }
}

/// Hands the driver a session of TLS whose handshake is over.
struct Established<T>(T);

impl<T: TlsStream + Unpin> TlsConnect<Empty> for Established<T> {
    type Stream = T;
    type Error = Infallible;
    type Future = Ready<Result<T, Infallible>>;

    fn connect(self, _: Empty) -> Self::Future {
        ready(Ok(self.0))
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
