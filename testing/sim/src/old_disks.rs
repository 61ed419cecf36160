//! Disks that go back in time: an operator copies a server's disk, and later starts the server on that copy.

use crate::cluster::Cluster;
use crate::machine::{DISK_BYTES, Machine, OldDisk};

impl Cluster {
    /// Copies a disk at one instant, as the snapshot of a volume does.
    pub(crate) fn copy_disk(&mut self, position: usize) {
        let machine = &self.machines[position];
        self.old_disk = Some(OldDisk { position, server: machine.id, disk: machine.disk.copy() });
    }

    /// Ends the server whose disk was copied, and puts the copy in its place.
    pub(crate) async fn rewind_disk(&mut self) {
        let Some(OldDisk { position, server, disk }) = &self.old_disk else { return };
        let position = *position;
        let disk = disk.copy();
        // A leader that notices the loss removes the server, and adds it again.
        self.roster.retire(*server);
        self.kill(position).await;
        let machine = &mut self.machines[position];
        disk.set_capacity(DISK_BYTES);
        disk.set_seed(machine.starts);
        machine.disk = disk;
        machine.rewinds += 1;
        machine.is_rewound = true;
    }

    /// Whether the cluster can afford that, and promises to notice. Each other server must have met this one since the
    /// copy, and none may be frozen in the middle of an election or a term.
    pub(crate) fn can_rewind_disk(&self) -> bool {
        let Some(copy) = &self.old_disk else { return false };
        let is_witness = |server: &Machine| !server.is_replacement && server.life().is_none_or(|it| !it.is_frozen());
        self.servers().all(is_witness) && !self.machines[copy.position].lacks_its_past() && self.can_lose(copy.position)
    }

    /// Notes which of those servers have caught up.
    pub(crate) fn follow_rewinds(&mut self) {
        for machine in &mut self.machines {
            machine.is_rewound &= !machine.node().is_some_and(|node| node.readiness().is_ok());
        }
    }
}
