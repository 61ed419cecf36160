//! A machine's end of the network, through which its programs open sockets.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::{sleep, timeout};

use super::connection::{self, MemoryStream};
use super::datagrams::{DATAGRAMS_IN_FLIGHT_MAX, MemoryDatagrams};
use super::life::{Life, no_power};
use super::machine::Machine;
use super::{MemoryNetwork, RESEND_AFTER};
use quorate_base::network::{Accepted, Datagrams, Listener, Network, Stream};

/// How long an unanswered connection request is repeated: Linux's default.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(127);

/// See the module's description. An interface belongs to one life of the machine.
pub(super) struct Interface {
    network: MemoryNetwork,
    life: Life,
    /// One permit for each datagram that may still be sent into flight.
    in_flight: Arc<Semaphore>,
}

impl Interface {
    pub(super) fn new(network: MemoryNetwork, life: Life) -> Self {
        Self { network, life, in_flight: Arc::new(Semaphore::new(DATAGRAMS_IN_FLIGHT_MAX)) }
    }

    /// Opens a port of this machine.
    fn open<T>(
        &self,
        at: SocketAddr,
        open: impl FnOnce(&mut Machine, u16) -> io::Result<(u16, T)>,
    ) -> io::Result<(SocketAddr, T)> {
        self.life.check()?;
        if at.ip() != self.life.address {
            return Err(io::ErrorKind::AddrNotAvailable.into());
        }
        let mut inner = self.network.lock();
        let machine = inner.machines.get_mut(&at.ip()).ok_or_else(no_power)?;
        let (port, socket) = open(machine, at.port())?;
        Ok((SocketAddr::new(at.ip(), port), socket))
    }

    /// Sends connection requests until one is answered.
    async fn request(&self, to: SocketAddr) -> io::Result<Box<dyn Stream>> {
        self.life.check()?;
        let here = self.life.address;
        let there = to.ip();
        loop {
            self.network.transmit(here, there).await;
            if let Some(answer) = self.answer_of(to) {
                self.network.transmit(there, here).await;
                return Ok(Box::new(answer?));
            }
            sleep(RESEND_AFTER).await;
        }
    }

    /// The answer to a connection request that reaches `to`; `None` if the machine is off or busy and doesn't answer.
    fn answer_of(&self, to: SocketAddr) -> Option<io::Result<MemoryStream>> {
        let mut inner = self.network.lock();
        let source = inner.machines.get_mut(&self.life.address)?.next_source();
        let machine = inner.machines.get(&to.ip())?;
        let life = machine.life()?;
        let refused = || Some(Err(io::ErrorKind::ConnectionRefused.into()));
        let Some(listener) = machine.listener(to.port()) else { return refused() };
        match listener.try_reserve() {
            Ok(place) => {
                let (near, far) = connection::open(&self.network, &self.life, life);
                place.send((Box::new(far), source));
                Some(Ok(near))
            }
            Err(TrySendError::Closed(())) => refused(),
            Err(TrySendError::Full(())) => None,
        }
    }
}

impl Network for Interface {
    fn connect(&self, to: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move { timeout(CONNECT_TIMEOUT, self.request(to)).await? })
    }

    fn listen(&self, at: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let (address, waiting) = self.open(at, Machine::listen)?;
        Ok(Box::new(MemoryListener { address, waiting }))
    }

    fn bind(&self, at: SocketAddr) -> io::Result<Box<dyn Datagrams>> {
        let (address, waiting) = self.open(at, Machine::bind)?;
        let network = self.network.clone();
        let life = self.life.clone();
        let in_flight = self.in_flight.clone();
        Ok(Box::new(MemoryDatagrams { network, life, in_flight, address, waiting: waiting.into() }))
    }
}

struct MemoryListener {
    address: SocketAddr,
    waiting: mpsc::Receiver<Accepted>,
}

impl Listener for MemoryListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<Accepted>> {
        Box::pin(async { self.waiting.recv().await.ok_or_else(no_power) })
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}
