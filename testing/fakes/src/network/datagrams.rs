//! Datagrams. Each copy is delivered or lost on its own.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::{Mutex, Semaphore, mpsc};
use tokio::time::sleep;

use super::MemoryNetwork;
use super::life::{Life, no_power};
use super::machine::Datagram;
use quorate_base::network::Datagrams;

/// The longest datagram: the limit of UDP over IPv4.
const DATAGRAM_BYTES_MAX: usize = 65_507;
/// How many datagrams of one machine are in flight at a time. Any more are lost, as in a switch whose queue is full.
pub(super) const DATAGRAMS_IN_FLIGHT_MAX: usize = 1_024;

/// A socket for datagrams.
pub(super) struct MemoryDatagrams {
    pub(super) network: MemoryNetwork,
    pub(super) life: Life,
    pub(super) in_flight: Arc<Semaphore>,
    pub(super) address: SocketAddr,
    pub(super) waiting: Mutex<mpsc::Receiver<Datagram>>,
}

impl MemoryDatagrams {
    fn send(&self, bytes: &[u8], to: SocketAddr) -> io::Result<()> {
        self.life.check()?;
        if bytes.len() > DATAGRAM_BYTES_MAX {
            return Err(rustix::io::Errno::MSGSIZE.into());
        }
        let datagram: Datagram = (bytes.into(), self.address);
        for delay in self.network.datagram_delays(self.address.ip(), to.ip()) {
            let Ok(permit) = self.in_flight.clone().try_acquire_owned() else { break };
            let network = self.network.clone();
            let datagram = datagram.clone();
            #[allow(clippy::disallowed_methods, reason = "a datagram in flight outlives the crash of its sender")]
            tokio::spawn(async move {
                sleep(delay).await;
                drop(permit);
                network.deliver(datagram, to);
            });
        }
        Ok(())
    }
}

impl MemoryNetwork {
    fn deliver(&self, datagram: Datagram, to: SocketAddr) {
        if self.is_cut(datagram.1.ip(), to.ip()) {
            return;
        }
        if let Some(machine) = self.lock().machines.get(&to.ip()).filter(|machine| machine.life().is_some()) {
            machine.deliver(to.port(), datagram);
        }
    }
}

impl Datagrams for MemoryDatagrams {
    fn send_to<'a>(&'a self, bytes: &'a [u8], to: SocketAddr) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(async move { self.send(bytes, to) })
    }

    fn receive_from<'a>(&'a self, buffer: &'a mut [u8]) -> BoxFuture<'a, io::Result<(usize, SocketAddr)>> {
        Box::pin(async {
            let (bytes, from) = self.waiting.lock().await.recv().await.ok_or_else(no_power)?;
            let length = bytes.len().min(buffer.len());
            buffer[..length].copy_from_slice(&bytes[..length]);
            Ok((length, from))
        })
    }

    fn local_address(&self) -> io::Result<SocketAddr> {
        Ok(self.address)
    }
}
