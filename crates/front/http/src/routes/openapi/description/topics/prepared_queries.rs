//! Prepared queries.

use quorate_api::query::{Created, Executed, Explained, PreparedQuery};

use super::prelude::*;

const INTRODUCTION: &str = "
A prepared query is a stored lookup of a service, which can fail over to other datacenters. Clients run it by its
name, here or in DNS. [Prepared queries](../../operating/prepared-queries.md) explains templates and failover.

Permissions go by the query's name. One without a name needs none, but must have a `Session`.";

const INVALID: &str = "The query is invalid, its name is taken, or its session is unknown.";

pub(super) fn topic() -> Topic {
    let queries = || list(answer::<PreparedQuery>());
    let operations = vec![
        post("/v1/query", "create_query", "Create a query")
            .body(request::<PreparedQuery>())
            .answers(answer::<Created>(), "The query exists.")
            .fails(500, INVALID),
        get("/v1/query/{name}/execute", "execute_query", "Run a query")
            .needs(
                "`service:read` and `node:read`, for the query's `Token` if it has one. Other instances are left out.",
            )
            .with(by_name)
            .answers(answer::<Executed>(), "What it found, which may be nothing.")
            .fails(500, "A parameter is malformed, or the template can't be filled in."),
        get("/v1/query/{name}/explain", "explain_query", "Show the query behind a name")
            .with(by_name)
            .answers(answer::<Explained>(), "The query that would run.")
            .fails(500, "The template can't be filled in."),
        get("/v1/query", "list_queries", "List queries").answers(queries(), "The queries."),
        get("/v1/query/{id}", "read_query", "Read a query")
            .with(by_id)
            .answers(queries(), "The query, in a list of one.")
            .fails(404, "There is no such query."),
        put("/v1/query/{id}", "update_query", "Replace a query")
            .with(by_id)
            .body(request::<PreparedQuery>())
            .answers_empty(200, "It was replaced.")
            .fails(500, INVALID),
        delete("/v1/query/{id}", "delete_query", "Delete a query").with(by_id).answers_empty(200, "It is gone."),
    ];
    Topic { name: "prepared-queries", title: "Prepared queries", introduction: INTRODUCTION, operations }
}

fn by_id(operation: Operation) -> Operation {
    operation.path("id", id(), "The query's id.").fails(500, "The id is malformed or, in a write, unknown.")
}

fn by_name(operation: Operation) -> Operation {
    operation
        .path("name", text(), "The query's name or id, or a name that a template matches.")
        .header(INDEX, "The index of the state; it can't be waited for.")
        .fails(404, "There is no such query.")
}
