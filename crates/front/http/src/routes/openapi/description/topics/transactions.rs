//! Transactions.

use quorate_api::{HealthCheck, KvPair, Node, NodeService, TxnError, TxnOperation};
use serde_json::Value;

use super::prelude::*;
use crate::routes::dry_run::DryRunView;

const INTRODUCTION: &str = "
A transaction applies several operations on keys and the catalog, either all of them or none. They run in order, and
each sees what the earlier ones wrote. By default, a transaction has at most 128 operations and 512 KiB.

## Verbs for keys

| `Verb` | what it does | takes besides `Key` | fails if | result |
|---|---|---|---|---|
| `set` | writes | `Value` | | the key, without its value |
| `cas` | writes | `Value`, `Index` | `Index` is not the key's `ModifyIndex`; 0 stands for a missing key | the same |
| `lock` | writes and locks | `Value`, `Session` | a different session holds it, or a lock delay is running | the same |
| `unlock` | writes and unlocks | `Value`, `Session` | this session doesn't hold it | the same |
| `get` | reads | | the key is missing | the key |
| `get-or-empty` | reads | | | the key; with the index 0 if it is missing |
| `get-tree` | reads a prefix | | | one for each key |
| `check-index` | checks | `Index` | `Index` is not the key's `ModifyIndex` | the key, without its value |
| `check-session` | checks | `Session` | this session doesn't hold it | the same |
| `check-not-exists` | checks | | the key exists | none |
| `delete` | deletes | | | none |
| `delete-cas` | deletes | `Index` | the key has a different `ModifyIndex` | none |
| `delete-tree` | deletes a prefix | | | none |

The verbs that write a value also take `Flags`, and without `Value` they write an empty one. An operation with a field that its verb doesn't use is refused.

## Verbs for nodes, instances and checks

| `Verb` | what it does | fails if | result |
|---|---|---|---|
| `set` | creates or replaces the entry | | the entry |
| `cas` | the same | the `ModifyIndex` in the request is not the entry's; 0 stands for a missing entry | the entry |
| `get` | reads it | it is missing | the entry |
| `delete` | deletes it | the request has a `ModifyIndex`, and `delete-cas` would fail | none |
| `delete-cas` | deletes it | it is missing, or has a different `ModifyIndex` than the request | none |

A deletion also fails if the request has a node's `ID`, an instance's `Service` or a check's `ServiceID`, and the entry has
a different one.";

pub(super) fn topic() -> Topic {
    let outcome = || either([outcome(), answer::<DryRunView<'_>>()]);
    let run = put("/v1/txn", "run_transaction", "Run a transaction")
        .about("The consistency modes apply if it only reads. It may read 64 MiB of keys, and as much of the catalog.")
        .needs("Each operation needs `read` or `write` on its key, node or service. A denied one fails with 409, and a dry run with 403.")
        .body(list(request::<TxnOperation>()))
        .answers(outcome(), "All operations were applied, or with `dry-run` would be.")
        .fails(501, "A server is too old for `dry-run`.")
        .answers_as(409, JSON, outcome(), "Nothing was changed. `Errors` says why.")
        .fails(413, "There are too many operations, or the body or a value is too large.");
    Topic { name: "transactions", title: "Transactions", introduction: INTRODUCTION, operations: vec![run] }
}

fn outcome() -> Value {
    let result = object(
        "TxnResult",
        "One result. It has exactly one of these fields.",
        [
            optional("KV", answer::<KvPair>(), "A key."),
            optional("Node", answer::<Node>(), "A node."),
            optional("Service", answer::<NodeService>(), "An instance."),
            optional("Check", answer::<HealthCheck>(), "A check."),
        ],
    );
    object(
        "TxnOutcome",
        "The outcome of a transaction. It has the optional fields if the transaction only reads.",
        [
            field("Results", or_null(list(result)), "The results in order, but not one for each operation."),
            field("Errors", or_null(list(answer::<TxnError>())), "The operations that failed; `null` on success."),
            optional("Index", unsigned(), "0 or 1. A transaction can't be waited for."),
            optional("LastContact", unsigned(), "How many nanoseconds ago the server heard from the leader."),
            optional("KnownLeader", boolean(), "Whether the server knows a leader."),
            optional("ResultsFilteredByACLs", boolean(), "Whether ACLs hid some results."),
            optional("ConsistencyLevel", text(), "Always empty."),
            optional("NotModified", boolean(), "Always false."),
            optional("Backend", unsigned(), "Always 0."),
        ],
    )
}
