//! Operating the servers.

use quorate_api::{AutopilotConfiguration, AutopilotHealth, CaRoot, Keyring, KeyringRequest, LeaderTransfer, Usage};

use super::prelude::*;
use crate::routes::autopilot::StateView;
use crate::routes::cluster::{ClusterView, NewTokenView};
use crate::routes::doctor::DiagnosisView;
use crate::routes::raft::Configuration;
use crate::routes::upgrade::UpgradeView;

const INTRODUCTION: &str = "
Manage the servers: Raft, autopilot, upgrades, the keys of gossip, join tokens and the CA of agents. Most of these routes
are also commands of `quorate operator`. Autopilot is the leader's duty to promote new servers and remove dead ones.";

pub(super) fn topic() -> Topic {
    let operations = [doctor(), raft(), autopilot(), upgrades(), keyring(), joining(), agent_ca(), vec![usage()]]
        .into_iter()
        .flatten()
        .collect();
    Topic { name: "operator", title: "Operating the servers", introduction: INTRODUCTION, operations }
}

fn doctor() -> Vec<Operation> {
    vec![
        get("/v1/operator/doctor", "examine_cluster", "Find what is wrong or risky")
            .about(
                "This is what `quorate doctor` prints. It works without a leader, and takes up to six seconds if agents
                are silent, or 15 with 10,000 agents. [Its page](../../operating/doctor.md) lists the findings.",
            )
            .answers(answer::<DiagnosisView<'_>>(), "The findings. The status is 200 even if they are critical."),
        put("/v1/operator/doctor/backup", "report_backup", "Report a backup")
            .about("Tells the doctor that you have just stored a snapshot. `quorate snapshot` does this by itself.")
            .answers_empty(200, "A server has recorded the time, unless the servers are Consul's."),
    ]
}

fn raft() -> Vec<Operation> {
    vec![
        get("/v1/operator/raft/configuration", "read_raft_configuration", "List the Raft peers")
            .about("With `stale`, this works without a leader.")
            .answers(answer::<Configuration>(), "The servers."),
        delete("/v1/operator/raft/peer", "remove_raft_peer", "Remove a server")
            .about("For a server that is gone for good. Give either `id` or `address`.")
            .answers_empty(200, "It was removed.")
            .fails(500, "There is no such server, or it can't be removed."),
        post("/v1/operator/raft/transfer-leader", "transfer_leadership", "Hand the leadership over")
            .answers(answer::<LeaderTransfer>(), "A different server leads.")
            .fails(500, "There is no such server, or none can take over."),
    ]
}

fn autopilot() -> Vec<Operation> {
    vec![
        get("/v1/operator/autopilot/health", "read_server_health", "Check the health of the servers")
            .answers(answer::<AutopilotHealth>(), "All servers are healthy.")
            .answers_as(429, JSON, answer::<AutopilotHealth>(), "Some are not."),
        get("/v1/operator/autopilot/state", "read_autopilot_state", "Read the state of autopilot")
            .answers(answer::<StateView>(), "The state."),
        get("/v1/operator/autopilot/configuration", "read_autopilot_configuration", "Read the settings of autopilot")
            .answers(answer::<AutopilotConfiguration>(), "The settings."),
        put(
            "/v1/operator/autopilot/configuration",
            "write_autopilot_configuration",
            "Replace the settings of autopilot",
        )
        .body(request::<AutopilotConfiguration>())
        .answers(boolean(), "Whether they were written."),
    ]
}

fn upgrades() -> Vec<Operation> {
    vec![
        get("/v1/operator/upgrade", "read_upgrade", "Read the state of an upgrade")
            .about(
                "This is about the agent's own datacenter. [Upgrading](../../guides/upgrade.md)
                explains formats.",
            )
            .answers(answer::<UpgradeView>(), "The state."),
        put("/v1/operator/upgrade/finalize", "finalize_upgrade", "Finalize an upgrade")
            .about(
                "Activates the newest storage format in the agent's own datacenter.
                Older releases can't run after that.",
            )
            .answers(answer::<UpgradeView>(), "The format is active, or there was nothing to finalize.")
            .fails(409, "A server is too old, or does not answer."),
    ]
}

fn keyring() -> Vec<Operation> {
    let on_members =
        |operation: Operation| operation.fails(500, "Gossip is not encrypted, or the members in the text have failed.");
    let change =
        |operation| on_members(operation).body(request::<KeyringRequest>()).answers_empty(200, "All members did it.");
    vec![
        on_members(get("/v1/operator/keyring", "list_gossip_keys", "List the keys of gossip"))
            .answers(list(answer::<Keyring>()), "The keys of each pool."),
        change(post("/v1/operator/keyring", "install_gossip_key", "Install a key"))
            .about("To rotate the key in all datacenters: install the new one, use it, and remove the old one."),
        change(put("/v1/operator/keyring", "use_gossip_key", "Encrypt with a key")),
        change(delete("/v1/operator/keyring", "remove_gossip_key", "Remove a key")).about("It must not be in use."),
    ]
}

fn joining() -> Vec<Operation> {
    let operations = [
        get("/v1/operator/cluster", "read_cluster", "List the nodes and the join tokens")
            .about("This and the next three routes are for [a cluster that is joined with tokens](../../operating/joining.md).")
            .answers(answer::<ClusterView>(), "Who has joined, and who may."),
        put("/v1/operator/cluster/token", "create_join_token", "Create a join token")
            .about("It needs `operator` write too.")
            .answers(answer::<NewTokenView>(), "The token."),
        delete("/v1/operator/cluster/token/{id}", "revoke_join_token", "Revoke a join token")
            .about("The nodes that have used it stay.")
            .path("id", id(), "The token's `ID`.")
            .answers_empty(200, "It is revoked.").fails(404, "There is no such token."),
        delete("/v1/operator/cluster/node/{node}", "remove_joined_node", "Remove a node")
            .about("Its certificate and its token stop working at once. Then the keys that it knows are replaced.")
            .path("node", text(), "The node's name.")
            .answers_empty(200, "It is removed.").fails(404, "No node with this name has joined."),
    ];
    operations
        .map(|it| it.fails(409, "The cluster was not made with `-init`, or the text says what is missing."))
        .into()
}

fn agent_ca() -> Vec<Operation> {
    let roots = |operation: Operation| {
        operation.answers(list(answer::<CaRoot>()), "The trusted roots, if any, the active one first.")
    };
    vec![
        roots(get("/v1/operator/ca/roots", "list_agent_roots", "List the roots for client agents")).about(
            "These belong to [the CA that signs the certificates of client agents](../../operating/security.md).",
        ),
        roots(post("/v1/operator/ca/rotate", "rotate_agent_root", "Rotate the root for client agents"))
            .about("Agents follow at their next renewal. A cluster that is joined with tokens follows at once, and replaces its gossip key too.")
            .fails(409, "The CA can't be rotated now; the text says why."),
    ]
}

fn usage() -> Operation {
    get("/v1/operator/usage", "read_usage", "Count nodes and services").answers(answer::<Usage>(), "The counts.")
}
