//! Opens connections to a server's RPC port, where the first byte says what follows.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use quorate_base::Host;
use quorate_base::msgpack::Scan;
use quorate_base::network::Stream;
use quorate_peer::Tls;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufWriter};
use tokio::time::timeout;

use crate::error::Error;
use crate::fields::Encoded;
use crate::message::{self, Returned};

/// How long a server may take to accept a connection. One lost packet fits in, and there is time left for other servers.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long the TLS handshake may take. When a server dies, the others have many handshakes to do.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a request for a certificate may take. Consul itself waits 7 s for a leader.
const INSECURE_TIMEOUT: Duration = Duration::from_secs(15);
/// The longest value outside yamux. The largest is a certificate with its roots.
const VALUE_BYTES_MAX: usize = 4 << 20;

/// The first byte of a connection.
#[derive(Clone, Copy)]
pub(crate) enum Protocol {
    /// A TLS handshake, then one of the next two.
    Tls = 3,
    Yamux = 4,
    Snapshot = 5,
    /// A TLS handshake in which only the server shows a certificate, then calls that ask for one.
    Insecure = 7,
}

/// Connects to a server, with TLS if this agent is configured for it. The error is a sentence about the server.
pub(crate) async fn dial(
    host: &Host,
    tls: &Tls,
    server: SocketAddr,
    protocol: Protocol,
) -> Result<Box<dyn Stream>, Error> {
    let connected = timeout(CONNECT_TIMEOUT, host.network.connect(server)).await;
    let stream = connected.map_err(|_| Error::Unsent("the attempt to connect timed out".to_owned()))?;
    let stream = stream.map_err(|error| Error::Unsent(error.to_string()))?;
    let begun = timeout(HANDSHAKE_TIMEOUT, begin(stream, tls, protocol)).await;
    let begun = begun.map_err(|_| Error::Unsent("the TLS handshake timed out".to_owned()))?;
    begun.map_err(|error| Error::Unsent(explain(tls, &error)))
}

async fn begin(mut stream: Box<dyn Stream>, tls: &Tls, protocol: Protocol) -> io::Result<Box<dyn Stream>> {
    if let Protocol::Insecure = protocol {
        send(&mut stream, &[protocol as u8]).await?;
        return tls.connect(stream).await;
    }
    if let Protocol::Snapshot = protocol {
        // Lets several records of TLS leave in one packet.
        stream = Box::new(BufWriter::new(stream));
    }
    if tls.is_used() {
        send(&mut stream, &[Protocol::Tls as u8]).await?;
        stream = tls.connect(stream).await?;
    }
    send(&mut stream, &[protocol as u8]).await?;
    Ok(stream)
}

/// Puts the error of a connection into words. If it is about this agent's certificate, that gets renewed.
pub(crate) fn explain(tls: &Tls, error: &io::Error) -> String {
    tls.note_error(error);
    describe(error)
}

/// Only the words.
pub(crate) fn describe(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => "it closed the connection".to_owned(),
        _ => quorate_tls::explain_io(error),
    }
}

/// Makes one of the two calls that need no certificate. The name is Consul's: the server is verified as always.
pub(crate) async fn insecure(
    host: &Host,
    tls: &Tls,
    server: SocketAddr,
    method: &str,
    arguments: &[u8],
) -> Result<Returned, Error> {
    let mut stream = dial(host, tls, server, Protocol::Insecure).await?;
    let request = message::request(method, &Encoded(arguments));
    let exchange = async {
        send(&mut stream, &request).await?;
        let mut rest = Vec::new();
        let header = read_value(&mut stream, &mut rest).await?;
        let result = read_value(&mut stream, &mut rest).await?;
        // The answer is complete, however the connection ends.
        let _ = stream.shutdown().await;
        Ok([header, result].concat())
    };
    let answer = timeout(INSECURE_TIMEOUT, exchange).await.unwrap_or_else(|late| Err(late.into()));
    Returned::from_answer(answer.map_err(|error| Error::Broken(explain(tls, &error)))?)
}

pub(crate) async fn send(stream: &mut (dyn AsyncWrite + Send + Unpin), bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

/// Reads the bytes of one MessagePack value. `buffer` holds what has been read ahead, before and after.
pub(crate) async fn read_value(
    stream: &mut (dyn AsyncRead + Send + Unpin),
    buffer: &mut Vec<u8>,
) -> io::Result<Vec<u8>> {
    let mut scan = Scan::default();
    loop {
        if let Some(length) = scan.end(buffer).map_err(io::Error::other)? {
            return Ok(buffer.drain(..length).collect());
        }
        if buffer.len() >= VALUE_BYTES_MAX {
            return Err(io::Error::other(format!("its answer is longer than the limit of {VALUE_BYTES_MAX} bytes")));
        }
        if stream.read_buf(buffer).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}
