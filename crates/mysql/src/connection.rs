//! Connections to servers, and what their failures mean. Nothing here has a time-out: the callers do.

use std::io;
use std::net::IpAddr;

use mysql_async::prelude::Queryable;
use mysql_async::{ClientIdentity, Conn, DriverError, Error, IoError, OptsBuilder, SslOpts, Value};
use quorate_topology::{InstanceKey, ProbeError, Symptom, Version};
use rustix::io::Errno;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use crate::dialect::{Dialect, GREETING};
use crate::rows::{Rows, shortened};
use crate::{Account, InvalidSettings, Settings, Tls, TlsMode};

/// The largest answer to one request, and so the largest packet. The process list of 50,000 sessions fits.
const ANSWER_BYTES_MAX: usize = 16 << 20;
/// What a value counts as beyond its text, so that empty ones are bounded too.
const VALUE_OVERHEAD_BYTES: usize = size_of::<String>();

/// Why a connection or a statement failed.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) symptom: Symptom,
    /// The server's number for the error, if it has sent one.
    pub(crate) code: Option<u16>,
    pub(crate) message: String,
}

impl Failure {
    pub(crate) fn new(symptom: Symptom, message: impl Into<String>) -> Self {
        Self { symptom, code: None, message: message.into() }
    }
}

/// The server lives, but what it has said won't do.
impl From<String> for Failure {
    fn from(message: String) -> Self {
        Self::new(Symptom::Refusing, message)
    }
}

impl From<Failure> for ProbeError {
    fn from(Failure { symptom, message, .. }: Failure) -> Self {
        Self { symptom, message }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Server(error) => Self {
                symptom: symptom_of_code(error.code),
                code: Some(error.code),
                message: format!("error {}: {}", error.code, shortened(&error.message)),
            },
            Error::Io(IoError::Io(error)) => Self::new(symptom_of_io(&error), shortened(&error.to_string())),
            Error::Driver(DriverError::ConnectionClosed) => Self::new(Symptom::Gone, "the connection was closed"),
            Error::Driver(DriverError::NoClientSslFlagFromServer) => "the server does not offer TLS".to_owned().into(),
            other => shortened(&other.to_string()).into(),
        }
    }
}

fn symptom_of_code(code: u16) -> Symptom {
    match code {
        // Too many in all, too many of this user, no thread left, and a limit of the account.
        1040 | 1203 | 1135 | 1226 => Symptom::TooManyConnections,
        // Also while it shuts down: it may still be sending its last transactions.
        _ => Symptom::Refusing,
    }
}

fn symptom_of_io(error: &io::Error) -> Symptom {
    // These are about our own host: no descriptor, memory or port left, or a rule that forbids connecting.
    const OWN: [Errno; 8] = {
        use Errno as E;
        [E::MFILE, E::NFILE, E::NOMEM, E::NOBUFS, E::ADDRNOTAVAIL, E::AFNOSUPPORT, E::ACCESS, E::PERM]
    };
    match (Errno::from_io_error(error), error.kind()) {
        (Some(errno), _) if OWN.contains(&errno) => Symptom::Untried,
        (_, io::ErrorKind::TimedOut) => Symptom::Silent,
        (Some(_), _) => Symptom::Gone,
        (None, io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionAborted | io::ErrorKind::BrokenPipe) => {
            Symptom::Gone
        }
        // Something has answered, with a certificate or a packet that won't do.
        (None, _) => Symptom::Refusing,
    }
}

/// Opens connections.
pub(crate) struct Connector {
    account: Account,
    mode: TlsMode,
    tls: Option<SslOpts>,
}

impl Connector {
    pub(crate) fn new(settings: &Settings) -> Result<Self, InvalidSettings> {
        let mode = settings.tls.mode;
        let tls = (mode != TlsMode::Off).then(|| tls_options(&settings.tls)).transpose().map_err(InvalidSettings)?;
        Ok(Self { account: settings.account.clone(), mode, tls })
    }

    /// Resolves the name, connects, and logs in with our own account.
    pub(crate) async fn connect(&self, key: &InstanceKey) -> Result<Connection, Failure> {
        self.connect_as(&self.account, key).await
    }

    pub(crate) async fn connect_as(&self, account: &Account, key: &InstanceKey) -> Result<Connection, Failure> {
        self.log_in(account, key, resolve(key).await?).await
    }

    pub(crate) async fn log_in(
        &self,
        account: &Account,
        key: &InstanceKey,
        addresses: Vec<IpAddr>,
    ) -> Result<Connection, Failure> {
        // The last two keep the driver from asking the server for them.
        let plain = OptsBuilder::default()
            .ip_or_hostname(key.host())
            .tcp_port(key.port())
            .resolved_ips(Some(addresses))
            .user(Some(&account.user))
            .pass(Some(&account.password))
            .prefer_socket(false)
            .stmt_cache_size(0)
            .max_allowed_packet(Some(ANSWER_BYTES_MAX))
            .wait_timeout(Some(0));
        let inner = match Conn::new(plain.clone().ssl_opts(self.tls.clone())).await {
            Err(error) if self.mode == TlsMode::Preferred && is_about_tls(&error) => Conn::new(plain).await?,
            result => result?,
        };
        let mut connection = Connection { inner, id: 0, version: Version::default() };
        let greeting = connection.query(GREETING).await?;
        connection.id = greeting.first().number("id").unwrap_or(0);
        connection.version = Version::parse(&greeting.first().text("version"), &greeting.first().text("comment"));
        Ok(connection)
    }
}

