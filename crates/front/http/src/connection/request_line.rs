//! Accepts request lines that Go's server accepts: the target may have any byte except spaces and control characters.
//!
//! Hyper refuses some of these bytes and ends the target at a `#`, so they are escaped before hyper sees them. To find
//! the request lines, this follows the connection from one request to the next: a head, then as many bytes of body as
//! its `Content-Length` says. After a chunked body, or a head that hyper refuses anyway, the next request line can't be
//! found for certain; then nothing is escaped until the connection pauses or ends.
//!
//! **Invariant:** no byte of a header or a body is changed.

/// Follows a stream of requests from its start, in pieces of any size.
#[derive(Debug, Default)]
pub(super) struct RequestLines {
    position: Position,
    /// The start of a header line whose end has not arrived.
    line: Vec<u8>,
    body: Body,
}

/// What the next byte belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Position {
    /// Before a request, where empty lines are skipped.
    #[default]
    Before,
    Method,
    Target,
    Header,
    Body {
        bytes_left: u64,
    },
    /// It can't be known.
    Unknown,
}

/// The body that belongs to the current head.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Body {
    #[default]
    None,
    Bytes(u64),
    Unknown,
}

/// How much is kept of a header line that arrives in pieces. Any sane `Content-Length` is shorter.
const LINE_BYTES_MAX: usize = 64;

impl RequestLines {
    /// Takes the next bytes. If something had to be escaped, returns what to pass on instead.
    pub(super) fn pass(&mut self, bytes: &[u8]) -> Option<Vec<u8>> {
        let mut escaped = Vec::new();
        let mut copied = 0;
        let mut at = 0;
        while at < bytes.len() && self.position != Position::Unknown {
            let rest = &bytes[at..];
            if self.position == Position::Target {
                let line = &rest[..end_of_line(rest)];
                for index in (at..at + line.len()).filter(|index| is_escaped(bytes[*index])) {
                    escaped.extend_from_slice(&bytes[copied..index]);
                    escaped.extend_from_slice(quorate_base::percent::encode_byte(bytes[index]).as_bytes());
                    copied = index + 1;
                }
            }
            at += self.step(rest);
        }
        if copied == 0 {
            return None;
        }
        escaped.extend_from_slice(&bytes[copied..]);
        Some(escaped)
    }

    /// Whether only complete requests have passed.
    pub(super) fn is_between_requests(&self) -> bool {
        self.position == Position::Before
    }

    /// Consumes some of the next bytes, which must not be empty. Returns how many.
    fn step(&mut self, next: &[u8]) -> usize {
        match self.position {
            Position::Before => {
                let count = next.iter().take_while(|byte| matches!(byte, b'\r' | b'\n')).count();
                if count < next.len() {
                    self.position = Position::Method;
                }
                count
            }
            Position::Method => {
                let Some(index) = next.iter().position(|byte| matches!(byte, b' ' | b'\n')) else { return next.len() };
                self.position = if next[index] == b' ' { Position::Target } else { Position::Unknown };
                index + 1
            }
            Position::Target => {
                let end = end_of_line(next);
                if end == next.len() {
                    return end;
                }
                (self.position, self.body) = (Position::Header, Body::None);
                end + 1
            }
            Position::Header => {
                let end = end_of_line(next);
                if end == next.len() {
                    let room = LINE_BYTES_MAX - self.line.len();
                    self.line.extend_from_slice(&next[..end.min(room)]);
                    return end;
                }
                if self.line.is_empty() {
                    self.header(&next[..end]);
                } else {
                    let room = LINE_BYTES_MAX - self.line.len();
                    let mut line = std::mem::take(&mut self.line);
                    line.extend_from_slice(&next[..end.min(room)]);
                    self.header(&line);
                }
                end + 1
            }
            Position::Body { bytes_left } => {
                let count = bytes_left.min(next.len() as u64);
                self.position = after_head(Body::Bytes(bytes_left - count));
                count as usize
            }
            Position::Unknown => next.len(),
        }
    }

    /// Takes a header line, or as much of it as was kept.
    fn header(&mut self, line: &[u8]) {
        let line = line.strip_suffix(b"\r").unwrap_or(line);
        if line.is_empty() {
            self.position = after_head(self.body);
        } else if let Some(value) = after_name(b"content-length", line) {
            let length = (line.len() < LINE_BYTES_MAX)
                .then_some(value)
                .and_then(|value| value.strip_prefix(b":"))
                .and_then(|value| std::str::from_utf8(value).ok())
                .map(|value| value.trim_matches([' ', '\t']))
                .filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))
                .and_then(|digits| digits.parse().ok());
            self.body = match (self.body, length) {
                (Body::None, Some(length)) => Body::Bytes(length),
                (Body::Bytes(earlier), Some(length)) if earlier == length => self.body,
                _ => Body::Unknown,
            };
        } else if after_name(b"transfer-encoding", line).is_some() {
            self.body = Body::Unknown;
        }
    }
}

