//! Intentions.

use quorate_mesh::schema as tables;
use serde_json::Value;

use super::config_entries::{Notes, inside, record};
use super::prelude::*;
use crate::routes::authorize::Connection;

const INTRODUCTION: &str = "
An intention allows or denies connections from one service to another. Either end may be `*`. An intention that
names its destination comes before one that doesn't, and then one that names its source. Without a match, the
servers' `default_intention_policy` applies, or else their `acl.default_policy`.

Intentions are stored in [config entries](config-entries.md) of the kind `service-intentions`, one for each
destination. The servers need `connect.enabled`. The permissions `intention:read` and `intention:write` come from
`intentions` in the [rule](../acl-rules.md) for the destination.";

const PERMISSIONS: &str = "Rules for HTTP requests, instead of `Action`. Only Envoy enforces them; other proxies deny.";
const PRECEDENCE: &str = "9, 8, 6 or 5; the highest match decides. Ignored in requests.";

pub(super) fn topic() -> Topic {
    let operations = [by_ends(), decisions(), by_id()].into_iter().flatten().map(Operation::in_mesh).collect();
    Topic { name: "intentions", title: "Intentions", introduction: INTRODUCTION, operations }
}

fn ends(operation: Operation) -> Operation {
    operation.fails(500, "A name is missing or invalid.")
}

fn by_ends() -> Vec<Operation> {
    vec![
        put("/v1/connect/intentions/exact", "write_intention", "Write an intention")
            .about("Creates or replaces the intention between two services. The body needs only `Action`.")
            .with(ends)
            .body(intention())
            .answers(always_true(), "It is stored.")
            .fails(500, "The intention is invalid."),
        get("/v1/connect/intentions/exact", "read_intention", "Read an intention")
            .needs("`intention:read` for its source or its destination.")
            .with(ends)
            .answers(intention(), "The intention.")
            .fails(404, "There is none between these two."),
        delete("/v1/connect/intentions/exact", "delete_intention", "Delete an intention")
            .with(ends)
            .answers(always_true(), "It is gone."),
        get("/v1/connect/intentions", "list_intentions", "List intentions")
            .answers(list(intention()), "The intentions, by precedence."),
        get("/v1/connect/intentions/match", "match_intentions", "List the intentions that apply to a service")
            .answers(
                map(or_null(list(intention()))),
                "For each name its intentions, by precedence; `null` if there is none.",
            )
            .fails(500, "A parameter is missing or invalid."),
    ]
}

fn decisions() -> Vec<Operation> {
    let allowed = object("IntentionCheck", "A decision.", [field("Allowed", boolean(), "Whether it may connect.")]);
    let authorized = object(
        "ConnectionDecision",
        "The decision about a connection.",
        [field("Authorized", boolean(), "Whether to accept it."), field("Reason", text(), "Why, for people.")],
    );
    vec![
        get("/v1/connect/intentions/check", "check_intention", "Check whether a service may connect")
            .with(ends)
            .answers(allowed, "The decision."),
        post("/v1/agent/connect/authorize", "authorize_connection", "Authorize a connection")
            .about(
                "A service calls this for each connection, after it has verified the client's certificate. The agent
                decides by its own copy of the intentions, so this is fast and works while no server answers.",
            )
            .body(request::<Connection>())
            .answers(authorized, "The decision.")
            .header("Age", "For how many seconds the agent has been cut off from the servers."),
    ]
}

fn by_id() -> Vec<Operation> {
    let with_id = |operation: Operation| operation.path("id", id(), "The intention's id.");
    let written = || object("IntentionId", "An intention that was written.", [field("ID", text(), "Its id.")]);
    vec![
        post("/v1/connect/intentions", "create_intention_with_id", "Create an intention with an id")
            .about("The older way. Intentions keep their ids only while all writes to their destination go by id.")
            .body(intention())
            .answers(written(), "It is stored.")
            .fails(500, "The intention is invalid, or exists already."),
        with_id(get("/v1/connect/intentions/{id}", "read_intention_by_id", "Read an intention by id"))
            .needs("`intention:read` for its source or its destination.")
            .answers(intention(), "The intention.")
            .fails(404, "There is none with this id."),
        with_id(put("/v1/connect/intentions/{id}", "update_intention_by_id", "Update an intention by id"))
            .body(intention())
            .answers(written(), "It is stored.")
            .fails(500, "The id is unknown, or the intention is invalid."),
        with_id(delete("/v1/connect/intentions/{id}", "delete_intention_by_id", "Delete an intention by id"))
            .answers(always_true(), "It is gone.")
            .fails(500, "The id is unknown."),
    ]
}

fn action() -> Field {
    optional("Action", one_of(&["allow", "deny"]), "What happens to a connection.")
}

fn intention() -> Value {
    const NOTES: Notes = &[
        ("ID", "Its id, if it was created with one."),
        ("SourceName", "The service that connects, or `*`."),
        ("DestinationName", "The service that it connects to, or `*`."),
        ("Description", "For people to read."),
        ("Permissions", PERMISSIONS),
        ("JWT", "Refused unless it is empty. A stored one denies, since Quorate verifies no tokens."),
        ("Precedence", PRECEDENCE),
        ("SourceType", "Always `consul`."),
        ("SourceNS", "Always `default`."),
        ("DestinationNS", "Always `default`."),
        ("SourcePartition", "Empty or `default`."),
        ("DestinationPartition", "Empty or `default`."),
        ("SourcePeer", "The `Peer` of its source in the config entry."),
        ("SourceSamenessGroup", "The `SamenessGroup` of its source in the config entry."),
        ("CreatedAt", "When it was created, if it has an id."),
        ("UpdatedAt", "When it was last changed, if it has an id."),
        ("Hash", "A digest of its content, if it has an id."),
        ("CreateIndex", "The index at which its config entry was created."),
        ("ModifyIndex", "The index of that entry's last change."),
    ];
    extended(record("Intention", "An intention.", &tables::intention(), NOTES), [action()])
}

/// The fields of a `service-intentions` entry.
pub(super) fn entry_fields(entry: &Value) -> Vec<Field> {
    const NOTES: Notes = &[
        ("Description", "For people to read."),
        ("Permissions", PERMISSIONS),
        ("Precedence", PRECEDENCE),
        ("Type", "Always `consul`."),
        (
            "Peer",
            "A peered cluster. Only with the action `deny`, which denies a source with that name from a different trust domain.",
        ),
        (
            "SamenessGroup",
            "Refused unless it is empty. A stored one denies the source, unless that has its own intention.",
        ),
        ("LegacyID", "Its id, if it was created with one."),
        ("LegacyMeta", "The `Meta` of an intention with an id."),
        ("LegacyCreateTime", "When an intention with an id was created."),
        ("LegacyUpdateTime", "When an intention with an id was last changed."),
    ];
    let source = record("IntentionSource", "An intention within its entry.", inside(entry, "Sources"), NOTES);
    let source = extended(source, [field("Name", text(), "The service that connects, or `*`."), action()]);
    let tokens = "Refused unless it is empty. A stored one denies every source.";
    vec![field("Sources", list(source), "The intentions."), optional("JWT", inside(entry, "JWT").clone(), tokens)]
}
