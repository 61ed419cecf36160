//! Notices a service manager that restarts the servers which the stop command has stopped. Two of them would be a second
//! cluster, and Consul's agents would write there.
//!
//! Nothing can prove that a server stays down. So the first servers that are stopped are watched while Consul still has
//! the data, and all of them are watched again after the switch.

use std::time::Duration;

use quorate_protocol::migration::RaftPeer;
use tokio::time::{Instant, sleep};

use crate::cluster::{Cluster, Error, Step};
use crate::listing::listed;
use crate::run::{POLL_INTERVAL, Run};

/// How long stopped servers are watched. It covers the default delays of systemd, Docker, runit and supervisord. After
/// five seconds Consul may declare a server failed, and remove it from the quorum that the fence counts on.
const WATCH_TIME: Duration = Duration::from_secs(3);

impl<C: Cluster> Run<'_, C> {
    /// Fails if one of these stopped servers comes back. Nothing is lost then, because Consul still has the data.
    pub(crate) async fn require_no_restart(&self, servers: &[RaftPeer]) -> Result<(), Error> {
        let Some(names) = names_of(servers) else { return Ok(()) };
        self.cluster.show(Step::Watch(names));
        match names_of(&self.first_to_return(servers, Instant::now() + WATCH_TIME).await?) {
            Some(names) => {
                Err(Error::Failed(format!("{names} may be running again; the stop command must prevent restarts")))
            }
            None => Ok(()),
        }
    }

    /// Stops these servers again whenever they come back after the switch, and then fails.
    pub(crate) async fn keep_stopped(&self, servers: &[RaftPeer]) -> Result<(), Error> {
        self.cluster.show(Step::Watch(names_of(servers).unwrap_or_default()));
        let deadline = Instant::now() + WATCH_TIME;
        let mut restarted = Vec::new();
        while Instant::now() < deadline {
            let returned = self.first_to_return(servers, deadline).await?;
            // The error below is the more urgent one.
            let _ = self.stop(&returned).await;
            restarted.extend(returned);
        }
        let Some(names) = listed(servers.iter().filter(|it| restarted.contains(it)).map(|it| &it.name)) else {
            return Ok(());
        };
        Err(Error::Failed(format!(
            "{names} may have run again after the switch. Keep Consul's servers from restarting now: whatever Consul's agents or \
             other programs write there is lost"
        )))
    }

    /// The first servers that no longer refuse connections; none if all do until the deadline. A server that has just
    /// started answers nothing until it has a leader.
    async fn first_to_return(&self, servers: &[RaftPeer], deadline: Instant) -> Result<Vec<RaftPeer>, Error> {
        loop {
            let addresses = self.running(servers).await?;
            let running = Vec::from_iter(servers.iter().filter(|it| addresses.contains(&it.address)).cloned());
            if !running.is_empty() || Instant::now() >= deadline {
                return Ok(running);
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn names_of(servers: &[RaftPeer]) -> Option<String> {
    listed(servers.iter().map(|server| &server.name))
}
