//! Whether other datacenters can learn, and have learned, of the servers of Consul that this one goes back to.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::{join_all, select_ok};
use quorate_gossip::{Gossip, Owner as _, Previewed};
use quorate_node::Wan;
use quorate_protocol::tags::Member;
use tokio::time::timeout;

use super::stand_in;
use crate::error::MigrationError;
use crate::members::live_consul_members;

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

/// Fails if the server with this gossip address could not be joined.
pub(crate) async fn check_successor(wan: &Wan, address: SocketAddr) -> Result<(), MigrationError> {
    let (_, members) = look_at(wan, address).await?;
    Ok(members.iter().try_for_each(|member| wan.rules.admit(member.candidate()))?)
}

/// Fails unless each datacenter that answers lists all of Consul's servers in this LAN pool.
pub(crate) async fn check_introduced(wan: &Wan, lan: &Gossip) -> Result<(), MigrationError> {
    let servers = live_consul_members(lan);
    for Witness { datacenter, members, .. } in witnesses(wan).await? {
        let is_listed = |server: &Member| {
            let name = format!("{}.{}", server.name, wan.datacenter());
            members.len() >= SAMPLE || members.iter().any(|it| *it.name == *name)
        };
        if servers.is_empty() || !servers.iter().all(is_listed) {
            return Err(format!("{datacenter} does not list Consul's servers in the WAN pool").into());
        }
    }
    Ok(())
}

/// One for each datacenter that answers. Fails if there are other datacenters, and none does.
pub(crate) async fn witnesses(wan: &Wan) -> Result<Vec<Witness>, MigrationError> {
    let mut datacenters: BTreeMap<String, Vec<SocketAddr>> = BTreeMap::new();
    for member in wan.remote_members().filter(|it| it.name != stand_in::name(it.datacenter())) {
        datacenters.entry(member.datacenter().to_owned()).or_default().push(member.address);
    }
    let answers = join_all(datacenters.into_iter().map(|(name, servers)| witness(wan, name, servers))).await;
    if !answers.is_empty() && answers.iter().all(Option::is_none) {
        return Err("no other datacenter answers in the WAN pool; force-leave the servers that are gone".into());
    }
    Ok(answers.into_iter().flatten().collect())
}

async fn witness(wan: &Wan, datacenter: String, servers: Vec<SocketAddr>) -> Option<Witness> {
    let looks: Vec<_> = servers.into_iter().map(|address| Box::pin(look_at(wan, address))).collect();
    let ((address, members), _) = select_ok(looks).await.ok()?;
    Some(Witness { datacenter, address, members })
}

async fn look_at(wan: &Wan, address: SocketAddr) -> Result<(SocketAddr, Vec<Previewed>), MigrationError> {
    let gossip = wan.gossip();
    let answer = timeout(TIMEOUT, gossip.preview(address)).await;
    let members = answer.map_err(|_| format!("no answer within {TIMEOUT:?}"))?;
    Ok((address, members.map_err(|problem| problem.to_string())?))
}
