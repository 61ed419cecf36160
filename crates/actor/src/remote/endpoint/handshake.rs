//! The first frame in each direction of a connection, and the task that accepts connections.

use std::collections::VecDeque;
use std::io::{self, Cursor};
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::remote::Remote;
use crate::remote::name::{ANY_INCARNATION, Name};
use crate::remote::network::{Credentials, Listener, Stream};
use crate::remote::wire::{Decoder, Encoder, Frame, Goodbye, Hello, MAGIC, VERSIONS};

/// The largest frame of a handshake. It has room for two host names or one reason.
const GREETING_BYTES_MAX: usize = 2048;

/// How many accepted connections may be in their handshake. One more ends the oldest, so that silent
/// connections can't keep others out.
const HANDSHAKES_MAX: usize = 256;

/// The pause after a failed accept. The usual cause is a lack of file descriptors, which takes a moment to pass.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// How HTTP/2 begins, and so the gRPC of the second wire.
const HTTP2: [u8; 4] = *b"PRI ";

/// A connection from a peer whose hello has not been answered yet.
pub(super) struct Offer {
    pub(super) hello: Hello,
    pub(super) stream: Box<dyn Stream>,
}

fn invalid(error: impl ToString) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error.to_string())
}

/// The highest version that both nodes speak.
fn common_version(hello: &Hello) -> Option<u64> {
    VERSIONS.rev().find(|version| hello.versions.contains(version))
}

/// Our side of a dial.
pub(super) fn hello(remote: &Remote, to: &Name, session: u64) -> Hello {
    Hello {
        versions: VERSIONS,
        from: remote.node().clone(),
        to: to.clone(),
        incarnation: remote.incarnation(),
        serial: remote.0.hellos.fetch_add(1, Ordering::Relaxed),
        session,
        message_bytes_max: remote.settings().message_bytes_max as u64,
    }
}

/// Our answer to a hello that has been checked.
pub(super) fn welcome(remote: &Remote, theirs: &Hello, session: u64) -> Hello {
    let versions = common_version(theirs).map_or(VERSIONS, |version| version..=version);
    Hello { versions, ..hello(remote, &theirs.from, session) }
}

/// Why this node can't talk to the sender of the hello, if it can't.
fn objection(remote: &Remote, hello: &Hello) -> Option<String> {
    let me = remote.node();
    let Hello { from, to, versions, .. } = hello;
    if common_version(hello).is_none() {
        Some(format!("{me} speaks the versions {VERSIONS:?} of the wire, and {from} speaks {versions:?}"))
    } else if to != me {
        Some(format!("the node at {to} advertises itself as {me}; use that name"))
    } else if from == me {
        Some(format!("two nodes advertise themselves as {me}"))
    } else {
        (hello.incarnation == ANY_INCARNATION).then(|| format!("{from} has no incarnation"))
    }
}

/// Reads one frame and not a byte more.
async fn read_frame(stream: &mut Box<dyn Stream>) -> io::Result<Frame> {
    let mut decoder = Decoder::new(GREETING_BYTES_MAX);
    let mut bytes = vec![0; 4];
    stream.read_exact(&mut bytes).await?;
    // This refuses a length over the limit.
    decoder.read(&bytes).map_err(invalid)?;
    bytes.resize(4 + u32::from_be_bytes([bytes[0], bytes[1], bytes[2], bytes[3]]) as usize, 0);
    stream.read_exact(&mut bytes[4..]).await?;
    let frame = decoder.read(&bytes).map_err(invalid)?;
    frame.map(|(frame, _)| frame).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}

async fn write_frame(stream: &mut Box<dyn Stream>, before: &[u8], frame: Frame) -> io::Result<()> {
    let mut bytes = before.to_vec();
    Encoder::default().put(&mut bytes, &frame);
    stream.write_all(&bytes).await?;
    stream.flush().await
}

/// Opens a stream to a node, with TLS if this node uses it.
pub(crate) async fn dial(remote: &Remote, node: &Name) -> io::Result<Box<dyn Stream>> {
    let stream = remote.0.network.connect(node).await?;
    #[cfg(feature = "tls")]
    if let Some(tls) = &remote.0.tls {
        return tls.connect(remote.node(), node, stream).await;
    }
    Ok(stream)
}

