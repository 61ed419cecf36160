//! The state of one connection: what was read and not answered, and what was answered and not sent (RFC 7766). It has
//! no socket and no clock.
//!
//! **Invariants**
//! - Nothing is read while an answer is unsent, so a client that does not read soon gets no further answers. What is
//!   unsent is limited by one batch and the answers to queries that waited.
//! - A client has a limited time to send its next complete query, and to read all its answers. Sending or reading a
//!   byte now and then extends neither.

use std::io;
use std::time::Duration;

use tokio::time::Instant;

/// The most queries of one connection that wait for recursors. The next one is taken when one of them is answered.
pub(crate) const PIPELINED_MAX: usize = 64;
/// The largest query. A connection that sends a larger one is closed.
const QUERY_BYTES_MAX: usize = 4_096;
/// Once this much is unsent, no further queries are taken until it is sent. The last answer may exceed it.
const BATCH_BYTES: usize = 65_536;
/// How much buffer for answers a connection keeps once everything is sent.
const KEPT_BYTES: usize = 4_096;
/// How long a connection may stay idle, and how long a query may take to arrive. RFC 7766 suggests seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a client may take to read all its answers.
const UNREAD_TIMEOUT: Duration = Duration::from_secs(10);

/// Both directions of a connection.
#[derive(Debug)]
pub(crate) struct Exchange {
    /// Bytes that were read and not taken.
    read: Vec<u8>,
    /// Answers, each preceded by its length.
    unsent: Vec<u8>,
    /// How much of `unsent` has already been sent.
    sent: usize,
    /// The number of queries that wait for their answers.
    waiting: usize,
    /// When the client must have sent its next query, or read what is unsent.
    deadline: Instant,
    /// Whether the client has closed its sending side.
    is_ended: bool,
}

