//! The sequence of faults in which a server on an old disk would make a majority forget writes.

use std::time::Duration;

use tokio::time::Instant;

use super::{RECOVERY, Run, SCRIPTED_FAULT, Violation, violation};
use crate::machine::Machine;

/// Long enough for servers to meet after a start, and for some writes.
const MOMENT: Duration = Duration::from_secs(2);

impl Run {
    /// Copies a server's disk, and takes a minority down. The rest acknowledge writes, and crash. Then only that minority
    /// and the copy are there for a while.
    pub(super) async fn start_on_old_disk(&mut self) -> Result<(), Violation> {
        let mut servers: Vec<usize> = (0..self.plan.servers).collect();
        self.random.shuffle(&mut servers);
        let copied = servers.remove(0);
        let (witnesses, writers) = servers.split_at((self.plan.servers - 1) / 2);
        self.wait_for_servers().await?;
        self.cluster.copy_disk(copied);
        if self.random.bool() {
            witnesses.iter().for_each(|witness| self.cluster.stop(*witness, false));
            self.cluster.finish_stops().await;
        } else {
            self.kill_all(&[copied]).await;
            self.start_all(&[copied]).await?;
            self.wait_for_servers().await?;
            self.kill_all(witnesses).await;
        }
        self.pass(MOMENT).await?;
        self.kill_all(writers).await;
        self.cluster.rewind_disk().await;
        self.start_all(&[witnesses, &[copied]].concat()).await?;
        self.pass(SCRIPTED_FAULT).await?;
        self.start_all(writers).await?;
        self.wait_for_servers().await
    }

    async fn wait_for_servers(&mut self) -> Result<(), Violation> {
        let are_ready = |run: &Self| run.cluster.servers().filter_map(Machine::node).all(|it| it.readiness().is_ok());
        self.wait_until(RECOVERY, are_ready, "the servers aren't ready").await?;
        self.pass(MOMENT).await
    }

    async fn pass(&mut self, time: Duration) -> Result<(), Violation> {
        self.directory.update(&self.cluster);
        let end = Instant::now() + time;
        self.wait_until(RECOVERY, |_| Instant::now() >= end, "the time does not pass").await
    }

    async fn kill_all(&mut self, positions: &[usize]) {
        for position in positions {
            self.cluster.kill(*position).await;
        }
    }

    async fn start_all(&mut self, positions: &[usize]) -> Result<(), Violation> {
        for position in positions {
            self.cluster.start(*position).await.map_err(|what| violation("start", what))?;
        }
        self.directory.update(&self.cluster);
        Ok(())
    }
}
