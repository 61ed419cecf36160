//! From a socket to a session: the greeting, TLS, and the proof of the password.

use mysql_common::auth::plugins::{AuthProc, ChallengeResponsePlugin as _, Context};
use mysql_common::collations::CollationId;
use mysql_common::constants::CapabilityFlags as Flags;
use mysql_common::io::ParseBuf;
use mysql_common::packets::{AuthPlugin, HandshakePacket, HandshakeResponse, SslRequest};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

use super::options::Options;
use super::wire::{END, OK, Wire, serialized};
use crate::failure::caught;
use crate::persistence::sql::driver::{Socket, SqlError, unix_socket};

const NATIVE: &str = "mysql_native_password";
const CACHING_SHA2: &str = "caching_sha2_password";
const SHA2: &str = "sha256_password";
const ED25519: &str = "client_ed25519";
const CLEARTEXT: &str = "mysql_clear_password";

/// The length of a nonce, without the zero that may follow it. Only that of ed25519 is longer.
const NONCE_BYTES: usize = 20;

/// Starts a packet that continues the method.
const MORE: u8 = 1;

pub(super) async fn connect(options: &Options) -> Result<Wire, SqlError> {
    let mut wire = Wire::new(socket(options).await?, options.packet_bytes_max);
    let packet = wire.read().await?;
    let greeting: HandshakePacket<'_> = ParseBuf(&packet).parse(())?;
    let flags = flags(options) & greeting.capabilities();
    let packet_bytes_max = options.packet_bytes_max as u32;
    if let Some(tls) = &options.tls {
        if !flags.contains(Flags::CLIENT_SSL) {
            return Err(SqlError::transient("the server does not support TLS"));
        }
        wire.write(&serialized(&SslRequest::new(flags, packet_bytes_max, CollationId::UTF8MB4_GENERAL_CI as u8)))
            .await?;
        wire = wire.start_tls(tls.clone(), &options.host).await?;
    }
    // If the account has a different method, the server will say so.
    let method = if greeting.auth_plugin() == Some(AuthPlugin::CachingSha2Password) { CACHING_SHA2 } else { NATIVE };
    let mut login = Login { options, method: method.to_owned(), nonce: greeting.nonce() };
    let response = HandshakeResponse::new(
        Some(login.proof()?),
        (5, 7, 0),
        Some(options.user.as_bytes()),
        options.database.as_ref().map(String::as_bytes),
        Some(AuthPlugin::from_bytes(method.as_bytes())),
        flags,
        None,
        packet_bytes_max,
    );
    wire.write(&serialized(&response)).await?;
    login.finish(&mut wire).await?;
    if let Some(level) = options.compression.filter(|_| flags.contains(Flags::CLIENT_COMPRESS)) {
        wire.compress(level);
    }
    Ok(wire)
}

async fn socket(options: &Options) -> Result<Box<dyn Socket>, SqlError> {
    if let Some(path) = &options.socket {
        return unix_socket(path).await;
    }
    let socket = TcpStream::connect((&*options.host, options.port)).await?;
    socket.set_nodelay(options.is_nodelay)?;
    SockRef::from(&socket).set_tcp_keepalive(&TcpKeepalive::new().with_time(options.keepalive))?;
    Ok(Box::new(socket))
}

fn flags(options: &Options) -> Flags {
    let mut flags = Flags::CLIENT_PROTOCOL_41
        | Flags::CLIENT_SECURE_CONNECTION
        | Flags::CLIENT_LONG_PASSWORD
        | Flags::CLIENT_TRANSACTIONS
        | Flags::CLIENT_MULTI_STATEMENTS
        | Flags::CLIENT_MULTI_RESULTS
        | Flags::CLIENT_PLUGIN_AUTH;
    flags.set(Flags::CLIENT_CONNECT_WITH_DB, options.database.is_some());
    flags.set(Flags::CLIENT_FOUND_ROWS, options.counts_found_rows);
    flags.set(Flags::CLIENT_SSL, options.tls.is_some());
    flags.set(Flags::CLIENT_COMPRESS, options.compression.is_some());
    flags
}

struct Login<'a> {
    options: &'a Options,
    method: String,
    nonce: Vec<u8>,
}

