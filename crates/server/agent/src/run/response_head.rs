//! Reads the head of an HTTP response as leniently as Go's client does, and hands hyper a short, regular one instead.
//!
//! A check is about the status, and small or old servers bend the protocol in ways that hyper refuses: extra spaces in
//! the status line, odd versions, thousands of headers, an answer that is sent before the request. A connection has only
//! one answer, so a header that others read differently can't hide a second one.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use bytes::{Buf as _, Bytes};
use quorate_base::network::Stream;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The most bytes of a head, including the informational responses before it, as in Go.
const HEAD_BYTES_MAX: usize = 10 << 20;
/// The most bytes that are kept of one line, and of all [`KEPT_HEADERS`] together.
const KEPT_BYTES_MAX: usize = 128 << 10;
/// The headers that say where the answer is and how to read it. All others are skipped.
const KEPT_HEADERS: [&str; 4] = ["content-encoding", "content-length", "location", TRANSFER_ENCODING];
const TRANSFER_ENCODING: &str = "transfer-encoding";
/// The header in which the regular head has the status as it was sent, such as `200 OK`.
pub(super) const STATUS_HEADER: &str = "status";

/// Go's words for an answer that is not HTTP.
pub(super) const MALFORMED: &str = "net/http: HTTP/1.x transport connection broken: malformed HTTP response";

/// A connection whose answer begins with a regular head.
pub(super) struct Lenient {
    stream: Box<dyn Stream>,
    /// Whether sending has begun. Until then nothing is read, because hyper refuses an answer to no request.
    has_sent: bool,
    reader: Option<Waker>,
    /// `None` once the head is complete.
    parser: Option<Parser>,
    /// What is left of the regular head, and of the bytes that arrived after the original.
    unread: Bytes,
}

impl Lenient {
    pub(super) fn new(stream: Box<dyn Stream>) -> Self {
        Self { stream, has_sent: false, reader: None, parser: Some(Parser::default()), unread: Bytes::new() }
    }
}

