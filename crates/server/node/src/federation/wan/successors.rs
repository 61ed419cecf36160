//! Whether other datacenters can learn, and have learned, of the servers of Consul that this one goes back to.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::{join_all, select_ok};
use quorate_gossip::{Gossip, Owner as _, Previewed};
use tokio::time::timeout;

use super::{Wan, stand_in};
use crate::routing::members::{Member, Presence, consul_servers};

/// How long a server may take to list its pool.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A preview of this length is only a sample.
const SAMPLE: usize = 256;

/// The pool as a server of another datacenter sees it.
pub(crate) struct Witness {
    datacenter: String,
    pub(crate) address: SocketAddr,
    members: Vec<Previewed>,
}

impl Wan {
    /// Fails if the server with this gossip address could not be joined.
    pub(crate) async fn check_successor(&self, address: SocketAddr) -> Result<(), String> {
        let (_, members) = self.look_at(address).await?;
        members.iter().try_for_each(|member| self.rules.admit(member.candidate()))
    }

    /// Fails unless each datacenter that answers lists all of Consul's servers in this LAN pool.
    pub(crate) async fn check_introduced(&self, lan: &Gossip) -> Result<(), String> {
        let servers = live_consul_servers(lan);
        for Witness { datacenter, members, .. } in self.witnesses().await? {
            let is_listed = |server: &Member| {
                let name = format!("{}.{}", server.name, self.context.datacenter);
                members.len() >= SAMPLE || members.iter().any(|it| *it.name == *name)
            };
            if servers.is_empty() || !servers.iter().all(is_listed) {
                return Err(format!("{datacenter} does not list Consul's servers in the WAN pool"));
            }
        }
        Ok(())
    }

    /// One for each datacenter that answers. Fails if there are other datacenters, and none does.
    pub(crate) async fn witnesses(&self) -> Result<Vec<Witness>, String> {
        let mut datacenters: BTreeMap<String, Vec<SocketAddr>> = BTreeMap::new();
        for member in self.remote_members().filter(|it| it.name != stand_in::name(it.datacenter())) {
            datacenters.entry(member.datacenter().to_owned()).or_default().push(member.address);
        }
        let answers = join_all(datacenters.into_iter().map(|(name, servers)| self.witness(name, servers))).await;
        if !answers.is_empty() && answers.iter().all(Option::is_none) {
            return Err("no other datacenter answers in the WAN pool; force-leave the servers that are gone".to_owned());
        }
        Ok(answers.into_iter().flatten().collect())
    }

    async fn witness(&self, datacenter: String, servers: Vec<SocketAddr>) -> Option<Witness> {
        let looks: Vec<_> = servers.into_iter().map(|address| Box::pin(self.look_at(address))).collect();
        let ((address, members), _) = select_ok(looks).await.ok()?;
        Some(Witness { datacenter, address, members })
    }

    async fn look_at(&self, address: SocketAddr) -> Result<(SocketAddr, Vec<Previewed>), String> {
        let gossip = self.gossip();
        let answer = timeout(TIMEOUT, gossip.preview(address)).await;
        let members = answer.map_err(|_| format!("no answer within {TIMEOUT:?}"))?;
        Ok((address, members.map_err(|problem| problem.to_string())?))
    }
}

/// The live servers of Consul in this LAN pool.
pub(crate) fn live_consul_servers(lan: &Gossip) -> Vec<Member> {
    let alive = consul_servers(lan).into_iter().filter(|(_, presence)| *presence == Presence::Alive);
    alive.filter_map(|(server, _)| Some(Member::from(&lan.member(&server.name)?))).collect()
}
