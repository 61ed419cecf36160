//! A simulated machine, and the state that survives its crashes.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};

use quorate_base::panics::OrAbort as _;
use quorate_consensus::{LogId, Membership};
use quorate_fakes::FaultyDisk;
use quorate_node::{Handle, Unready};
use quorate_protocol::NodeId;
use quorate_state::{FORMAT_BASELINE, Format};
use tokio::time::Instant;
use uuid::Uuid;

use crate::host::Life;

/// The size of a disk. It fits several snapshots and log files of what the clients write.
pub(crate) const DISK_BYTES: u64 = 64 << 20;

/// The cluster that a server belongs to. The real program keeps it in a file that is replaced as a whole.
#[derive(Clone, Default)]
pub struct KeptCluster(Arc<Mutex<Option<Uuid>>>);

impl KeptCluster {
    pub(crate) fn get(&self) -> Option<Uuid> {
        *self.0.lock().or_abort()
    }

    pub(crate) fn keep(&self, cluster: Uuid) -> io::Result<()> {
        *self.0.lock().or_abort() = Some(cluster);
        Ok(())
    }
}

/// A machine with a node, which may be running or not.
pub struct Machine {
    /// Its name, which is the node's.
    pub name: String,
    /// The node's identity. A machine that replaces this one has a new one.
    pub id: NodeId,
    /// Whether the node is a server, and not a client agent.
    pub is_server: bool,
    pub disk: FaultyDisk,
    pub(crate) address: IpAddr,
    /// Whether the disk is healthy.
    pub(crate) is_disk_sound: bool,
    /// Whether its log is written by offloaded work in this life, so that the node goes on while the disk hangs.
    pub(crate) offloads_log: bool,
    /// When it continues, if it was frozen.
    pub(crate) thaws_at: Option<Instant>,
    /// How many times longer its elections take than they should.
    pub(crate) timeout_factor: u64,
    /// Whether it replaced an earlier machine.
    pub(crate) is_replacement: bool,
    /// How often its disk was replaced with an older copy.
    pub(crate) rewinds: u64,
    /// Whether it has not been ready since the last time.
    pub(crate) is_rewound: bool,
    /// The cluster that it belongs to.
    pub(crate) cluster: KeptCluster,
    pub(crate) starts: u64,
    /// The newest format that its program can read.
    pub(crate) format_newest: Format,
    pub(crate) running: Option<Running>,
}

/// A copy of a server's disk.
pub(crate) struct OldDisk {
    pub(crate) position: usize,
    pub(crate) server: NodeId,
    pub(crate) disk: FaultyDisk,
}

/// What runs on a machine until it crashes.
pub(crate) struct Running {
    pub(crate) life: Life,
    pub(crate) node: Handle,
    /// Its connections to the others, which end when this is dropped. `None` while the node stops.
    pub(crate) others: Option<quorate_node::Cluster>,
}

/// What a server knew when it crashed or stopped. It may have learned that after the previous step.
pub struct EndedServer {
    /// The last entry that it knew to be committed.
    pub committed: Option<LogId>,
    /// Its newest membership.
    pub membership: Arc<Membership>,
}

impl EndedServer {
    /// `None` for a client agent.
    pub fn of(node: &Handle) -> Option<Self> {
        let membership = node.memberships().into_iter().next()?;
        Some(Self { committed: node.status().progress.committed, membership })
    }
}

impl Machine {
    pub(crate) fn new(seed: u64, position: usize, is_server: bool) -> Self {
        let number = position as u8 + 1;
        Self {
            name: format!("machine-{number}"),
            id: NodeId::from_u128(number.into()),
            is_server,
            disk: empty_disk(seed ^ u64::from(number)),
            address: Ipv4Addr::new(10, 0, 0, number).into(),
            is_disk_sound: true,
            offloads_log: false,
            thaws_at: None,
            timeout_factor: 1,
            is_replacement: false,
            rewinds: 0,
            is_rewound: false,
            cluster: KeptCluster::default(),
            starts: 0,
            format_newest: FORMAT_BASELINE,
            running: None,
        }
    }

    /// The node, if it is running.
    pub fn node(&self) -> Option<&Handle> {
        self.running.as_ref().map(|running| &running.node)
    }

    /// This life of the machine, if the node is running.
    pub fn life(&self) -> Option<&Life> {
        self.running.as_ref().map(|running| &running.life)
    }

    /// How many times the machine was started.
    pub fn starts(&self) -> u64 {
        self.starts
    }

    /// Whether it runs on an old disk, and can't be counted on yet.
    pub(crate) fn lacks_its_past(&self) -> bool {
        self.is_rewound || self.node().is_some_and(|node| node.readiness() == Err(Unready::WentBack))
    }

    /// Whether the node can do its work, as far as the machine is concerned.
    pub fn is_well(&self) -> bool {
        let is_running = self
            .running
            .as_ref()
            .is_some_and(|running| running.life.is_alive() && !running.life.is_frozen() && running.others.is_some());
        is_running && self.is_disk_sound && !self.lacks_its_past()
    }
}

pub(crate) fn empty_disk(seed: u64) -> FaultyDisk {
    let disk = FaultyDisk::simulated(seed);
    disk.set_capacity(DISK_BYTES);
    disk
}