impl Exchange {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            read: Vec::new(),
            unsent: Vec::new(),
            sent: 0,
            waiting: 0,
            deadline: now + IDLE_TIMEOUT,
            is_ended: false,
        }
    }

    /// The buffer for reading, if reading is allowed now.
    pub(crate) fn room(&mut self) -> Option<&mut Vec<u8>> {
        let may_read = self.unsent.is_empty() && self.waiting < PIPELINED_MAX && !self.is_ended;
        may_read.then_some(&mut self.read)
    }

    /// The client has closed its sending side. What it asked is still answered.
    pub(crate) fn end(&mut self) {
        self.is_ended = true;
    }

    /// The next complete query, if one may be taken now. It must be [answered](Self::answer), or [wait](Self::wait),
    /// before the next one is taken.
    pub(crate) fn take(&mut self, now: Instant) -> io::Result<Option<Vec<u8>>> {
        if self.unsent.len() >= BATCH_BYTES || self.waiting >= PIPELINED_MAX {
            return Ok(None);
        }
        let [high, low, ref rest @ ..] = self.read[..] else { return Ok(None) };
        let length = usize::from(u16::from_be_bytes([high, low]));
        if length > QUERY_BYTES_MAX {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let Some(query) = rest.get(..length).map(<[u8]>::to_vec) else { return Ok(None) };
        self.read.drain(..2 + length);
        if self.unsent.is_empty() {
            self.deadline = now + IDLE_TIMEOUT;
        }
        Ok(Some(query))
    }

    /// The query that was just taken has to wait.
    pub(crate) fn wait(&mut self) {
        self.waiting += 1;
    }

    /// Adds the answer to a query that waited; empty if there is none.
    pub(crate) fn answer_late(&mut self, answer: &[u8], now: Instant) {
        self.waiting -= 1;
        if self.unsent.is_empty() {
            self.deadline = now + IDLE_TIMEOUT;
        }
        self.answer(answer, now);
    }

    /// Adds an answer; empty if there is none.
    pub(crate) fn answer(&mut self, answer: &[u8], now: Instant) {
        // Longer messages can't be sent.
        let Ok(length) = u16::try_from(answer.len()) else { return };
        if length == 0 {
            return;
        }
        if self.unsent.is_empty() {
            self.deadline = now + UNREAD_TIMEOUT;
        }
        self.unsent.extend_from_slice(&length.to_be_bytes());
        self.unsent.extend_from_slice(answer);
    }

    /// What has to be sent.
    pub(crate) fn unsent(&self) -> &[u8] {
        &self.unsent[self.sent..]
    }

    /// This many bytes were sent. Returns whether that was everything.
    pub(crate) fn sent(&mut self, count: usize, now: Instant) -> bool {
        self.sent += count;
        let is_all = self.sent >= self.unsent.len();
        if is_all {
            self.sent = 0;
            self.unsent.clear();
            self.unsent.shrink_to(KEPT_BYTES);
            self.deadline = now + IDLE_TIMEOUT;
        }
        is_all
    }

    /// When to close the connection if nothing happens. It is not closed as idle while queries wait for their answers.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        (!self.unsent.is_empty() || self.waiting == 0).then_some(self.deadline)
    }

    /// Whether the client has closed its sending side and received all its answers.
    pub(crate) fn is_over(&self) -> bool {
        self.is_ended && self.waiting == 0 && self.unsent.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn start() -> (Exchange, Instant) {
        let now = Instant::now();
        (Exchange::new(now), now)
    }

    fn receive(exchange: &mut Exchange, bytes: &[u8]) {
        exchange.room().expect("it reads").extend_from_slice(bytes);
    }

    #[test]
    fn queries_are_taken_once_they_are_complete() {
        let (mut exchange, now) = start();
        receive(&mut exchange, b"\0\x02ab\0");
        assert_eq!(exchange.take(now).unwrap().as_deref(), Some(&b"ab"[..]));
        assert_eq!(exchange.take(now).unwrap(), None);
        receive(&mut exchange, b"\x01c");
        assert_eq!(exchange.take(now).unwrap().as_deref(), Some(&b"c"[..]));
        receive(&mut exchange, &[0xff, 0xff]);
        assert!(exchange.take(now).is_err());
    }

    #[test]
    fn a_byte_now_and_then_does_not_keep_a_connection() {
        let (mut exchange, now) = start();
        for second in 0..5 {
            receive(&mut exchange, b"\x01");
            exchange.take(now + second * SECOND).unwrap();
        }
        assert_eq!(exchange.deadline(), Some(now + IDLE_TIMEOUT));
        exchange.answer(&[7; 100], now + 5 * SECOND);
        for second in 6..9 {
            assert!(!exchange.sent(1, now + second * SECOND));
        }
        assert_eq!(exchange.deadline(), Some(now + 5 * SECOND + UNREAD_TIMEOUT));
        // Everything is sent, and the time for the next query starts.
        assert!(exchange.sent(99, now + 9 * SECOND));
        assert_eq!(exchange.deadline(), Some(now + 9 * SECOND + IDLE_TIMEOUT));
    }

    #[test]
    fn a_client_that_does_not_read_gets_no_further_answers() {
        let (mut exchange, now) = start();
        receive(&mut exchange, &b"\0\x01q".repeat(4));
        let mut answered = 0;
        while exchange.take(now).unwrap().is_some() {
            exchange.answer(&[7; 30_000], now);
            answered += 1;
        }
        assert_eq!(answered, 3);
        assert!(exchange.room().is_none());
        let all = exchange.unsent().len();
        assert_eq!(all, 3 * 30_002);
        assert!(!exchange.sent(all - 1, now));
        assert!(exchange.room().is_none());
        assert!(exchange.sent(1, now));
        assert!(exchange.take(now).unwrap().is_some() && exchange.room().is_some());
    }

    #[test]
    fn waiting_queries_are_bounded_and_keep_the_connection() {
        let (mut exchange, now) = start();
        receive(&mut exchange, &b"\0\x01q".repeat(PIPELINED_MAX + 1));
        for _ in 0..PIPELINED_MAX {
            assert!(exchange.take(now).unwrap().is_some());
            exchange.wait();
        }
        assert!(exchange.take(now).unwrap().is_none() && exchange.room().is_none());
        assert_eq!(exchange.deadline(), None);
        exchange.answer_late(b"a", now);
        assert!(exchange.take(now).unwrap().is_some());
        exchange.wait();
        for second in 1..=PIPELINED_MAX as u32 {
            // Queries without an answer count as answered.
            exchange.answer_late(b"", now + second * SECOND);
        }
        assert!(exchange.sent(3, now + 100 * SECOND));
        assert_eq!(exchange.deadline(), Some(now + 100 * SECOND + IDLE_TIMEOUT));
    }

    #[test]
    fn what_was_asked_before_the_end_is_answered() {
        let (mut exchange, now) = start();
        receive(&mut exchange, b"\0\x01q\0\x01q\0");
        exchange.end();
        assert!(exchange.take(now).unwrap().is_some());
        exchange.wait();
        assert!(exchange.take(now).unwrap().is_some());
        exchange.answer(b"a", now);
        assert!(!exchange.is_over() && exchange.sent(3, now) && !exchange.is_over());
        exchange.answer_late(b"b", now);
        assert_eq!(exchange.unsent(), b"\0\x01b");
        assert!(exchange.sent(3, now) && exchange.is_over());
    }
}
