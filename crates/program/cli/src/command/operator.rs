//! `operator raft`: the servers.

use std::path::Path;

use quorate_api::client::RaftMember;

use super::output::{Failure, print, print_block, table};
use crate::agent::Agent;
use crate::flags::{HttpFlags, RecoverFlags, RemovePeerFlags, TransferLeaderFlags};

/// Lists the Raft peers.
pub(super) async fn list_peers(flags: &HttpFlags) -> Result<(), Failure> {
    let client = flags.client().await?;
    let failed = "Error getting peers: Failed to retrieve raft configuration";
    let configuration = client.raft_configuration(&flags.query()).await.map_err(Failure::of(failed))?;
    let servers = configuration.servers.into_iter().map(|server| {
        let state = if server.leader { "leader" } else { "follower" };
        let protocol = if server.protocol_version.is_empty() { "<=1" } else { &server.protocol_version };
        let cells = [&server.node, &server.id, &server.address, state, &server.voter.to_string(), protocol];
        cells.map(str::to_owned).to_vec()
    });
    print_block(table(&["Node", "ID", "Address", "State", "Voter", "RaftProtocol"], servers))
}

/// Removes a server from the Raft cluster.
pub(super) async fn remove_peer(flags: RemovePeerFlags) -> Result<(), Failure> {
    let failed = "Error removing peer";
    let server = match (flags.id.as_str(), flags.address.as_str()) {
        ("", "") => return Err(Failure::of(failed)("an address or id is required for the peer to remove")),
        (id, "") => RaftMember::Id(id),
        ("", address) => RaftMember::Address(address),
        _ => return Err(Failure::of(failed)("cannot give both an address and id")),
    };
    flags.http.client().await?.raft_remove(server).await.map_err(Failure::of(failed))?;
    print(match server {
        RaftMember::Id(id) => format!("Removed peer with id {id:?}"),
        RaftMember::Address(address) => format!("Removed peer with address {address:?}"),
    })
}

/// Hands leadership to a different server.
pub(super) async fn transfer_leader(flags: TransferLeaderFlags) -> Result<(), Failure> {
    let client = flags.http.client().await?;
    let transfer =
        client.raft_transfer_leader(&flags.id).await.map_err(Failure::of("Error transferring leadership"))?;
    match transfer.success {
        true => print("Success"),
        false => Err(Failure::new("Error transferring leadership: the leader is the same as before")),
    }
}

/// Recovers a cluster that has lost its quorum from one of its servers, which must not be running. Without `-yes`, this
/// is a dry run.
pub(super) fn recover(flags: &RecoverFlags, agent: &dyn Agent) -> Result<(), Failure> {
    let failed = "Error recovering the cluster";
    if flags.data_dir.is_empty() {
        return Err(Failure::of(failed)("-data-dir is missing: the data directory of the server that is to continue"));
    }
    let recovery = agent
        .plan_recovery(Path::new(&flags.data_dir))
        .map_err(|error| Failure::new(format!("{failed}: {error:#}")))?;
    print_block(recovery.plan())?;
    if !flags.yes.unwrap_or(false) {
        return print_block("\nNothing has changed yet. To do this, run the command again with -yes.");
    }
    recovery.apply().map_err(|error| Failure::new(format!("{failed}: {error:#}")))?;
    print_block("\nDone. Start this server; then add others, with empty data directories.")
}