fn after_head(body: Body) -> Position {
    match body {
        Body::None | Body::Bytes(0) => Position::Before,
        Body::Bytes(bytes_left) => Position::Body { bytes_left },
        Body::Unknown => Position::Unknown,
    }
}

/// What follows a name in a line, if the line starts with that name in any case.
fn after_name<'a>(name: &[u8], line: &'a [u8]) -> Option<&'a [u8]> {
    let (start, rest) = line.split_at_checked(name.len())?;
    start.eq_ignore_ascii_case(name).then_some(rest)
}

fn end_of_line(bytes: &[u8]) -> usize {
    memchr::memchr(b'\n', bytes).unwrap_or(bytes.len())
}

fn is_escaped(byte: u8) -> bool {
    matches!(byte, b'"' | b'#' | b'<' | b'>' | b'\\' | b'^' | b'`' | b'{' | b'|' | b'}' | 0x80..)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passed(lines: &mut RequestLines, bytes: &[u8]) -> Vec<u8> {
        lines.pass(bytes).unwrap_or_else(|| bytes.to_vec())
    }

    /// Raw requests, and the same ones escaped. The odd bytes outside the targets stay as they are.
    fn conversation() -> (Vec<u8>, Vec<u8>) {
        let raw = b"\r\n\nGET /a\"<>`{|}#\\^\xc3\xa9?b=\"\xff HTTP/1.1\r\nHost: \"x\"\r\nX: <\xff>\r\n\r\n\
            PUT /b\"? HTTP/1.1\r\nContent-length:\t 28 \r\nCONTENT-LENGTH: 28\r\n\r\n\"<\xff\r\n\r\nGET /\" HTTP/1.1\r\n\r\n##\
            G^T /c<d HTTP/1.1\nHost: x\n\n\
            PUT / HTTP/1.1\r\nContent-Length: 0\r\n\r\n\
            PUT /e> HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n\"\"\r\n0\r\n\r\nGET /\" HTTP/1.1\r\n\r\n";
        let escaped = b"\r\n\nGET /a%22%3C%3E%60%7B%7C%7D%23%5C%5E%C3%A9?b=%22%FF HTTP/1.1\r\nHost: \"x\"\r\nX: <\xff>\r\n\r\n\
            PUT /b%22? HTTP/1.1\r\nContent-length:\t 28 \r\nCONTENT-LENGTH: 28\r\n\r\n\"<\xff\r\n\r\nGET /\" HTTP/1.1\r\n\r\n##\
            G^T /c%3Cd HTTP/1.1\nHost: x\n\n\
            PUT / HTTP/1.1\r\nContent-Length: 0\r\n\r\n\
            PUT /e%3E HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n\"\"\r\n0\r\n\r\nGET /\" HTTP/1.1\r\n\r\n";
        (raw.to_vec(), escaped.to_vec())
    }

    #[test]
    fn only_targets_are_escaped_whatever_the_size_of_the_pieces() {
        let (raw, escaped) = conversation();
        for size in 1..=raw.len() {
            let mut lines = RequestLines::default();
            let passed: Vec<u8> = raw.chunks(size).flat_map(|piece| passed(&mut lines, piece)).collect();
            assert_eq!(String::from_utf8_lossy(&passed), String::from_utf8_lossy(&escaped), "in pieces of {size}");
        }
    }

    #[test]
    fn nothing_is_copied_where_nothing_is_escaped() {
        let mut lines = RequestLines::default();
        assert_eq!(lines.pass(b"GET /v1/kv/a?b=[c]&d=%22 HTTP/1.1\r\nX: \"\r\n\r\n"), None);
    }

    #[test]
    fn nothing_is_escaped_after_a_body_of_unknown_length() {
        for header in [
            "Content-Length: +1",
            "Content-Length: 1, 1",
            "Content-Length : 1",
            "Content-Length: 1\r\nContent-Length: 2",
        ] {
            let text = format!("PUT / HTTP/1.1\r\n{header}\r\n\r\nxGET /\" HTTP/1.1\r\n\r\n");
            assert_eq!(RequestLines::default().pass(text.as_bytes()), None, "{header}");
        }
        let spaces = " ".repeat(100);
        let text = format!("PUT / HTTP/1.1\r\nContent-Length:{spaces}1\r\n\r\nxGET /\" HTTP/1.1\r\n\r\n");
        let mut lines = RequestLines::default();
        assert!(text.as_bytes().chunks(7).all(|piece| lines.pass(piece).is_none()));
    }
}