/// The addresses that a name has now.
pub(crate) async fn resolve(key: &InstanceKey) -> Result<Vec<IpAddr>, Failure> {
    match tokio::net::lookup_host((key.host(), key.port())).await {
        Ok(addresses) => Ok(addresses.map(|address| address.ip()).collect()),
        Err(error) => Err(Failure::new(Symptom::Untried, format!("can't resolve {}: {error}", key.host()))),
    }
}

/// Old servers offer only versions or ciphers that we don't have, and some of them just hang up.
fn is_about_tls(error: &Error) -> bool {
    match error {
        Error::Driver(DriverError::NoClientSslFlagFromServer) | Error::Io(IoError::Tls(_)) => true,
        Error::Io(IoError::Io(error)) => {
            use io::ErrorKind::{ConnectionReset, InvalidData, UnexpectedEof};
            matches!(error.kind(), InvalidData | UnexpectedEof | ConnectionReset)
        }
        _ => false,
    }
}

fn tls_options(tls: &Tls) -> Result<SslOpts, String> {
    let mut options = SslOpts::default().with_danger_accept_invalid_certs(tls.mode != TlsMode::Verified);
    if tls.mode == TlsMode::Verified {
        let mut authorities = match &tls.authorities_pem {
            Some(pem) => CertificateDer::pem_slice_iter(pem).flatten().collect(),
            None => rustls_native_certs::load_native_certs().certs,
        };
        // The driver would fail every connection for a single one that it can't use.
        authorities.retain(|authority| rustls::RootCertStore::empty().add(authority.clone()).is_ok());
        if authorities.is_empty() {
            return Err("there is no authority to verify the certificates of database servers with".to_owned());
        }
        let authorities = authorities.iter().map(|authority| authority.to_vec().into()).collect();
        options = options.with_disable_built_in_roots(true).with_root_certs(authorities);
    }
    let Some(client) = &tls.client else { return Ok(options) };
    let chain = CertificateDer::pem_slice_iter(&client.chain_pem).flatten().collect();
    let key = PrivateKeyDer::from_pem_slice(&client.key_pem)
        .map_err(|_| "the key for database servers is not a private key in PEM")?;
    rustls::sign::CertifiedKey::from_der(chain, key, &rustls::crypto::ring::default_provider())
        .map_err(|error| format!("the certificate for database servers can't be used with its key: {error}"))?;
    let identity = ClientIdentity::new(client.chain_pem.clone().into(), client.key_pem.clone().into());
    Ok(options.with_client_identity(Some(identity)))
}

/// A session on a server. It must be dropped if a call was abandoned, or has failed without a code.
pub(crate) struct Connection {
    inner: Conn,
    /// Its id in the process list.
    pub(crate) id: u64,
    pub(crate) version: Version,
}

impl Connection {
    pub(crate) fn dialect(&self) -> Dialect {
        Dialect::of(&self.version)
    }

    /// Sends statements in one round trip. The server stops at the first that fails. Returns the answers that have columns.
    pub(crate) async fn query_all(&mut self, statements: &str) -> Result<Vec<Rows>, Failure> {
        let mut result = self.inner.query_iter(statements).await?;
        let (mut answers, mut bytes) = (Vec::new(), 0);
        loop {
            let columns = result.columns().unwrap_or_default();
            let mut rows = Rows::new(columns.iter().map(|column| column.name_str()));
            while let Some(row) = result.next().await? {
                let values: Vec<String> = row.unwrap_raw().into_iter().map(text).collect();
                bytes += values.iter().map(|value| value.len() + VALUE_OVERHEAD_BYTES).sum::<usize>();
                if bytes > ANSWER_BYTES_MAX {
                    return Err(format!("the server's answer has more than {ANSWER_BYTES_MAX} bytes").into());
                }
                rows.push(values);
            }
            if !columns.is_empty() {
                bytes += columns.len() * VALUE_OVERHEAD_BYTES;
                answers.push(rows);
            }
            if result.is_empty() || bytes > ANSWER_BYTES_MAX {
                // The driver holds back the error of a later statement until it is asked for more.
                result.drop_result().await?;
                return Ok(answers);
            }
        }
    }

    /// The same, but returns only the last answer.
    pub(crate) async fn query(&mut self, statements: &str) -> Result<Rows, Failure> {
        Ok(self.query_all(statements).await?.pop().unwrap_or_default())
    }

    /// The same, but a refusal counts as an empty answer.
    pub(crate) async fn query_if_allowed(&mut self, statements: &str) -> Result<Rows, Failure> {
        match self.query(statements).await {
            Err(failure) if failure.code.is_some() => Ok(Rows::default()),
            result => result,
        }
    }

    /// The same for statements without an answer.
    pub(crate) async fn run(&mut self, statements: &str) -> Result<(), Failure> {
        self.query_all(statements).await.map(drop)
    }

    /// Says goodbye, without which the server logs a warning. Waits for no answer.
    pub(crate) async fn close(self) {
        let _ = self.inner.disconnect().await;
    }
}

fn text(value: Option<Value>) -> String {
    match value {
        Some(Value::Bytes(bytes)) => String::from_utf8_lossy(&bytes).into_owned(),
        _ => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trouble_of_our_own_host_says_nothing_about_the_server() {
        let symptom = |errno: Errno| symptom_of_io(&errno.into());
        assert_eq!([Errno::MFILE, Errno::ADDRNOTAVAIL].map(symptom), [Symptom::Untried; 2]);
        assert_eq!([Errno::CONNREFUSED, Errno::CONNRESET, Errno::HOSTUNREACH].map(symptom), [Symptom::Gone; 3]);
    }
}