/// Sends our hello, and returns the peer's hello or its refusal.
pub(super) async fn greet(
    remote: &Remote,
    stream: &mut Box<dyn Stream>,
    ours: Hello,
) -> io::Result<Result<Hello, Goodbye>> {
    let node = ours.to.clone();
    write_frame(stream, &MAGIC, Frame::Hello(ours)).await?;
    match read_frame(stream).await? {
        Frame::Hello(theirs) if theirs.from != node => Err(invalid(format!("{} answered", theirs.from))),
        Frame::Hello(theirs) => objection(remote, &theirs).map_or(Ok(Ok(theirs)), |why| Err(invalid(why))),
        Frame::Goodbye(goodbye) => Ok(Err(goodbye)),
        _ => Err(invalid("the answer to our hello is no hello")),
    }
}

/// Answers a hello with a goodbye. If that fails, the peer sees a failed dial, which will do.
pub(super) async fn reject(mut stream: Box<dyn Stream>, goodbye: Goodbye) {
    if write_frame(&mut stream, &[], Frame::Goodbye(goodbye)).await.is_ok() {
        stream.shutdown().await.ok();
    }
}

/// Accepts connections for ever, and greets each in a task of its own.
pub(crate) async fn listen(remote: Remote, mut listener: Box<dyn Listener>) {
    // Oldest first. Dropping one ends its handshake.
    let mut places = VecDeque::<oneshot::Sender<()>>::new();
    loop {
        let stream = match listener.accept().await {
            Ok(stream) => stream,
            Err(error) => {
                tracing::warn!(node = %remote.node(), %error, "can't accept a connection");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        places.retain(|place| !place.is_closed());
        if places.len() == HANDSHAKES_MAX {
            places.pop_front();
        }
        let (place, displaced) = oneshot::channel();
        places.push_back(place);
        let this = remote.clone();
        remote.spawn_task(async move {
            let outcome = tokio::select! {
                biased;
                outcome = timeout(this.settings().connect_timeout, accept(&this, stream)) => outcome,
                _ = displaced => Ok(Err(io::Error::other("newer connections took its place"))),
            };
            if let Err(error) = outcome.unwrap_or_else(|elapsed| Err(elapsed.into())) {
                this.0.counters.handshakes_failed.fetch_add(1, Ordering::Relaxed);
                tracing::debug!(node = %this.node(), %error, "refused a connection");
            }
        });
    }
}

async fn accept(remote: &Remote, stream: Box<dyn Stream>) -> io::Result<()> {
    #[cfg(feature = "tls")]
    if let Some(tls) = &remote.0.tls {
        let (stream, credentials) = tls.accept(remote.node(), stream).await?;
        return admit(remote, stream, credentials).await;
    }
    admit(remote, stream, Credentials::unchecked()).await
}

async fn admit(remote: &Remote, mut stream: Box<dyn Stream>, credentials: Credentials) -> io::Result<()> {
    let mut magic = [0; MAGIC.len()];
    stream.read_exact(&mut magic).await?;
    if let Some(wire) = remote.0.second_wire.get().filter(|_| magic == HTTP2) {
        let (reader, writer) = tokio::io::split(stream);
        wire.accept(Box::new(tokio::io::join(Cursor::new(magic).chain(reader), writer)), credentials);
        return Ok(());
    }
    if magic != MAGIC {
        return Err(invalid("the caller is not a node, or it differs from this one in using TLS"));
    }
    let Frame::Hello(hello) = read_frame(&mut stream).await? else { return Err(invalid("the caller sent no hello")) };
    let misnamed = credentials.check(&hello.from).err().inspect(|why| remote.warn(format_args!("{why}")));
    let (stream, why) = match misnamed.or_else(|| objection(remote, &hello)) {
        Some(why) => (stream, why),
        None => match super::offer(remote, Offer { hello, stream }) {
            Ok(()) => return Ok(()),
            Err((stream, why)) => (stream, why.to_owned()),
        },
    };
    reject(stream, Goodbye::Other(why.clone())).await;
    Err(invalid(why))
}
