//! The demo's ports. They stay reserved while their process is dead, so that the others don't call a stranger there.
//!
//! A reservation is a TCP socket that is bound and never listens. It gets `SO_REUSEADDR` only after it is bound. So a
//! second demo can't reserve the port, but a server can listen on it. Until one does, connections are refused.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;

use tokio::net::TcpSocket;

use super::layout::{ALL, DATABASES, Process, Role, UI_AGENT};

/// Where commands and client libraries look for an agent.
const UI_PORT: u16 = 8500;

/// Below the ports that the kernel hands out, so that the same number stays free for UDP.
const CANDIDATES: Range<u16> = 28_500..32_000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Port {
    Http,
    Dns,
    Lan,
    Wan,
    Server,
    /// That of a database server, or of a client agent's route to the primary.
    Sql,
}

pub(super) struct Ports {
    numbers: BTreeMap<(Process, Port), u16>,
    reservations: Vec<TcpSocket>,
}

impl Ports {
    /// Reserves all ports. `ui_port` is the value of `-http-port`.
    pub(super) fn reserve(ui_port: Option<u16>) -> Result<Self, String> {
        // Unlike a reservation, this succeeds while connections of an earlier demo linger. The agent takes the port
        // over, and never gives it up.
        let listen = |port| TcpListener::bind(loopback(port)).map(|_| port);
        let ui_port = match ui_port {
            None => listen(UI_PORT).ok(),
            Some(0) => None,
            Some(port) => Some(listen(port).map_err(|error| format!("can't listen on port {port}: {error}"))?),
        };
        let mut free = CANDIDATES.filter(|it| Some(*it) != ui_port).filter_map(|it| Some((it, reserve(it).ok()?)));
        let mut ports = Self { numbers: BTreeMap::new(), reservations: Vec::new() };
        for process in ALL.into_iter().chain(DATABASES) {
            for port in needed(process.role) {
                let (number, socket) = free.next().ok_or_else(|| format!("no free port in {CANDIDATES:?}"))?;
                ports.numbers.insert((process, *port), number);
                ports.reservations.push(socket);
            }
        }
        ports.numbers.extend(ui_port.map(|number| ((UI_AGENT, Port::Http), number)));
        Ok(ports)
    }

    /// The number of a port that the process's role needs.
    pub(super) fn number(&self, process: Process, port: Port) -> u16 {
        self.numbers[&(process, port)]
    }

    pub(super) fn address(&self, process: Process, port: Port) -> SocketAddr {
        loopback(self.number(process, port))
    }
}

fn needed(role: Role) -> &'static [Port] {
    match role {
        Role::Server => &[Port::Http, Port::Dns, Port::Lan, Port::Wan, Port::Server],
        Role::Client => &[Port::Http, Port::Dns, Port::Lan, Port::Wan, Port::Server, Port::Sql],
        Role::Database => &[Port::Sql],
        Role::Instance(_) => &[Port::Http],
    }
}

pub(super) fn loopback(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

fn reserve(port: u16) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(loopback(port))?;
    UdpSocket::bind(loopback(port))?;
    socket.set_reuseaddr(true)?;
    Ok(socket)
}
