//! H2PING: opens an HTTP/2 connection and passes if a PING is answered. The few frames that this takes are written by
//! hand, because `h2` does not report whether a GOAWAY came before the answer or after it:
//!
//! ```text
//! length: 24 bit | type: 8 | flags: 8 | stream: 32 | payload
//! ```

use std::io;
use std::time::Duration;

use quorate_base::network::Stream;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout_at};

use super::tls::{Alpn, TlsConfigs};
use super::{critical, dial, passing, tcp};
use crate::definition::Target;
use crate::machine::RunResult;

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GO_AWAY: u8 = 7;
const ACK: u8 = 1;
const PING_PAYLOAD: [u8; 8] = *b"quorate.";
/// The largest payload that HTTP/2 allows without a different setting.
const PAYLOAD_BYTES_MAX: usize = 16_384;

pub(super) async fn run(tls: &TlsConfigs, ping: &Target, timeout: Duration) -> RunResult {
    let deadline = Instant::now() + timeout;
    match timeout_at(deadline, tcp::connect(tls, ping, Alpn::Http2)).await {
        Ok(Ok(stream)) => exchanged(deadline, stream).await,
        Ok(Err(problem)) => critical(format!("Failed to dial to {}: {problem}", ping.address)),
        Err(_) => critical(format!("Failed to dial to {}: context deadline exceeded", ping.address)),
    }
}

async fn exchanged(deadline: Instant, stream: Box<dyn Stream>) -> RunResult {
    match timeout_at(deadline, exchange(stream)).await {
        Ok(Ok(())) => passing("HTTP2 ping was successful"),
        Ok(Err(error)) => critical(format!("HTTP2 ping failed: {}", dial::words(&error))),
        Err(_) => critical("HTTP2 ping failed: context deadline exceeded"),
    }
}

async fn exchange(mut stream: Box<dyn Stream>) -> io::Result<()> {
    let mut hello = PREFACE.to_vec();
    hello.extend_from_slice(&frame(SETTINGS, 0, &[]));
    hello.extend_from_slice(&frame(PING, 0, &PING_PAYLOAD));
    stream.write_all(&hello).await?;
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head).await?;
        let [high, middle, low, kind, flags, ..] = head;
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        if length > PAYLOAD_BYTES_MAX {
            return Err(io::Error::other("frame too large"));
        }
        let mut payload = vec![0; length];
        stream.read_exact(&mut payload).await?;
        match (kind, flags & ACK) {
            (PING, ACK) if payload == PING_PAYLOAD => return Ok(()),
            (SETTINGS, 0) => stream.write_all(&frame(SETTINGS, ACK, &[])).await?,
            (GO_AWAY, _) => return Err(io::Error::other("server sent GOAWAY and closed the connection")),
            _ => {}
        }
    }
}

fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    // All payloads sent here are short.
    let mut frame = vec![0, 0, payload.len() as u8, kind, flags, 0, 0, 0, 0];
    frame.extend_from_slice(payload);
    frame
}
