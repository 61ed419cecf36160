//! Just enough of a DNS client (RFC 1035, RFC 2782) to see which instances the demo's own agents give out.

use std::net::SocketAddr;

use anyhow::Context as _;
use tokio::net::UdpSocket;

use super::ports::loopback;

/// No flags, and one query. Each has a socket of its own, so the id can be 0.
const HEADER: [u8; 12] = [0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0];

/// The end of the name, the type SRV, and the class IN.
const TRAILER: [u8; 5] = [0, 0, 33, 0, 1];

/// The size of an answer to a query without EDNS.
const ANSWER_BYTES_MAX: usize = 512;

const NO_ERROR: u8 = 0;
const NO_SUCH_NAME: u8 = 3;

/// The ports in a name's SRV records. All instances have the same address, so only the port tells them apart.
pub(super) async fn ports_of(name: &str, server: SocketAddr) -> anyhow::Result<Vec<u16>> {
    let labels = name.split('.').flat_map(|label| [label.len() as u8].into_iter().chain(label.bytes()));
    let query: Vec<u8> = HEADER.into_iter().chain(labels).chain(TRAILER).collect();
    let socket = UdpSocket::bind(loopback(0)).await?;
    let mut answer = [0; ANSWER_BYTES_MAX];
    socket.connect(server).await?;
    socket.send(&query).await?;
    let len = socket.recv(&mut answer).await?;
    let code = answer[3] & 0x0f;
    anyhow::ensure!(matches!(code, NO_ERROR | NO_SUCH_NAME), "DNS answered with code {code}");
    read_ports(&answer[..len], query.len()).context("the DNS answer is cut off")
}

/// Reads the records of the answer section, which begins at `at`.
fn read_ports(answer: &[u8], mut at: usize) -> Option<Vec<u16>> {
    let number = |at: usize| Some(u16::from_be_bytes(*answer.get(at..)?.first_chunk()?));
    let mut ports = Vec::new();
    for _ in 0..number(6)? {
        // The name is followed by type, class, time to live and length. The data has priority, weight and port.
        let data = end_of_name(answer, at)? + 10;
        ports.push(number(data + 4)?);
        at = data + usize::from(number(data - 2)?);
    }
    Some(ports)
}

fn end_of_name(answer: &[u8], mut at: usize) -> Option<usize> {
    loop {
        match *answer.get(at)? {
            0 => return Some(at + 1),
            // A pointer to an earlier name.
            0xc0.. => return Some(at + 2),
            len => at += 1 + usize::from(len),
        }
    }
}
