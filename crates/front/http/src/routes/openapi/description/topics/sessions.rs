//! Sessions.

use quorate_api::{Session, SessionCreate, SessionCreated};

use super::prelude::*;

const INTRODUCTION: &str = "
A session stands for a running program, and holds its locks. Create one, then
[acquire keys](kv.md#write-or-lock-a-key) with its id. It ends when one of these happens:

- it is destroyed;
- it has a `TTL`, and was not renewed for twice that time;
- one of its checks turns critical or is removed, or its node leaves the catalog. A client agent leaves when it is
  stopped, unless it has `leave_on_terminate = false`.

Its keys are then released or deleted, and nobody can acquire them until its lock delay is over. Permissions for
sessions go by the name of their node.";

pub(super) fn topic() -> Topic {
    let operations = vec![
        put("/v1/session/create", "create_session", "Create a session")
            .about("In a different datacenter, name one of its nodes in `Node`.")
            .body(request::<SessionCreate>())
            .or_no_body()
            .answers(answer::<SessionCreated>(), "The session exists.")
            .fails(500, "`TTL` or `Behavior` is invalid, the node or a check is unknown, or a check is critical."),
        put("/v1/session/renew/{id}", "renew_session", "Renew a session")
            .about(
                "Starts its `TTL` again. Renew at half the `TTL`, and stop relying on its locks if that keeps failing.",
            )
            .with(session)
            .answers(sessions(), "The session, in a list of one.")
            .fails(404, "The session has ended, and its locks are lost."),
        put("/v1/session/destroy/{id}", "destroy_session", "Destroy a session")
            .about("The lock delay applies here too. To hand a lock over at once, release its key first.")
            .with(session)
            .answers(always_true(), "The session is gone, or never existed."),
        get("/v1/session/info/{id}", "read_session", "Read a session")
            .with(session)
            .answers(sessions(), "The session, in a list of one. The list is empty if it has ended."),
        get("/v1/session/node/{node}", "list_node_sessions", "List the sessions of a node")
            .path("node", text(), "The node's name or id.")
            .answers(sessions(), "Its sessions."),
        get("/v1/session/list", "list_sessions", "List all sessions").answers(sessions(), "The sessions."),
    ];
    Topic { name: "sessions", title: "Sessions", introduction: INTRODUCTION, operations }
}

fn session(operation: Operation) -> Operation {
    operation.path("id", text(), "The session's id.")
}

fn sessions() -> serde_json::Value {
    list(answer::<Session>())
}