impl Login<'_> {
    async fn finish(&mut self, wire: &mut Wire) -> Result<(), SqlError> {
        const PROOF_ACCEPTED: u8 = 3;
        const PASSWORD_NEEDED: u8 = 4;
        const SEND_KEY: u8 = 2;
        loop {
            let is_sha2 = matches!(&*self.method, CACHING_SHA2 | SHA2);
            let reply = match &*wire.read().await? {
                [OK, ..] => return Ok(()),
                [END, switch @ ..] => {
                    let mut parts = switch.splitn(2, |byte| *byte == 0);
                    self.method = String::from_utf8_lossy(parts.next().unwrap_or_default()).into_owned();
                    self.nonce = parts.next().unwrap_or_default().to_vec();
                    self.proof()?
                }
                [MORE, PROOF_ACCEPTED] if is_sha2 => continue,
                [MORE, PASSWORD_NEEDED] if is_sha2 && self.is_private() => self.password(),
                [MORE, PASSWORD_NEEDED] if is_sha2 => vec![SEND_KEY],
                [MORE, key @ ..] if is_sha2 => self.encrypted_password(key)?,
                _ => return Err(SqlError::transient("the server sent an unexpected packet during the login")),
            };
            wire.write(&reply).await?;
        }
    }

    /// The first thing that the method sends.
    fn proof(&self) -> Result<Vec<u8>, SqlError> {
        const SEND_KEY: u8 = 1;
        let password = self.options.password.as_bytes();
        Ok(match &*self.method {
            NATIVE => self.response(AuthProc::MysqlNativePassword(Default::default()), self.short_nonce())?,
            CACHING_SHA2 => self.response(AuthProc::CachingSha2Password(Default::default()), self.short_nonce())?,
            ED25519 => self.response(AuthProc::ClientEd25519(Default::default()), &self.nonce)?,
            SHA2 if self.options.tls.is_some() || password.is_empty() => self.password(),
            SHA2 => vec![SEND_KEY],
            CLEARTEXT if self.options.allows_cleartext => self.password(),
            CLEARTEXT => {
                return Err(SqlError::permanent(
                    "the server asks for the plain password; set enable_cleartext_plugin=true",
                ));
            }
            method => {
                return Err(SqlError::permanent(format_args!(
                    "the account logs in with {method:?}; use {NATIVE}, {CACHING_SHA2} or ed25519"
                )));
            }
        })
    }

    fn response(&self, mut plugin: AuthProc, challenge: &[u8]) -> Result<Vec<u8>, SqlError> {
        let response =
            plugin.run(self, challenge).map_err(|error| SqlError::permanent(format_args!("login: {error}")))?;
        Ok(response.data().unwrap_or_default().to_vec())
    }

    fn short_nonce(&self) -> &[u8] {
        self.nonce.get(..NONCE_BYTES).unwrap_or(&self.nonce)
    }

    fn is_private(&self) -> bool {
        self.options.tls.is_some() || self.options.socket.is_some()
    }

    fn password(&self) -> Vec<u8> {
        [self.options.password.as_bytes(), &[0]].concat()
    }

    fn encrypted_password(&self, key: &[u8]) -> Result<Vec<u8>, SqlError> {
        let masked = self.password().into_iter().zip(self.short_nonce().iter().cycle()).map(|(byte, mask)| byte ^ mask);
        // Its documentation allows a panic on a malformed key.
        caught(|| mysql_common::crypto::encrypt(&Vec::from_iter(masked), key).ok())
            .ok()
            .flatten()
            .ok_or_else(|| SqlError::permanent("the password can't be encrypted with the server's key; use TLS"))
    }
}

impl Context for &Login<'_> {
    fn pass(&self) -> &[u8] {
        self.options.password.as_bytes()
    }

    fn is_ipc_transport(&self) -> bool {
        self.options.socket.is_some()
    }

    fn is_tls_transport(&self) -> bool {
        self.options.tls.is_some()
    }

    fn scramble(&self) -> &[u8] {
        self.short_nonce()
    }

    fn server_key_pem(&self) -> Option<&[u8]> {
        None
    }
}
