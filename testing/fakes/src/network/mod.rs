//! A network in memory with many machines on it, for tests and for the simulator.
//!
//! It keeps exactly what [`quorate_base::network`] promises and breaks everything else, as its seed and its [`Weather`]
//! decide:
//! - every message is delayed. Datagrams are lost, repeated and reordered; what a stream loses is sent again, which
//!   takes longer;
//! - each direction between two machines can be [cut](MemoryNetwork::cut). Datagrams in that direction are lost. A
//!   stream needs both directions: it stalls, and continues once they are [mended](MemoryNetwork::mend);
//! - a [crash](MemoryNetwork::crash) ends all sockets of a machine. The other end of each of its streams is reset as
//!   soon as a message can get there.
//!
//! The network runs in tasks of its own on the current tokio runtime and keeps time by tokio's clock. On one thread
//! with a paused clock, the same seed and the same calls give the same run.

mod connection;
mod datagrams;
mod interface;
mod life;
mod machine;
mod rules;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use tokio::time::sleep;

use interface::Interface;
use machine::Machine;
use quorate_base::network::Network;
use quorate_base::panics::OrAbort as _;
use rules::Rules;
pub use rules::Weather;

/// The network. Clones share it. All sockets end when the last clone and the last machine's [`Network`] are dropped.
#[derive(Clone)]
pub struct MemoryNetwork(Arc<Mutex<Inner>>);

struct Inner {
    rules: Rules,
    /// The machines that are running.
    machines: BTreeMap<IpAddr, Machine>,
}

/// How long a connection waits before it resends what was lost: the shortest wait on Linux.
const RESEND_AFTER: Duration = Duration::from_millis(200);

impl MemoryNetwork {
    /// A network in fair weather, without machines.
    pub fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(Inner { rules: Rules::new(seed), machines: BTreeMap::new() })))
    }

    /// Starts a machine, ending any earlier one at this address. The machine sends nothing once `powered` is false; the
    /// others notice when it [crashes](Self::crash).
    pub fn switch_on(&self, address: IpAddr, powered: Arc<AtomicBool>) -> Arc<dyn Network> {
        let (machine, life) = Machine::new(address, powered);
        self.lock().machines.insert(address, machine);
        Arc::new(Interface::new(self.clone(), life))
    }

    /// Ends a machine and all its sockets.
    pub fn crash(&self, address: IpAddr) {
        self.lock().machines.remove(&address);
    }

    /// Changes the weather.
    pub fn set_weather(&self, weather: Weather) {
        self.lock().rules.weather = weather;
    }

    /// Makes every message in one direction take this much longer.
    pub fn set_distance(&self, from: IpAddr, to: IpAddr, delay: Duration) {
        self.lock().rules.distances.insert((from, to), delay);
    }

    /// Cuts one direction.
    pub fn cut(&self, from: IpAddr, to: IpAddr) {
        self.lock().rules.cut.insert((from, to));
    }

    /// Mends all cuts.
    pub fn mend(&self) {
        self.lock().rules.cut.clear();
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().or_abort()
    }
}

/// How messages travel.
impl MemoryNetwork {
    /// The delays of all copies of a datagram sent now; empty if it is lost.
    fn datagram_delays(&self, from: IpAddr, to: IpAddr) -> Vec<Duration> {
        self.lock().rules.delays(from, to)
    }

    /// The delay of bytes sent now on a connection.
    fn stream_delay(&self, from: IpAddr, to: IpAddr) -> Duration {
        self.datagram_delays(from, to).first().copied().unwrap_or(RESEND_AFTER)
    }

    /// Whether this direction is cut.
    fn is_cut(&self, from: IpAddr, to: IpAddr) -> bool {
        self.lock().rules.cut.contains(&(from, to))
    }

    /// Whether either direction is cut, in which case connections between the two carry nothing.
    pub fn is_cut_either_way(&self, one: IpAddr, other: IpAddr) -> bool {
        let cut = &self.lock().rules.cut;
        cut.contains(&(one, other)) || cut.contains(&(other, one))
    }

    /// Waits until bytes sent now on a connection get through.
    async fn transmit(&self, from: IpAddr, to: IpAddr) {
        sleep(self.stream_delay(from, to)).await;
        while self.is_cut_either_way(from, to) {
            sleep(RESEND_AFTER).await;
        }
    }
}
