//! Enrolment: how a client agent without a certificate asks a server for one.
//!
//! ```text
//! caller                  server
//! E                       secured, or a denial; then the TLS handshake, in which only the server shows a certificate
//! 0 | length | request    0 | length | answer, or 1 | length | text; then the end
//! ```
//!
//! **Invariant:** such a connection carries one request, and only a [`Registrar`] sees it. It never has frames, so no
//! call can be made on it.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_base::Host;
use quorate_base::network::Stream;
use rustls::pki_types::CertificateDer;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::dial::{connect, request_tls, resolve};
use crate::error::{Denial, DialError, DialProblem};
use crate::greet::{self, GreetError};
use crate::tls::{Current, Tls};
use crate::wire::{ENROLMENT, Greeting, Malformed};

/// The longest request or answer. Anybody can make a server read that much. It has room for a long JWT.
const MESSAGE_BYTES_MAX: usize = 32 << 10;
/// How long a caller waits for its answer. Servers give up sooner: see [`Limits`](crate::Limits)`::greeting_timeout`.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// What a message begins with.
const CONTENT: u8 = 0;
const REFUSAL: u8 = 1;

/// The part of a server that issues certificates to client agents.
pub trait Registrar: Send + Sync + 'static {
    /// The authorities that have signed those certificates. They are trusted for client agents, never for servers.
    fn issuers(&self) -> Vec<CertificateDer<'static>>;

    /// Whether a certificate from one of those is a client agent's. An authority may sign for others too.
    fn is_for_agent(&self, _certificate: &CertificateDer<'_>) -> bool {
        true
    }

    /// Answers a caller that has proved nothing. An error is sent to the caller, and logged.
    fn enrol(&self, request: Bytes, from: SocketAddr) -> BoxFuture<'static, Result<Bytes, Denial>>;
}

/// Sends a request to the [`Registrar`] of whichever server is at `address`, which is `host:port`. Nothing is sent
/// before the server has proved that it is one. `greeted` is set as soon as the server has answered in this protocol.
pub async fn enrol(
    host: &Host,
    tls: &Tls,
    address: &str,
    request: &[u8],
    greeted: &AtomicBool,
) -> Result<Bytes, DialError> {
    let tls = tls.current();
    let exchange = async {
        if !tls.verifies_servers() {
            return Err(DialProblem::Tls("the server's name must be verified (verify_server_hostname)".to_owned()));
        }
        let (stream, _) = connect(host, &resolve(host, address).await?).await?;
        let stream = request_tls(stream, ENROLMENT).await?;
        greeted.store(true, Ordering::Relaxed);
        let mut stream = tls.connect(stream, None, None).await.map_err(GreetError::from)?;
        write(&mut stream, CONTENT, request).await.map_err(GreetError::from)?;
        match read(&mut stream).await? {
            (CONTENT, answer) => Ok(answer),
            (_, text) => Err(DialProblem::Denied(String::from_utf8_lossy(&text).into_owned())),
        }
    };
    within_time(address, exchange).await
}

/// The certificates that whoever is at `address` shows to a node that enrols. Nothing is verified, and nothing is sent.
pub async fn certificates_at(host: &Host, tls: &Tls, address: &str) -> Result<Vec<CertificateDer<'static>>, DialError> {
    let look = async {
        let (stream, _) = connect(host, &resolve(host, address).await?).await?;
        let stream = request_tls(stream, ENROLMENT).await?;
        Ok(tls.current().look(stream).await.map_err(GreetError::from)?)
    };
    within_time(address, look).await
}

/// What [`answer_as_new`] says.
const NEW_SERVER: &str = "this server is new, and waits to join a cluster";

impl DialProblem {
    /// Whether the other side is [a new server](answer_as_new). The wire has only the text of a denial to say so.
    pub fn is_new_server(&self) -> bool {
        matches!(self, Self::Denied(text) if text == NEW_SERVER)
    }
}

/// Refuses every caller as a new server, one at a time. Returns only if it can't listen.
pub async fn answer_as_new(host: &Host, at: SocketAddr) -> io::Error {
    const CALLER_TIMEOUT: Duration = Duration::from_millis(500);
    let answering = async {
        let mut listener = host.network.listen(at)?;
        loop {
            let (mut stream, _) = listener.accept().await?;
            let refusal = async {
                // Unread bytes would reset the connection.
                stream.read_u8().await?;
                greet::write(&mut stream, &[], &Greeting::Denial(NEW_SERVER.to_owned())).await
            };
            // The caller asks again.
            let _ = timeout(CALLER_TIMEOUT, refusal).await;
        }
    };
    let Err(error): io::Result<std::convert::Infallible> = answering.await;
    error
}

async fn within_time<T>(address: &str, exchange: impl Future<Output = Result<T, DialProblem>>) -> Result<T, DialError> {
    let late = |_| Err(DialProblem::NotGreeted("it took too long to answer".to_owned()));
    let answer = timeout(ANSWER_TIMEOUT, exchange).await.unwrap_or_else(late);
    answer.map_err(|problem| DialError { address: address.to_owned(), problem })
}

/// The server's side, from the first byte up to the end of the handshake.
pub(crate) async fn secure(tls: &Current, mut stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
    greet::write(&mut stream, &[], &Greeting::Secured).await?;
    tls.accept_anybody(stream).await
}

/// The server's side after the handshake. Returns the text of the refusal, if it was one.
pub(crate) async fn answer(
    registrar: &dyn Registrar,
    mut stream: Box<dyn Stream>,
    from: SocketAddr,
) -> Result<Option<String>, GreetError> {
    let (_, request) = read(&mut stream).await?;
    let answer = registrar.enrol(request, from).await;
    match &answer {
        Ok(answer) => write(&mut stream, CONTENT, answer).await?,
        Err(Denial(text)) => write(&mut stream, REFUSAL, text.as_bytes()).await?,
    }
    // The caller may have closed its side already.
    let _ = stream.shutdown().await;
    Ok(answer.err().map(|Denial(text)| text))
}

async fn write(stream: &mut Box<dyn Stream>, kind: u8, message: &[u8]) -> io::Result<()> {
    if message.len() > MESSAGE_BYTES_MAX {
        let bytes = message.len();
        return Err(io::Error::other(format!("the message has {bytes} bytes, and the limit is {MESSAGE_BYTES_MAX}")));
    }
    stream.write_all(&[&[kind][..], &(message.len() as u16).to_le_bytes(), message].concat()).await?;
    stream.flush().await
}

async fn read(stream: &mut Box<dyn Stream>) -> Result<(u8, Bytes), GreetError> {
    let kind = stream.read_u8().await?;
    let length = usize::from(stream.read_u16_le().await?);
    if kind > REFUSAL || length > MESSAGE_BYTES_MAX {
        return Err(Malformed("something other than a message of an enrolment").into());
    }
    let mut message = vec![0; length];
    stream.read_exact(&mut message).await?;
    Ok((kind, message.into()))
}
