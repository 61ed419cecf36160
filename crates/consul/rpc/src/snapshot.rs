//! Saves and restores snapshots, each over its own connection. The archive passes through unread.
//!
//! ```text
//! agent    {Datacenter, Token, AllowStale, Op}   the archive to restore   end
//! server   {Error, Index, ...}                   the saved archive        end
//! ```
//!
//! A server that closes its socket with bytes unread resets the connection, and the end of its answer is lost. So it
//! is sent nothing that it won't read.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::msgpack::Value;
use quorate_base::network::Stream;
use quorate_protocol::{Archive, Consistency, Reply};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, WriteHalf};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::call::Call;
use crate::dial::{Protocol, describe, read_value, send};
use crate::error::Error;
use crate::fields::Fields;
use crate::message::{self, QueryMeta};

pub(crate) const SAVE: u8 = 0;
pub(crate) const RESTORE: u8 = 1;

/// How much of an archive is read at once.
const PIECE_BYTES: usize = 64 << 10;
/// How long a server may pause in the middle of an archive.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a server may take to write or to load its whole state.
const WORK_TIMEOUT: Duration = Duration::from_secs(600);
/// After a failed write, how long the server's reason may take to be read.
const REASON_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) async fn save(call: &Call, consistency: Consistency) -> Result<Reply, Error> {
    let request = Fields::new().with("Op", SAVE).with("AllowStale", consistency == Consistency::STALE);
    let (QueryMeta { index, freshness, .. }, start, stream) = ask(call, request).await?;
    let (sender, pieces) = mpsc::channel(1);
    let server = call.server().address;
    call.host().spawn(async move {
        if let Err(error) = download(stream, start, sender).await {
            tracing::warn!(%server, %error, "a snapshot from a Consul server was cut short");
        }
    });
    Ok(Reply::Archive(Archive { index, freshness, pieces }))
}

/// Consul checks the archive's sums before it changes anything, so one that is cut short does no harm.
pub(crate) async fn restore(call: &Call, archive: mpsc::Receiver<Bytes>) -> Result<(), Error> {
    check_restore(call).await?;
    let (mut reader, writer) = tokio::io::split(begin(call, Fields::new().with("Op", RESTORE)).await?);
    let unanswered = async {
        let uploaded = upload(writer, archive).await;
        sleep(if uploaded.is_ok() { WORK_TIMEOUT } else { REASON_TIMEOUT }).await;
        uploaded.err().unwrap_or_else(|| io::ErrorKind::TimedOut.into())
    };
    // A server stops reading where an archive is damaged.
    tokio::select! {
        biased;
        header = read_header(&mut reader) => header.map(drop),
        error = unanswered => Err(broken(error)),
    }
}

/// Finds out whether the server would refuse a restore unread, by offering an empty archive. That always fails.
async fn check_restore(call: &Call) -> Result<(), Error> {
    const REFUSALS: [&str; 3] = ["Permission denied", "ACL not found", "No path to datacenter"];
    match ask(call, Fields::new().with("Op", RESTORE)).await {
        Err(Error::Broken(reason)) => Err(Error::Unsent(reason)),
        Err(error) if error.is_not_taken() || REFUSALS.iter().any(|words| error.says(words)) => Err(error),
        _ => Ok(()),
    }
}

/// Sends a request without an archive. Returns the header, the bytes that came with it, and the stream with the rest.
async fn ask(call: &Call, request: Fields) -> Result<(QueryMeta, Vec<u8>, Box<dyn Stream>), Error> {
    let mut stream = begin(call, request).await?;
    // Only a server that forwards the request waits for its end. Others read TLS's closing alert just because it is in
    // the same packet.
    stream.shutdown().await.map_err(broken)?;
    let (meta, start) = timeout(WORK_TIMEOUT, read_header(&mut stream)).await.map_err(|late| broken(late.into()))??;
    Ok((meta, start, stream))
}

/// Connects, and writes the request without flushing it.
async fn begin(call: &Call, request: Fields) -> Result<Box<dyn Stream>, Error> {
    // This connection has no pings, so a frozen server would look like a busy one for minutes.
    call.read("Status.Ping", Fields::new()).await?;
    let mut stream = call.dial(Protocol::Snapshot).await?;
    stream.write_all(&call.envelope().and(&request).to_bytes()).await.map_err(broken)?;
    Ok(stream)
}

/// Also returns what was read beyond the header.
async fn read_header(stream: &mut (dyn AsyncRead + Send + Unpin)) -> Result<(QueryMeta, Vec<u8>), Error> {
    let mut rest = Vec::new();
    let bytes = read_value(stream, &mut rest).await.map_err(broken)?;
    let header @ Value::Map(_) = Value::read(&bytes)? else { return Err(Error::malformed("it has no header")) };
    message::check(&header)?;
    Ok((QueryMeta::of(&header), rest))
}

async fn download(mut stream: Box<dyn Stream>, mut piece: Vec<u8>, to: mpsc::Sender<Bytes>) -> io::Result<()> {
    loop {
        piece.reserve(PIECE_BYTES);
        timeout(STALL_TIMEOUT, stream.read_buf(&mut piece)).await??;
        if piece.is_empty() || to.send(std::mem::take(&mut piece).into()).await.is_err() {
            return Ok(());
        }
    }
}

async fn upload(mut writer: WriteHalf<Box<dyn Stream>>, mut archive: mpsc::Receiver<Bytes>) -> io::Result<()> {
    while let Some(piece) = archive.recv().await {
        timeout(STALL_TIMEOUT, send(&mut writer, &piece)).await??;
    }
    timeout(STALL_TIMEOUT, writer.shutdown()).await?
}

fn broken(error: io::Error) -> Error {
    Error::Broken(describe(&error))
}
