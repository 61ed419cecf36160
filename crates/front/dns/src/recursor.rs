//! Recursors: the servers that resolve names outside the zone.
//!
//! They are asked one after the other, each time with a port and an id that nobody can guess. One that does not answer
//! in time, or refuses, is skipped. The client gets the answer as it is, except for the id and the spelling of the
//! question, which are replaced by its own: some clients vary the case of letters and drop answers that don't repeat
//! it.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use domain::base::iana::Rcode;
use domain::base::message::Message;
use domain::base::name::ToLabelIter as _;
use quorate_base::host::Random;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, Interest};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::{Instant, timeout};

use crate::health::Health;
use crate::query::HEADER_BYTES;
use crate::settings::{RecursorStrategy, Settings};
use crate::write::TCP_BYTES_MAX;

/// Which recursors are asked, and how.
pub(crate) struct Recursors<'a> {
    settings: &'a Settings,
    random: &'a dyn Random,
    health: &'a Health,
}

/// How recursors are asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecursorTransport {
    /// In a datagram; the answer may be truncated.
    Datagram,
    /// In a datagram, and over a connection if the answer was truncated.
    Whole,
    /// Over a connection, like the client; in a datagram if there is no connection.
    Connection,
}

impl<'a> Recursors<'a> {
    pub(crate) fn new(settings: &'a Settings, random: &'a dyn Random, health: &'a Health) -> Self {
        Self { settings, random, health }
    }

    /// The first useful answer; `None` if there is none.
    pub(crate) async fn ask(&self, query: &[u8], transport: RecursorTransport) -> Option<Vec<u8>> {
        for address in self.health.order(self.in_order(), Instant::now()) {
            self.health.asked(address, Instant::now());
            match timeout(self.settings.recursor_timeout, self.ask_one(address, query, transport)).await {
                Ok(Ok(Some(answer))) => return Some(answer),
                Ok(Ok(None)) => tracing::debug!(%address, "a recursor could not answer"),
                Ok(Err(error)) => tracing::debug!(%address, %error, "a recursor could not be reached"),
                Err(_) => tracing::debug!(%address, "a recursor did not answer in time"),
            }
        }
        None
    }

    fn in_order(&self) -> Vec<SocketAddr> {
        let mut addresses = self.settings.recursors.clone();
        if self.settings.recursor_strategy == RecursorStrategy::Random {
            for last in (1..addresses.len()).rev() {
                addresses.swap(last, self.random.below(last as u64 + 1) as usize);
            }
        }
        addresses
    }

    async fn ask_one(
        &self,
        address: SocketAddr,
        asked: &[u8],
        transport: RecursorTransport,
    ) -> std::io::Result<Option<Vec<u8>>> {
        let id = (self.random.number() as u16).to_be_bytes();
        let mut query = asked.to_vec();
        query[..2].copy_from_slice(&id);
        let mut answer = match transport {
            // If connections are silently dropped, there is still time for a datagram.
            RecursorTransport::Connection => {
                match timeout(self.settings.recursor_timeout / 2, over_tcp(address, &query)).await {
                    Ok(Ok(answer)) => answer,
                    _ => over_udp(address, &query).await?,
                }
            }
            RecursorTransport::Datagram | RecursorTransport::Whole => over_udp(address, &query).await?,
        };
        self.health.answered(address);
        let is_cut = Message::from_slice(&answer).is_ok_and(|message| message.header().tc());
        if is_cut && transport == RecursorTransport::Whole {
            answer = over_tcp(address, &query).await?;
        }
        restore(&mut answer, asked);
        let code = Message::from_slice(&answer).map_or(Rcode::SERVFAIL, |message| message.header().rcode());
        Ok(matches!(code, Rcode::NOERROR | Rcode::NXDOMAIN).then_some(answer))
    }
}

/// Replaces the id and the spelling of the question in an answer by those of the query.
fn restore(answer: &mut [u8], query: &[u8]) {
    answer[..2].copy_from_slice(&query[..2]);
    let question = Message::from_slice(query).ok().and_then(|query| query.sole_question().ok());
    let name_bytes = question.map_or(0, |question| usize::from(question.qname().compose_len()));
    let name = HEADER_BYTES..HEADER_BYTES + name_bytes;
    // If the name is not there, the answer stays as it is.
    if let (Some(found), Some(asked)) = (answer.get_mut(name.clone()), query.get(name))
        && found.eq_ignore_ascii_case(asked)
    {
        found.copy_from_slice(asked);
    }
}

async fn over_udp(address: SocketAddr, query: &[u8]) -> std::io::Result<Vec<u8>> {
    let any: IpAddr = if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).await?;
    // Keeps out datagrams from other addresses.
    socket.connect(address).await?;
    socket.send(query).await?;
    loop {
        // The buffer is allocated only when an answer arrives, since most of the time is spent waiting.
        tokio::select! {
            readable = socket.readable() => readable?,
            error = failure(&socket) => return Err(error),
        }
        let mut buffer = vec![0; TCP_BYTES_MAX];
        let length = match socket.try_recv(&mut buffer) {
            Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => continue,
            received => received?,
        };
        if is_answer(&buffer[..length], query) {
            buffer.truncate(length);
            buffer.shrink_to_fit();
            return Ok(buffer);
        }
    }
}

/// Waits for an error on a connected socket, such as a closed port. The kernel reports errors without making the socket
/// readable.
async fn failure(socket: &UdpSocket) -> std::io::Error {
    let failed = socket.async_io(Interest::ERROR, || {
        // `WouldBlock` makes it wait again.
        socket.take_error()?.ok_or_else(|| std::io::ErrorKind::WouldBlock.into())
    });
    failed.await.unwrap_or_else(|error| error)
}

async fn over_tcp(address: SocketAddr, query: &[u8]) -> std::io::Result<Vec<u8>> {
    let mut stream = TcpStream::connect(address).await?;
    let mut framed = (query.len() as u16).to_be_bytes().to_vec();
    framed.extend_from_slice(query);
    stream.write_all(&framed).await?;
    let length = stream.read_u16().await?;
    let mut answer = vec![0; usize::from(length)];
    stream.read_exact(&mut answer).await?;
    if is_answer(&answer, query) { Ok(answer) } else { Err(std::io::ErrorKind::InvalidData.into()) }
}

/// Whether a message answers this query: it has the same id and question.
fn is_answer(answer: &[u8], query: &[u8]) -> bool {
    let (Ok(answer), Ok(query)) = (Message::from_slice(answer), Message::from_slice(query)) else { return false };
    let is_same = answer.header().id() == query.header().id() && answer.header().qr();
    // Some servers refuse with a header alone.
    let has_question = answer.header_counts().qdcount() > 0;
    is_same
        && (!has_question && answer.header().rcode() != Rcode::NOERROR
            || matches!((answer.sole_question(), query.sole_question()), (Ok(left), Ok(right)) if left == right))
}
