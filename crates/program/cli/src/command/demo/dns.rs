//! Just enough of a DNS client (RFC 1035, RFC 2782) to see which instances the demo's own agents give out.

use std::net::SocketAddr;

use anyhow::Context as _;
use domain::base::iana::{Rcode, Rtype};
use domain::base::{Message, MessageBuilder, Name};
use domain::rdata::Srv;
use tokio::net::UdpSocket;

use super::ports::loopback;

/// The size of an answer to a query without EDNS.
const ANSWER_BYTES_MAX: usize = 512;

const CUT_OFF: &str = "the DNS answer is cut off";

/// The ports in a name's SRV records. All instances have the same address, so only the port tells them apart.
pub(super) async fn ports_of(name: &str, server: SocketAddr) -> anyhow::Result<Vec<u16>> {
    // Each query has a socket of its own, so the id can stay 0.
    let mut query = MessageBuilder::new_vec().question();
    query.push((Name::vec_from_str(name)?, Rtype::SRV))?;
    let socket = UdpSocket::bind(loopback(0)).await?;
    let mut answer = [0; ANSWER_BYTES_MAX];
    socket.connect(server).await?;
    socket.send(&query.finish()).await?;
    let len = socket.recv(&mut answer).await?;
    let answer = Message::from_slice(&answer[..len]).context(CUT_OFF)?;
    let code = answer.header().rcode();
    anyhow::ensure!(code == Rcode::NOERROR || code == Rcode::NXDOMAIN, "DNS answered with code {}", code.to_int());
    let records = answer.answer().context(CUT_OFF)?.limit_to::<Srv<_>>();
    records.map(|record| Ok(record.context(CUT_OFF)?.data().port())).collect()
}
