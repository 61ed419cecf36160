//! How the first server makes sure that there is no cluster yet.
//!
//! It has the same configuration when it comes back without its data, and the others may be down just then. So it takes
//! silence for nothing: it waits until all other servers have said that they are new too.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_peer::DialProblem;
use tokio::time::sleep;
use tracing::{info, warn};

use super::{Enrolment, Init, Joiner};

const LOOK_INTERVAL: Duration = Duration::from_millis(500);
const LOOKS_PER_NOTE: usize = 20;

impl Enrolment {
    /// Whether this server is to make the cluster. If not, one runs at the addresses to join.
    pub(super) async fn is_first(&self, init: &Init) -> bool {
        // Without a secret that was shared in advance, nobody can be waiting.
        let has_peers =
            init.secret.is_some() && self.in_use.is_none() && !(self.servers.is_empty() && self.discovery.is_empty());
        let needed = if has_peers { init.servers as usize - 1 } else { 0 };
        let mut looks = 0;
        loop {
            let mut addresses = self.servers.clone();
            addresses.extend(self.in_use.iter().flat_map(|cluster| cluster.servers.clone()));
            for discovery in &self.discovery {
                addresses.extend(discovery.addresses().await.unwrap_or_default().iter().map(SocketAddr::to_string));
            }
            let addresses = self.each_server(&addresses).await;
            let answers =
                join_all(addresses.iter().map(|it| quorate_peer::certificates_at(&self.host, &self.tls, it))).await;
            if answers.iter().any(Result::is_ok) {
                return false;
            }
            let problems = answers.into_iter().filter_map(Result::err).map(|error| error.problem);
            let new = problems.filter(DialProblem::is_new_server).count();
            if new >= needed {
                return true;
            }
            if looks % LOOKS_PER_NOTE == 0 {
                info!(new, needed, "waiting for more of the init.servers to start; retry_join must name them");
            }
            looks += 1;
            sleep(LOOK_INTERVAL).await;
        }
    }

    /// Tells the first server that this one has no data, until this is dropped.
    pub(super) async fn say_it_is_new(&self, joiner: &Joiner) -> Infallible {
        let error = quorate_peer::answer_as_new(&self.host, joiner.server_port).await;
        warn!(address = %joiner.server_port, %error, "can't listen while this server waits to join");
        std::future::pending().await
    }

    /// Replaces each name by its addresses, of which some may be servers that still wait.
    pub(super) async fn each_server(&self, addresses: &[String]) -> Vec<String> {
        let resolve = async |address: &String| match quorate_peer::resolve(&self.host, address).await {
            Ok(found) => found.iter().map(SocketAddr::to_string).collect(),
            Err(_) => vec![address.clone()],
        };
        let mut seen = BTreeSet::new();
        join_all(addresses.iter().map(resolve))
            .await
            .into_iter()
            .flatten()
            .filter(|it| seen.insert(it.clone()))
            .collect()
    }
}
