//! Questions over UDP: the addresses and SRV records of the service with ten instances that `health` registered. These
//! are the questions that resolvers and proxies ask over and over.
//!
//! As with HTTP, each client asks its next question as soon as the last one is answered. Datagrams may be lost, so a
//! client only waits for a limited time. Questions without an answer are counted separately and don't affect the
//! latencies.

use anyhow::{Context, Result, ensure};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::net::UdpSocket;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Bench;
use super::load::{Series, Slice, figures, join_all};
use super::put::MANY_CLIENTS;
use crate::process::Process;
use crate::report::Figure;

/// The service to ask for, registered by `health`.
const NAME: &[u8] = b"\x11quorate-bench-web\x07service\x06consul\0";
/// The number of records in an answer from either server with its default configuration: `udp_answer_limit`.
const ANSWERS: u16 = 3;
/// How long to wait for an answer. Resolvers wait longer.
const ANSWER_WAIT: Duration = Duration::from_secs(2);

/// A question: its name in the report, and its type.
struct Question {
    name: &'static str,
    kind: u16,
}

/// The type of address records.
pub(super) const A: u16 = 1;

const QUESTIONS: [Question; 2] = [
    Question { name: "DNS A of a service with 10 instances, 64 clients", kind: A },
    Question { name: "DNS SRV of a service with 10 instances, 64 clients", kind: 33 },
];

/// Measures both questions on all servers, if their DNS addresses are known.
pub(crate) async fn measure(bench: &mut Bench, addresses: &[Option<SocketAddr>]) -> Result<()> {
    let Some(addresses) = addresses.iter().copied().collect::<Option<Vec<_>>>() else {
        return bench.report.skip("DNS is not measured: --target-dns or --peer-dns is not given");
    };
    for question in &QUESTIONS {
        let mut sides = Vec::new();
        for (subject, address) in bench.subjects.iter().zip(&addresses) {
            sides.push(Side::open(subject.process, *address, question.kind).await?);
        }
        for _ in 0..bench.plan.rounds {
            for side in &mut sides {
                side.run_slice(bench.plan.slice).await.with_context(|| question.name)?;
            }
        }
        let lost: Vec<f64> = sides.iter().map(|side| side.lost as f64).collect();
        let mut series: Vec<Series> = sides.into_iter().map(|side| side.series).collect();
        let mut all = figures(&mut series);
        all.push(Figure::new("questions lost", "", &lost).headline());
        bench.report.section(question.name, all)?;
    }
    Ok(())
}

/// The clients of one server.
pub(super) struct Side {
    process: Process,
    clients: Vec<Client>,
    pub(super) series: Series,
    pub(super) lost: u64,
}

impl Side {
    /// Clients that ask for records of this type.
    pub(super) async fn open(process: Process, address: SocketAddr, kind: u16) -> Result<Self> {
        let mut clients = Vec::new();
        for number in 0..MANY_CLIENTS {
            clients.push(Client::open(address, kind, number as u16).await?);
        }
        Ok(Self { process, clients, series: Series::default(), lost: 0 })
    }

    /// Runs all clients for this long.
    pub(super) async fn run_slice(&mut self, length: Duration) -> Result<()> {
        let before = (self.process.cpu()?, Process::own().cpu()?);
        let start = Instant::now();
        let mut tasks = JoinSet::new();
        for client in self.clients.drain(..) {
            tasks.spawn(client.run(start + length));
        }
        self.clients = join_all(&mut tasks).await?;
        let mut slice = Slice {
            requests: 0,
            elapsed: start.elapsed(),
            server_cpu: self.process.cpu()? - before.0,
            generator_cpu: Process::own().cpu()? - before.1,
        };
        for client in &mut self.clients {
            slice.requests += client.latencies.len();
            self.lost += std::mem::take(&mut client.lost);
            self.series.latencies.append(&mut client.latencies);
        }
        self.series.slices.push(slice);
        Ok(())
    }
}

/// A client with its own socket.
struct Client {
    socket: UdpSocket,
    query: Vec<u8>,
    latencies: Vec<Duration>,
    lost: u64,
}

impl Client {
    async fn open(address: SocketAddr, kind: u16, id: u16) -> Result<Self> {
        let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await?;
        socket.connect(address).await?;
        let mut query = id.to_be_bytes().to_vec();
        query.extend([1, 0, 0, 1, 0, 0, 0, 0, 0, 0]);
        query.extend(NAME);
        query.extend(kind.to_be_bytes());
        query.extend([0, 1]);
        Ok(Self { socket, query, latencies: Vec::new(), lost: 0 })
    }

    async fn run(mut self, until: Instant) -> Result<Self> {
        let mut buffer = [0; 512];
        let mut sent = Instant::now();
        while sent < until {
            // Each question has a different number, so that a late answer is not mistaken for the answer to the next
            // one.
            let id = u16::from_be_bytes([self.query[0], self.query[1]]).wrapping_add(MANY_CLIENTS as u16);
            self.query[..2].copy_from_slice(&id.to_be_bytes());
            self.socket.send(&self.query).await?;
            match tokio::time::timeout(ANSWER_WAIT, self.answer(&mut buffer)).await {
                Ok(answered) => {
                    check(&buffer[..answered?])?;
                    self.latencies.push(sent.elapsed());
                }
                Err(_) => self.lost += 1,
            }
            sent = Instant::now();
        }
        Ok(self)
    }

    /// The length of the answer to the last question.
    async fn answer(&self, buffer: &mut [u8]) -> Result<usize> {
        loop {
            let length = self.socket.recv(buffer).await?;
            if length >= 2 && buffer[..2] == self.query[..2] {
                return Ok(length);
            }
        }
    }
}

/// Fails unless the answer has error code 0 and the right number of records.
fn check(answer: &[u8]) -> Result<()> {
    let number = |place: usize| answer.get(place..place + 2).map(|bytes| u16::from_be_bytes([bytes[0], bytes[1]]));
    let (flags, answers) = (number(2).unwrap_or_default(), number(6).unwrap_or_default());
    ensure!(flags & 0x800f == 0x8000, "an answer with the flags {flags:04x}");
    ensure!(answers == ANSWERS, "an answer with {answers} records instead of {ANSWERS}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_answer_is_noticed() {
        let answer = |flags: u16, answers: u16| {
            let [high, low] = flags.to_be_bytes();
            [0, 1, high, low, 0, 1, 0, answers as u8, 0, 0, 0, 0]
        };
        check(&answer(0x8580, ANSWERS)).unwrap();
        assert!(check(&answer(0x8583, ANSWERS)).is_err());
        assert!(check(&answer(0x0580, ANSWERS)).is_err());
        assert!(check(&answer(0x8580, 2)).is_err());
        assert!(check(&[0; 3]).is_err());
    }
}
