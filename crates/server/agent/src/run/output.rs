//! The tail of an output, which is all that is kept if it is long.

use std::collections::VecDeque;
use std::future::Future;
use std::io;
use std::os::fd::OwnedFd;

use tokio::net::unix::pipe::Receiver;
use tokio::process::Command;

/// The last bytes of an output.
pub struct Tail {
    bytes: VecDeque<u8>,
    bytes_max: usize,
    /// How many bytes there were in total.
    total: u64,
}

impl Tail {
    /// An empty one that keeps up to `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Self {
        Self { bytes: VecDeque::new(), bytes_max, total: 0 }
    }

    pub(super) fn push(&mut self, bytes: &[u8]) {
        self.total += bytes.len() as u64;
        let kept = &bytes[bytes.len().saturating_sub(self.bytes_max)..];
        let excess = (self.bytes.len() + kept.len()).saturating_sub(self.bytes_max);
        self.bytes.drain(..excess);
        self.bytes.extend(kept);
    }

    /// The kept bytes.
    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.bytes.into()
    }

    /// The kept bytes as text; invalid ones become U+FFFD.
    pub(super) fn text(&self) -> String {
        let (front, back) = self.bytes.as_slices();
        String::from_utf8_lossy(&[front, back].concat()).into_owned()
    }

    /// The kept output as text. If anything was cut, a first line says how much.
    pub fn summary(&self) -> String {
        if self.total <= self.bytes_max as u64 {
            return self.text();
        }
        format!("Captured {} of {} bytes\n...\n{}", self.bytes.len(), self.total, self.text())
    }
}

impl Tail {
    /// Reads a command's output until the command itself ends. Children that it left running may hold the pipe open;
    /// they are ignored.
    pub async fn read_until<T>(
        &mut self,
        ended: impl Future<Output = io::Result<T>>,
        pipe: &mut Receiver,
    ) -> io::Result<T> {
        let mut ended = std::pin::pin!(ended);
        let mut buffer = [0; 4096];
        let mut is_open = true;
        let outcome = loop {
            tokio::select! {
                biased;
                outcome = &mut ended => break outcome?,
                ready = pipe.readable(), if is_open => {
                    ready?;
                    is_open = read_ready(pipe, &mut buffer, self);
                }
            }
        };
        read_rest(pipe, &mut buffer, self);
        Ok(outcome)
    }
}

/// Sends standard output and standard error of a command to one pipe, for [`Tail::read_until`].
pub fn output_pipe(command: &mut Command) -> io::Result<Receiver> {
    let (reader, writer) = io::pipe()?;
    command.stdout(writer.try_clone()?).stderr(writer);
    Receiver::from_owned_fd(OwnedFd::from(reader))
}

/// The most reads in a row, so that an endless output can't delay the time-out.
const READS_AT_ONCE: usize = 16;

/// Reads what is available. Returns whether more may follow.
fn read_ready(pipe: &Receiver, buffer: &mut [u8], tail: &mut Tail) -> bool {
    for _ in 0..READS_AT_ONCE {
        match pipe.try_read(buffer) {
            Ok(0) => return false,
            Ok(count) => tail.push(&buffer[..count]),
            Err(error) => return error.kind() == io::ErrorKind::WouldBlock,
        }
    }
    true
}

/// Reads what a command left in the pipe, but no more than a pipe holds: a child may still be writing.
fn read_rest(pipe: &Receiver, buffer: &mut [u8], tail: &mut Tail) {
    const PIPE_BYTES: usize = 64 << 10;
    let mut left = PIPE_BYTES;
    while left > 0
        && let Ok(count @ 1..) = pipe.try_read(buffer)
    {
        tail.push(&buffer[..count]);
        left = left.saturating_sub(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_is_kept() {
        let mut tail = Tail::new(4);
        tail.push(b"ab");
        assert_eq!(tail.summary(), "ab");
        tail.push(b"cde");
        assert_eq!(tail.summary(), "Captured 4 of 5 bytes\n...\nbcde");
        tail.push(b"0123456789");
        assert_eq!((tail.text(), tail.total), ("6789".to_owned(), 15));
    }
}
