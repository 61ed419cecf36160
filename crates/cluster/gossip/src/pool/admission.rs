//! Admission: a node may join if the owner accepts it, unless it is in a different cluster or has another member's id.
//!
//! Only live members cause conflicts. So a member may come back under a new name, and a new cluster may take the place
//! of one that is gone.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use super::Pool;
use super::config::{CLUSTER_TAG, DATACENTER_TAG, DUPLICATE_TAG, ID_TAG};
use crate::swim::{NotAdmitted, Others, Owner, Profile, Refused};
use crate::wire::message::{Alive, Condition, Exchange};
use crate::wire::serf::{Status, Tags, decode_tags, find_tag};

/// A node that wants to join, or a member whose profile has changed.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    pub name: &'a str,
    pub address: SocketAddr,
    pub tags: &'a Tags,
}

/// Admits a candidate, or returns the reason for refusing it.
pub type Admit = dyn Fn(Candidate<'_>) -> Result<(), NotAdmitted> + Send + Sync;

/// The rules for the machine below.
pub(super) fn owner(admit: Box<Admit>) -> Owner {
    let admit = move |alive: &Alive, others: Others<'_>| {
        let tags = decode_tags(&alive.meta).map_err(|error| format!("its tags can't be read: {error}"))?;
        if tags.contains_key(DUPLICATE_TAG) {
            return Err("it has met another member with its id, so one is a copy of the other".into());
        }
        admit(Candidate { name: &alive.node, address: alive.address, tags: &tags })?;
        tags.get(CLUSTER_TAG).map_or(Ok(()), |cluster| check_cluster(cluster, tags.get(DATACENTER_TAG), others))
    };
    let is_same = |known: &Profile, alive: &Alive| id(&known.meta).is_some_and(|known| id(&alive.meta) == Some(known));
    Owner { admit: Box::new(admit), is_same: Box::new(is_same), ..Owner::default() }
}

fn id(meta: &[u8]) -> Option<String> {
    find_tag(meta, ID_TAG).filter(|id| !id.is_empty())
}

/// Compares with the first member of its datacenter that names its cluster. The rest were already compared with that
/// member.
fn check_cluster(cluster: &str, datacenter: Option<&String>, others: Others<'_>) -> Result<(), NotAdmitted> {
    let datacenter = without_remark(datacenter);
    let mut neighbours =
        others.filter(|other| without_remark(find_tag(&other.meta, DATACENTER_TAG).as_ref()) == datacenter);
    match neighbours.find_map(|other| Some((other, find_tag(&other.meta, CLUSTER_TAG)?))) {
        Some((Profile { node, address, .. }, here)) if here != cluster => {
            Err(format!("it belongs to a different cluster ({cluster}) than {node:?} at {address} ({here})").into())
        }
        _ => Ok(()),
    }
}

/// Some members of a datacenter may put a remark after its name.
fn without_remark(datacenter: Option<&String>) -> Option<&str> {
    datacenter?.split(' ').next()
}

impl Pool {
    /// Refuses newcomers that have the id of a member at a different address, as happens with machines cloned from one
    /// image.
    pub(super) fn refuse_clones(&self, remote: &Exchange) -> Result<(), Refused> {
        let living = remote.nodes.iter().filter(|state| state.condition == Condition::Alive).map(|state| &state.node);
        let newcomers = living.filter(|alive| self.member(&alive.node).is_none());
        let newcomers: BTreeMap<String, &Alive> =
            newcomers.filter_map(|alive| Some((id(&alive.meta)?, alive))).collect();
        if newcomers.is_empty() {
            return Ok(());
        }
        for member in self.members().filter(|member| member.status == Status::Alive) {
            let name = member.name();
            let address = member.address();
            if let Some((id, clone)) = id(&member.profile.meta).and_then(|id| newcomers.get_key_value(&id))
                && clone.address != address
                // It may be this server's second port, in a pool of a different kind. That is the better reason.
                && self.swim.admit(clone).is_ok()
            {
                let reason = format!("its id {id} is taken by {name:?} at {address}; give each node an id of its own");
                return Err(Refused { node: clone.node.clone(), address: clone.address, reason: NotAdmitted(reason) });
            }
        }
        Ok(())
    }
}
