//! Tokens, policies and roles.

use quorate_api::acl::{
    BootstrapRequest, Bootstrapped, ExpandedToken, Policy, PolicyStub, ReplicationStatus, Role, Template,
    TemplateVariables, Token, TokenStub,
};
use serde_json::Value;

use super::prelude::*;

const INTRODUCTION: &str = "
Tokens, policies and roles decide who may do what. A policy has [rules](../acl-rules.md), a role groups policies,
and a token links to both. [Access control](../../operating/acl.md) shows how to turn ACLs on; until then, these
routes answer 401.

An update [replaces the whole entry](../http-api.md#updates), so read it, change it and send it back. Writes go to the primary datacenter,
except for those of local tokens.";

pub(super) const INVALID: &str = "The entry is invalid, or refers to something that doesn't exist.";
const MISSING: &str = "`ACL not found`: there is no such entry, or your own token is unknown.";

pub(super) fn topic() -> Topic {
    let operations = [tokens(), policies(), roles(), templates(), cluster()].into_iter().flatten().collect();
    Topic { name: "acl", title: "Tokens, policies and roles", introduction: INTRODUCTION, operations }
}

/// A write that answers with the stored entry.
pub(super) fn writing(operation: Operation, sent: Value, stored: Value) -> Operation {
    operation.body(sent).answers(stored, "The entry as it is stored.").fails(500, INVALID)
}

pub(super) fn deleting(operation: Operation) -> Operation {
    operation.answers(always_true(), "It is gone, or never existed.")
}

pub(super) fn by_id(operation: Operation) -> Operation {
    operation.path("id", id(), "Its id.").fails(500, "The id is not a UUID.")
}

fn by_accessor(operation: Operation) -> Operation {
    operation.path("accessor", id(), "The token's `AccessorID`.").fails(500, "The accessor is not a UUID.")
}

/// The server adds this field to every form of a token.
fn with_name(token: Value) -> Value {
    extended(token, [optional("Name", text(), "A name for people. It need not be unique.")])
}

pub(super) fn token() -> Value {
    with_name(answer::<Token>())
}

fn tokens() -> Vec<Operation> {
    let write = |operation| writing(operation, with_name(request::<Token>()), token());
    let clone = object("TokenClone", "What differs in a clone.", [optional("Description", text(), "Its description.")]);
    vec![
        write(put("/v1/acl/token", "create_token", "Create a token")),
        get("/v1/acl/token/self", "read_own_token", "Read your own token")
            .answers(token(), "The token of this request.")
            .fails(403, "The request has no token, or an unknown one."),
        get("/v1/acl/token/{accessor}", "read_token", "Read a token")
            .with(by_accessor)
            .answers(either([with_name(answer::<ExpandedToken>()), token()]), "The token.")
            .fails(403, MISSING),
        write(put("/v1/acl/token/{accessor}", "update_token", "Update a token").with(by_accessor)),
        writing(
            put("/v1/acl/token/{accessor}/clone", "clone_token", "Clone a token").with(by_accessor),
            clone,
            token(),
        )
        .about("The clone has the same permissions, and a new accessor and secret."),
        delete("/v1/acl/token/{accessor}", "delete_token", "Delete a token")
            .with(by_accessor)
            .with(deleting)
            .fails(500, "It is the anonymous token, or the request's own."),
        get("/v1/acl/tokens", "list_tokens", "List tokens")
            .answers(list(with_name(answer::<TokenStub>())), "The tokens.")
            .fails(500, "An id is not a UUID, or more than one of `policy`, `role` and `authmethod` was given."),
    ]
}

fn policies() -> Vec<Operation> {
    let write = |operation| writing(operation, request::<Policy>(), answer::<Policy>());
    let read = |operation: Operation| operation.answers(answer::<Policy>(), "The policy.").fails(403, MISSING);
    vec![
        write(put("/v1/acl/policy", "create_policy", "Create a policy")),
        read(get("/v1/acl/policy/{id}", "read_policy", "Read a policy").with(by_id)),
        read(get("/v1/acl/policy/name/{name}", "read_policy_by_name", "Read a policy by name")).path(
            "name",
            text(),
            "Its name.",
        ),
        write(put("/v1/acl/policy/{id}", "update_policy", "Update a policy").with(by_id)),
        delete("/v1/acl/policy/{id}", "delete_policy", "Delete a policy")
            .with(by_id)
            .with(deleting)
            .fails(500, "The policy is built in."),
        get("/v1/acl/policies", "list_policies", "List policies")
            .answers(list(answer::<PolicyStub>()), "The policies."),
    ]
}

fn roles() -> Vec<Operation> {
    let write = |operation| writing(operation, request::<Role>(), answer::<Role>());
    let read = |operation: Operation| {
        operation.answers(answer::<Role>(), "The role.").answers_empty(404, "There is no such role.")
    };
    vec![
        write(put("/v1/acl/role", "create_role", "Create a role")),
        read(get("/v1/acl/role/{id}", "read_role", "Read a role").with(by_id)),
        read(get("/v1/acl/role/name/{name}", "read_role_by_name", "Read a role by name")).path(
            "name",
            text(),
            "Its name.",
        ),
        write(put("/v1/acl/role/{id}", "update_role", "Update a role").with(by_id)),
        delete("/v1/acl/role/{id}", "delete_role", "Delete a role").with(by_id).with(deleting),
        get("/v1/acl/roles", "list_roles", "List roles")
            .answers(list(answer::<Role>()), "The roles.")
            .fails(500, "`policy` is not a UUID."),
    ]
}

fn templates() -> Vec<Operation> {
    let by_name =
        |operation: Operation| operation.path("name", text(), "The template's name, such as `builtin/service`.");
    vec![
        get("/v1/acl/templated-policies", "list_policy_templates", "List the templates of policies")
            .answers(map(answer::<Template>()), "The templates by name."),
        get("/v1/acl/templated-policy/name/{name}", "read_policy_template", "Read a template")
            .with(by_name)
            .answers(answer::<Template>(), "The template."),
        post("/v1/acl/templated-policy/preview/{name}", "preview_policy_template", "Fill in a template")
            .with(by_name)
            .body(request::<TemplateVariables>())
            .or_no_body()
            .answers(answer::<Policy>(), "The policy that it stands for. Nothing is stored."),
    ]
}

fn cluster() -> Vec<Operation> {
    vec![
        put("/v1/acl/bootstrap", "bootstrap_acls", "Create the first token")
            .about("Creates a token with all permissions. This works once, so do it right after you turn ACLs on.")
            .body(request::<BootstrapRequest>())
            .or_no_body()
            .answers(answer::<Bootstrapped>(), "The token. Keep its `SecretID` safe.")
            .fails(403, "It was done before. The text names the index for a [reset](../../operating/acl.md).")
            .fails(500, "`BootstrapSecret` is not a UUID, or is taken."),
        get("/v1/acl/replication", "read_acl_replication", "Check the replication of ACLs")
            .answers(answer::<ReplicationStatus>(), "The status. In the primary datacenter, `Enabled` is false."),
    ]
}
