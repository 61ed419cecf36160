//! The packets of one connection.

use std::io;

use quorate_base::network::Stream;
use quorate_tls::explain_io;
use quorate_topology::{InstanceKey, Symptom};
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsConnector;

use crate::failure::Failure;
use crate::wire::ANSWER_BYTES_MAX;

/// How much is read at once. The answers to most probes fit.
const READ_BYTES: usize = 8 << 10;

/// A stream of packets. Each begins with three bytes of length, and its number within the exchange.
pub(crate) struct Link {
    stream: Box<dyn Stream>,
    received: Vec<u8>,
    /// How much of that was taken.
    taken: usize,
    sequence: u8,
}

impl Link {
    pub(crate) fn new(stream: Box<dyn Stream>, sequence: u8) -> Self {
        Self { stream, received: Vec::new(), taken: 0, sequence }
    }

    pub(crate) async fn encrypted(self, connector: &TlsConnector, key: &InstanceKey) -> Result<Self, Failure> {
        let name = ServerName::try_from(key.host().to_owned());
        let name = name.map_err(|_| Failure::new(Symptom::Untried, "no certificate can have this name"))?;
        // It has greeted us, so it lives, even if it hangs up now.
        let stream =
            connector.connect(name, self.stream).await.map_err(|error| format!("TLS: {}", explain_io(&error)))?;
        Ok(Self::new(Box::new(stream), self.sequence))
    }

    pub(crate) async fn send(&mut self, packet: &[u8]) -> Result<(), Failure> {
        if packet.len() >= ANSWER_BYTES_MAX {
            return Err(format!("the statement has more than {ANSWER_BYTES_MAX} bytes").into());
        }
        let head = packet.len() as u32 | u32::from(self.sequence) << 24;
        self.sequence = self.sequence.wrapping_add(1);
        self.stream.write_all(&[&head.to_le_bytes(), packet].concat()).await?;
        Ok(self.stream.flush().await?)
    }

    pub(crate) async fn receive(&mut self) -> Result<&[u8], Failure> {
        loop {
            if let Some((&[low, middle, high, sequence], rest)) = self.received[self.taken..].split_first_chunk()
                && let length = u32::from_le_bytes([low, middle, high, 0]) as usize
                && rest.len() >= length
            {
                (self.sequence, self.taken) = (sequence.wrapping_add(1), self.received.len() - rest.len() + length);
                return Ok(&self.received[self.taken - length..self.taken]);
            }
            self.received.drain(..std::mem::take(&mut self.taken));
            self.received.reserve(READ_BYTES);
            if self.stream.read_buf(&mut self.received).await? == 0 {
                return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
            }
        }
    }

    /// Frees the buffer. Most connections are idle most of the time.
    pub(crate) fn rest(&mut self) {
        self.received = self.received[std::mem::take(&mut self.taken)..].to_vec();
    }

    /// Starts an exchange.
    pub(crate) async fn command(&mut self, command: u8, arguments: &[u8]) -> Result<(), Failure> {
        self.sequence = 0;
        self.send(&[&[command], arguments].concat()).await
    }

    /// Says goodbye, without which the server logs a warning. Waits for no answer.
    pub(crate) async fn close(mut self) {
        const QUIT: u8 = 1;
        let _ = self.command(QUIT, &[]).await;
    }
}
