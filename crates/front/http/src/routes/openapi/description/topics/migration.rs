//! The steps of `quorate migrate`. Their types are in `quorate_protocol::migration`.

use serde_json::Value;

use super::prelude::*;
use super::snapshots::ARCHIVE;

const INTRODUCTION: &str = "
The steps with which `quorate migrate` moves a cluster from Consul's servers, or back. Use
[the command](../../operating/switching-servers.md): it proves that each step is safe, and a step in the wrong order
can lose writes. Only a server with `migrate_from_consul` serves these routes, for its own datacenter.";

pub(super) fn topic() -> Topic {
    let operations = [
        get("/v1/operator/migration", "read_migration", "Read the state of a migration")
            .answers(overview(), "The state."),
        put("/v1/operator/migration", "advance_migration", "Begin the next epoch")
            .body(advance())
            .answers(unsigned(), "The new epoch."),
        get("/v1/operator/migration/consul", "examine_consul_server", "Examine a server of Consul")
            .answers(finding(), "`Stopped` if its port refuses connections, or else what it said."),
        put("/v1/operator/migration/lock-delays", "find_lock_delays", "Ask Consul about lock delays")
            .body(texts())
            .answers(always_true(), "A restore in this epoch delays only those of these keys that Consul delays."),
        get("/v1/operator/migration/snapshot", "save_consul_snapshot", "Save a snapshot of Consul")
            .answers_as(200, ARCHIVE, bytes(), "The archive.")
            .header(INDEX, "The index of its state."),
        put("/v1/operator/migration/snapshot", "restore_consul_snapshot", "Restore a snapshot during a migration")
            .body_as(BYTES, bytes())
            .answers_empty(200, "It is restored."),
        put("/v1/operator/migration/hand-back", "hand_back", "Hand the state back to Consul")
            .answers(unsigned(), "The new epoch."),
        put("/v1/operator/migration/finish", "finish_migration", "Finish a migration for good")
            .answers(always_true(), "It is finished."),
    ];
    let operations = operations.map(step).into();
    Topic { name: "migration", title: "Migrating from Consul", introduction: INTRODUCTION, operations }
}

fn step(operation: Operation) -> Operation {
    operation
        .fails(409, "This agent takes no part in a migration, or the step doesn't fit the current epoch or phase.")
        .fails(500, "Consul's server has failed.")
}

fn phase() -> Value {
    one_of(&["consul", "to-quorate", "quorate", "to-consul"])
}

fn advance() -> Value {
    object(
        "MigrationAdvance",
        "The next epoch.",
        [
            field("Epoch", unsigned(), "The current epoch. With any other, nothing changes."),
            field("Phase", phase(), "The next phase, which may be the same."),
            field(
                "HoldMs",
                unsigned(),
                "In a phase that holds requests: after how many milliseconds the move is called off.",
            ),
            field("Note", text(), "Replaces the note."),
        ],
    )
}

fn overview() -> Value {
    let wan = object(
        "MigrationWan",
        "What a server knows about other datacenters.",
        [
            field("Reached", texts(), "The datacenters that answer it, and its own."),
            field("Unreached", list(texts()), "The others, each as its name and the reason."),
            field("AclSource", or_null(text()), "The datacenter whose ACLs it copies."),
            field("Unfit", texts(), "The servers that can't be in a WAN pool with Consul's."),
            field("Rivals", texts(), "This datacenter's servers of Consul that are in its WAN pool."),
            field("ConsulVersions", map(text()), "The version of each server of Consul in other datacenters."),
        ],
    );
    object(
        "Migration",
        "How far a migration has come.",
        [
            field("Epoch", unsigned(), "Counts the changes."),
            field("Phase", phase(), "Whose servers have the data."),
            field("Note", text(), "What the command has stored for its next run."),
            field(
                "Unconfirmed",
                or_null(text()),
                "The id of a server of Consul that was sent the state, and has not confirmed it.",
            ),
            field("IsRehearsed", boolean(), "Whether a snapshot was ever restored here."),
            field("LockDelayMs", unsigned(), "In how many milliseconds the last lock delay on Quorate's servers ends."),
            field("Members", list(member()), "The members that have not left."),
            field("Wan", wan, "The other datacenters."),
            field("OpenServers", texts(), "Quorate's servers that allow Consul's client agents."),
            field("Apart", texts(), "The members that are still in the pool of `join`."),
            field(
                "Unsupported",
                map(unsigned()),
                "How many calls of Consul the servers have refused as unknown since they started, by method or field.",
            ),
            field("LeftConsulAgents", texts(), "Consul's client agents that have left."),
        ],
    )
}

fn member() -> Value {
    let report = object(
        "MigrationReport",
        "What a client agent says about itself.",
        [
            field("Epoch", unsigned(), "The epoch that it follows."),
            field("IsDrained", boolean(), "Whether it holds requests, and all its earlier writes have ended."),
            field("ConsulServers", unsigned(), "How many live servers of Consul it knows."),
        ],
    );
    object(
        "MigrationMember",
        "A member of the pool.",
        [
            field("Name", text(), "Its name."),
            field("ID", text(), "Its node's id."),
            field("Kind", one_of(&["consul-server", "consul-agent", "quorate-server", "quorate-agent"]), "What it is."),
            field("Address", text(), "A server's RPC address, or a client agent's gossip address."),
            field("Version", text(), "The version of Consul that it is, or whose API it serves."),
            field("IsAlive", boolean(), "Whether gossip finds it alive."),
            field("Report", or_null(report), "What a client agent of Quorate has said lately."),
        ],
    )
}

fn finding() -> Value {
    let peer = object(
        "ConsulPeer",
        "An entry of Consul's Raft configuration.",
        [
            field("ID", text(), "Its node's id."),
            field("Name", text(), "Its name."),
            field("Address", text(), "Its RPC address."),
            field("IsVoter", boolean(), "Whether it votes."),
        ],
    );
    let view = object(
        "ConsulRaft",
        "What a server of Consul says about itself. The last four fields need the depth `contents`.",
        [
            field("Leads", boolean(), "Whether it takes itself for the leader."),
            field("LastTerm", unsigned(), "The term of the last entry in its log."),
            field("LastIndex", unsigned(), "The index of that entry."),
            field("Peers", list(peer), "Its Raft configuration."),
            field("Nodes", texts(), "The nodes in its catalog."),
            field("HasData", boolean(), "Whether it has keys or sessions."),
            field("Datacenters", texts(), "The datacenters that it knows."),
            field("AclSource", or_null(text()), "The datacenter whose ACLs it copies."),
            field(
                "ReplicationError",
                or_null(text()),
                "Before a switch: why the server of Quorate that you asked could not copy those.",
            ),
        ],
    );
    let fields = [
        optional("Running", view, "Its answer."),
        optional("Unknown", text(), "Why it gave none. That proves nothing."),
    ];
    either([
        one_of(&["Stopped"]),
        object("ConsulFinding", "What came of asking a server. It has one of these fields.", fields),
    ])
}
