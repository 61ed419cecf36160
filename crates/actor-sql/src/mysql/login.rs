//! From a socket to a session: the greeting, TLS, and the proof of the password.

use mysql_common::constants::CapabilityFlags as Flags;
use quorate_mysql_wire::{Greeting, Login, LoginError, LoginOptions, Step};
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

use super::options::Options;
use super::wire::Wire;
use crate::driver::{Socket, SqlError, unix_socket};

pub(super) async fn connect(options: &Options) -> Result<Wire, SqlError> {
    let mut wire = Wire::new(socket(options).await?, options.packet_bytes_max);
    let greeting = Greeting::read(&wire.read().await?).map_err(failed)?;
    let flags = flags(options) & Flags::from_bits_truncate(greeting.capabilities);
    let mut login = Login::new(&greeting, login_options(options, flags), random_seed()?);
    if let Some(tls) = &options.tls {
        if !greeting.offers_tls() {
            return Err(SqlError::transient("the server does not support TLS"));
        }
        wire.write(&login.start_tls()).await?;
        wire = wire.start_tls(tls.clone(), &options.host).await?;
    }
    wire.write(&login.request()).await?;
    loop {
        match login.step(&wire.read().await?).map_err(failed)? {
            Step::Done => break,
            Step::Wait => {}
            Step::Send(packet) => wire.write(&packet).await?,
        }
    }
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

/// The capabilities that the journal wants besides the usual ones.
fn flags(options: &Options) -> Flags {
    let mut flags = Flags::CLIENT_TRANSACTIONS;
    flags.set(Flags::CLIENT_FOUND_ROWS, options.counts_found_rows);
    flags.set(Flags::CLIENT_COMPRESS, options.compression.is_some());
    flags
}

fn login_options(options: &Options, flags: Flags) -> LoginOptions<'_> {
    LoginOptions {
        withholds_password: false,
        user: &options.user,
        password: &options.password,
        database: options.database.as_deref(),
        capabilities: flags.bits(),
        packet_bytes_max: options.packet_bytes_max as u32,
        is_unix_socket: options.socket.is_some(),
        allows_cleartext: options.allows_cleartext,
    }
}

fn random_seed<const N: usize>() -> Result<[u8; N], SqlError> {
    let mut seed = [0; N];
    getrandom::fill(&mut seed).map_err(SqlError::transient)?;
    Ok(seed)
}

fn failed(error: LoginError) -> SqlError {
    match error {
        LoginError::Malformed => SqlError::transient(error),
        LoginError::Cleartext => {
            SqlError::permanent("the server asks for the plain password; set enable_cleartext_plugin=true")
        }
        LoginError::UnknownMethod(_) | LoginError::UnusableKey | LoginError::Withheld => SqlError::permanent(error),
    }
}