impl AsyncRead for Lenient {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, to: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !this.has_sent {
            this.reader = Some(context.waker().clone());
            return Poll::Pending;
        }
        while let Some(parser) = &mut this.parser {
            let mut space = [0; 4096];
            let mut read = ReadBuf::new(&mut space);
            ready!(Pin::new(&mut this.stream).poll_read(context, &mut read))?;
            if read.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            if let Some(regular) = parser.push(read.filled())? {
                (this.parser, this.unread) = (None, regular.into());
            }
        }
        if this.unread.is_empty() {
            return Pin::new(&mut this.stream).poll_read(context, to);
        }
        let length = this.unread.len().min(to.remaining());
        to.put_slice(&this.unread[..length]);
        this.unread.advance(length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Lenient {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.has_sent = true;
        if let Some(reader) = self.reader.take() {
            reader.wake();
        }
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

/// Takes a head in pieces.
#[derive(Default)]
struct Parser {
    /// How many bytes it has taken.
    total: usize,
    /// The start of the current line.
    line: Vec<u8>,
    /// `None` before the status line.
    head: Option<Head>,
}

impl Parser {
    /// Takes more bytes. At the end of the head, it returns the regular one, followed by the bytes that are left.
    fn push(&mut self, mut bytes: &[u8]) -> io::Result<Option<Vec<u8>>> {
        while !bytes.is_empty() {
            let end = bytes.iter().position(|byte| *byte == b'\n');
            let (piece, rest) = bytes.split_at(end.map_or(bytes.len(), |end| end + 1));
            bytes = rest;
            self.total += piece.len();
            if self.total > HEAD_BYTES_MAX {
                return Err(too_large(HEAD_BYTES_MAX));
            }
            self.line.extend_from_slice(&piece[..piece.len().min(KEPT_BYTES_MAX - self.line.len())]);
            if end.is_some()
                && let Some(head) = self.end_line()?
            {
                return Ok(Some([&head.regular, &b"\r\n\r\n"[..], rest].concat()));
            }
        }
        // A server of another protocol may never end its line.
        let may_be_http = self.line == b"\r" || self.line.iter().zip(b"HTTP/").all(|(sent, expected)| sent == expected);
        if self.head.is_some() || may_be_http { Ok(None) } else { Err(io::Error::other(MALFORMED)) }
    }

    /// Interprets the current line. Returns the final head if that was its last line.
    fn end_line(&mut self) -> io::Result<Option<Head>> {
        let line = std::mem::take(&mut self.line);
        match (&mut self.head, &line[..]) {
            (_, b"\r\n" | b"\n") => return Ok(self.head.take().filter(|head| !head.is_informational)),
            (Some(head), line) => head.add(line)?,
            (None, line) => self.head = Some(Head::new(line).ok_or_else(|| io::Error::other(MALFORMED))?),
        }
        Ok(None)
    }
}

/// A head, as far as it has arrived.
struct Head {
    /// Its regular form, without the last line end.
    regular: Vec<u8>,
    /// Whether another head follows.
    is_informational: bool,
    /// Whether its version knows `Transfer-Encoding`.
    may_be_chunked: bool,
    /// Whether the last header was kept, so that a folded line continues it.
    is_in_kept_header: bool,
}

impl Head {
    /// `None` if this is no status line.
    fn new(line: &[u8]) -> Option<Self> {
        let [major @ b'0'..=b'9', b'.', minor @ b'0'..=b'9', b' ', status @ ..] = line.strip_prefix(b"HTTP/")? else {
            return None;
        };
        let status = status.trim_ascii();
        let code = status.split(|byte| *byte == b' ').next()?;
        if code.len() != 3 || !code.iter().all(u8::is_ascii_digit) {
            return None;
        }
        // A reason is only shown, so it is shortened to leave room for the headers.
        let shown =
            status.iter().take(KEPT_BYTES_MAX / 2).map(|byte| if byte.is_ascii_control() { b' ' } else { *byte });
        let mut regular = [b"HTTP/1.1 ", code, b"\r\n", STATUS_HEADER.as_bytes(), b":"].concat();
        regular.extend(shown);
        Some(Self {
            regular,
            is_informational: code.starts_with(b"1") && code != b"101",
            may_be_chunked: (*major, *minor) >= (b'1', b'1'),
            is_in_kept_header: false,
        })
    }

    /// Takes a line with a header, or with the rest of a folded one.
    fn add(&mut self, line: &[u8]) -> io::Result<()> {
        if let [b' ' | b'\t', ..] = line {
            return if self.is_in_kept_header { self.keep(&[b" ", line.trim_ascii()]) } else { Ok(()) };
        }
        let mut parts = line.splitn(2, |byte| *byte == b':');
        let name = parts.next().unwrap_or_default();
        let value = parts.next().map(<[u8]>::trim_ascii);
        // To Go, a space before the colon makes it a different header. Only a redirect is lost that way.
        let name = Some(name.trim_ascii()).filter(|name| name.eq_ignore_ascii_case(b"location")).unwrap_or(name);
        let kept = KEPT_HEADERS.into_iter().find(|kept| name.eq_ignore_ascii_case(kept.as_bytes()));
        let kept = kept.filter(|kept| self.may_be_chunked || *kept != TRANSFER_ENCODING).zip(value);
        self.is_in_kept_header = kept.is_some();
        kept.map_or(Ok(()), |(name, value)| self.keep(&[b"\r\n", name.as_bytes(), b":", value]))
    }

    fn keep(&mut self, parts: &[&[u8]]) -> io::Result<()> {
        self.regular.extend(parts.concat());
        // A line that was cut off also ends up here.
        if self.regular.len() < KEPT_BYTES_MAX { Ok(()) } else { Err(too_large(KEPT_BYTES_MAX)) }
    }
}

fn too_large(bytes_max: usize) -> io::Error {
    io::Error::other(format!("net/http: server response headers exceeded {bytes_max} bytes; aborted"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_may_arrive_in_any_pieces() {
        let sent =
            b"\r\nHTTP/1.1 103 Hints\nLocation: /no\n\nHTTP/1.0  302 \r\nX: a\r\n b\r\nLOCATION :\r\n\t/c\r\n\r\n";
        for size in 1..=sent.len() {
            let mut parser = Parser::default();
            let regular: Vec<_> = sent.chunks(size).filter_map(|piece| parser.push(piece).unwrap()).collect();
            assert_eq!(regular, [b"HTTP/1.1 302\r\nstatus:302\r\nlocation: /c\r\n\r\n"], "in pieces of {size}");
        }
    }

    #[test]
    fn endless_heads_are_cut_off() {
        for (start, repeated, limit) in [
            ("HTTP/1.1 200 OK\r\nX: ", "x", HEAD_BYTES_MAX),
            ("HTTP/1.1 200 OK\r\nLocation: a\r\n", " x\r\n", KEPT_BYTES_MAX),
            ("", "HTTP/1.1 102 Processing\r\n\r\n", HEAD_BYTES_MAX),
        ] {
            let mut parser = Parser::default();
            let piece = repeated.repeat(1000);
            parser.push(start.as_bytes()).unwrap();
            let error = std::iter::repeat_with(|| parser.push(piece.as_bytes())).find_map(Result::err).unwrap();
            assert_eq!(error.to_string(), too_large(limit).to_string());
        }
    }
}
