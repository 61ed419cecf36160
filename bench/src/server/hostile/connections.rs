//! Connections that send arbitrary data and throw away the answers.

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use h2::SendStream;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::{CertificateDer, pem::PemObject as _};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

/// How much of an answer is read at a time, and how much of a body is sent at a time.
const PIECE_BYTES: usize = 64 << 10;
/// How much of a refusal is shown.
const SHOWN_BYTES: usize = 400;

/// A server's HTTPS port, the only one that speaks HTTP/2.
#[derive(Clone)]
pub(super) struct Https {
    address: SocketAddr,
    connector: TlsConnector,
}

impl Https {
    /// The server's certificate must be signed by the authority in this file, for the IP address.
    pub(super) fn new(address: SocketAddr, ca_file: &Path) -> Result<Self> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(ca_file).with_context(|| format!("reading {}", ca_file.display()))?)?;
        #[expect(deprecated, reason = "ring is the only provider in the workspace")]
        let mut config = ClientConfig::builder().with_root_certificates(roots).with_no_client_auth();
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Self { address, connector: Arc::new(config).into() })
    }
}

/// Sends a request and discards the answer, up to its end or to `bytes_max`. Any status except 200 is an error.
pub(super) async fn ask_and_discard(address: SocketAddr, request: &[u8], bytes_max: u64) -> Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(request).await?;
    let (mut buffer, mut read) = (vec![0; PIECE_BYTES], 0);
    while read < bytes_max {
        let count = stream.read(&mut buffer).await?;
        let beginning = &buffer[..count.min(SHOWN_BYTES)];
        ensure!(read > 0 || beginning.starts_with(b"HTTP/1.1 200"), "{}", String::from_utf8_lossy(beginning));
        if count == 0 {
            break;
        }
        read += count as u64;
    }
    Ok(())
}

/// The head of a request with a body of this length.
pub(super) fn head(method: &str, path: &str, body_bytes: u64) -> Vec<u8> {
    format!("{method} {path} HTTP/1.1\r\nHost: bench\r\nContent-Length: {body_bytes}\r\n\r\n").into_bytes()
}

/// Sends a head and part of the announced body, and then nothing for a while.
pub(super) async fn send_part(address: SocketAddr, head: Vec<u8>, part: Bytes, hold: Duration) -> Result<()> {
    let stream = TcpStream::connect(address).await?;
    let (mut answer, mut request) = stream.into_split();
    let sending = async {
        request.write_all(&head).await?;
        request.write_all(&part).await?;
        sleep(hold).await;
        Ok(())
    };
    let mut beginning = vec![0; SHOWN_BYTES];
    tokio::select! {
        // The request is unfinished, so any answer is a refusal.
        count = answer.read(&mut beginning) => bail!("{}", String::from_utf8_lossy(&beginning[..count?])),
        sent = sending => sent,
    }
}

/// Sends unfinished bodies on several HTTP/2 streams of one connection. If a stream is refused the others continue; the
/// first refusal is returned.
pub(super) async fn send_parts_on_streams(
    Https { address, connector }: Https,
    path: &str,
    streams: u32,
    sent_bytes: usize,
    hold: Duration,
) -> Result<()> {
    let stream = connector.connect(address.ip().into(), TcpStream::connect(address).await?).await?;
    let (mut client, connection) = h2::client::handshake(stream).await?;
    let sending = async {
        let mut bodies = JoinSet::new();
        for _ in 0..streams {
            client = client.ready().await?;
            let uri = format!("https://bench{path}");
            let request = http::Request::builder().method("PUT").uri(uri).body(()).context("a request")?;
            let (answer, body) = client.send_request(request, false)?;
            bodies.spawn(async move {
                tokio::select! {
                    answer = answer => bail!("{}", answer?.status()),
                    sent = send_part_on_stream(body, sent_bytes, hold) => sent,
                }
            });
        }
        let mut refused = Ok(());
        while let Some(done) = bodies.join_next().await {
            refused = refused.and(done.context("a stream's task")?);
        }
        refused
    };
    tokio::select! {
        sent = sending => sent,
        ended = connection => bail!("the connection ended: {ended:?}"),
    }
}

/// Sends as fast as the server's flow control allows.
async fn send_part_on_stream(mut body: SendStream<Bytes>, sent_bytes: usize, hold: Duration) -> Result<()> {
    let mut left = sent_bytes;
    while left > 0 {
        body.reserve_capacity(left.min(PIECE_BYTES));
        let capacity = poll_fn(|context| body.poll_capacity(context)).await.context("the stream has ended")??;
        let count = capacity.min(left);
        body.send_data(vec![b'x'; count].into(), false)?;
        left -= count;
    }
    sleep(hold).await;
    Ok(())
}
