//! Recovery from `raft/peers.json`, as in Consul's runbooks: the operator stops the servers that are left, writes the
//! same list of them into each data directory, and starts them again.
//!
//! They become a cluster with a new id, so that the servers that were given up can't mix with it. Each derives that id
//! from the list. The file is removed last, so an interrupted recovery is repeated at the next start.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use quorate_base::{Host, text_file};
use quorate_node::ConsensusConfig;
use quorate_node::recovery::{self, Peer};
use quorate_protocol::NodeId;
use serde::Deserialize;
use tracing::info;

use super::identity::join_cluster;

const FILE: &str = "peers.json";
/// Enough for hundreds of servers.
const BYTES_MAX: usize = 64 << 10;
const EXAMPLE: &str = r#"[{"id": "<the server's node-id>", "address": "10.0.0.1:8300", "non_voter": false}]"#;

/// A server in the file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Listed {
    #[serde(default)]
    id: String,
    #[serde(default)]
    address: String,
    #[serde(default)]
    non_voter: bool,
}

/// Carries out the recovery, if there is such a file. `directory` is the data directory.
pub(super) fn recover(host: &Host, directory: &Path, config: &ConsensusConfig) -> anyhow::Result<()> {
    let path = config.directory.join(FILE);
    let failed = || format!("recovery from {} failed", path.display());
    let Some(text) = text_file::read(&*host.disk, &path, BYTES_MAX).with_context(failed)? else { return Ok(()) };
    // Runbooks tell operators to look for these two lines of Consul.
    info!("found peers.json file, recovering Raft configuration...");
    let peers = parse(&text, config.id).with_context(failed)?;
    let join =
        |earlier| join_cluster(host, directory, config.id, cluster_id(&peers, earlier)).map_err(io::Error::other);
    recovery::reconfigure(&peers, config, host, join).with_context(failed)?;
    host.disk.remove(&path).and_then(|()| host.disk.sync_directory(&config.directory)).with_context(failed)?;
    info!(servers = peers.len(), "deleted peers.json file after successful recovery");
    Ok(())
}

fn parse(text: &str, own: NodeId) -> anyhow::Result<BTreeMap<NodeId, Peer>> {
    let listed: Vec<Listed> = match quorate_api::go_json::from_slice(text.as_bytes()) {
        Ok(listed) => listed,
        Err(error) => bail!("{error}; the file must look like {EXAMPLE}"),
    };
    let mut peers = BTreeMap::new();
    for Listed { id, address, non_voter } in listed {
        let Ok(id) = NodeId::try_parse(id.trim()) else {
            bail!("{id:?} is not the id of a server; each has its id in the file node-id of its data directory");
        };
        let address = address.trim().to_owned();
        let has_port =
            address.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
        ensure!(has_port, "the address {address:?} of server {id} must have a port, as in 10.0.0.1:8300");
        ensure!(peers.values().all(|peer: &Peer| peer.address != address), "the address {address} is listed twice");
        ensure!(peers.insert(id, Peer { address, is_voter: !non_voter }).is_none(), "server {id} is listed twice");
    }
    ensure!(peers.contains_key(&own), "this server ({own}) is not listed; add it, or remove the file");
    ensure!(peers.values().any(|peer| peer.is_voter), "none of the servers is a voter");
    Ok(peers)
}

/// Derives the cluster's id. All servers with this list get the same one, whatever its order and their past. A server
/// that continues alone has nobody to agree with, and gets a different id at each recovery.
fn cluster_id(peers: &BTreeMap<NodeId, Peer>, earlier_recoveries: u64) -> NodeId {
    let mut hash = ring::digest::Context::new(&ring::digest::SHA256);
    if peers.len() == 1 {
        hash.update(&earlier_recoveries.to_le_bytes());
    }
    for (id, peer) in peers {
        hash.update(id.as_bytes());
        hash.update(&[peer.is_voter.into()]);
    }
    let digest = hash.finish();
    NodeId::from_bytes(std::array::from_fn(|at| digest.as_ref()[at]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ONE: &str = "adf4238a-882b-9ddc-4a9d-5b6758e4159e";
    const TWO: &str = "8b6dda82-3103-11e7-93ae-92361f002671";

    fn read(text: &str) -> anyhow::Result<BTreeMap<NodeId, Peer>> {
        parse(&text.replace("ONE", ONE).replace("TWO", TWO), ONE.parse().unwrap())
    }

    #[test]
    fn the_list_means_the_same_however_it_is_typed() {
        let plain =
            read(r#"[{"id":"ONE","address":"10.1.0.1:8300","non_voter":false},{"id":"TWO","address":"[::2]:8300"}]"#);
        let typed = "\u{feff}[\r\n{\"ID\":\"TWO\\n\",\"Address\":\"[::2]:8300\"},\r\n{\"id\":\"ONE\",\"address\":\"10.1.0.1:8300\"}]\r\n";
        let plain = plain.unwrap();
        let typed = read(&text_file::decode(typed.as_bytes()).unwrap()).unwrap();
        assert_eq!((plain.len(), &plain), (2, &typed));
    }

    #[test]
    fn servers_agree_on_the_cluster_although_one_was_recovered_before() {
        let both = read(r#"[{"id":"ONE","address":"a:1"},{"id":"TWO","address":"b:1"}]"#).unwrap();
        let alone = read(r#"[{"id":"ONE","address":"a:1"}]"#).unwrap();
        assert_eq!(cluster_id(&both, 0), cluster_id(&both, 1));
        assert_ne!(cluster_id(&alone, 0), cluster_id(&alone, 1));
    }

    #[test]
    fn a_wrong_list_is_refused_with_the_reason() {
        for (text, reason) in [
            (r#"["10.1.0.1:8300"]"#, "must look like"),
            ("", "must look like"),
            ("[]", "is not listed"),
            (r#"[{"id":"TWO","address":"a:1"}]"#, "is not listed"),
            (r#"[{"id":"s1","address":"a:1"}]"#, "node-id"),
            (r#"[{"id":"ONE","address":"10.1.0.1"}]"#, "must have a port"),
            (r#"[{"id":"ONE","address":"a:1"},{"id":"ONE","address":"b:1"}]"#, "listed twice"),
            (r#"[{"id":"ONE","address":"a:1"},{"id":"TWO","address":"a:1"}]"#, "listed twice"),
            (r#"[{"id":"ONE","address":"a:1"},{"id":"TWO","address":"b:1","non-voter":true}]"#, "non-voter"),
            (r#"[{"id":"ONE","address":"a:1","non_voter":true}]"#, "is a voter"),
        ] {
            let refusal = read(text).unwrap_err().to_string();
            assert!(refusal.contains(reason), "{text}: {refusal}");
        }
    }
}
