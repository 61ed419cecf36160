//! Keys.

use quorate_api::KvPair;

use super::prelude::*;
use crate::routes::dry_run::DryRunView;

const INTRODUCTION: &str = "
A replicated store for small values, such as configuration and locks. A key is printable text, and a value is any
bytes, up to 512 KiB by default. Slashes in keys are only a convention: there are no folders to create.

A key doesn't begin with a slash. A write or a transaction that names such a key or prefix fails, unless it is stored
already.

In a path, a key's slashes may be escaped as `%2F`, as generated clients do. They must be if the key has two in a
row, and a part `.` or `..` must have its dots escaped as `%2E`. To change several keys at once, use a
[transaction](transactions.md).";

pub(super) fn topic() -> Topic {
    let operations = vec![read(), write(), remove(), move_folder(), delete_folder(), search(), locks()];
    Topic { name: "kv", title: "Keys", introduction: INTRODUCTION, operations }
}

fn key(operation: Operation) -> Operation {
    operation.path("key", text(), "The key. Where it stands for a prefix, it may be empty.")
}

fn read() -> Operation {
    get("/v1/kv/{key}", "read_key", "Read keys")
        .about("A blocking query also waits for a key that doesn't exist yet: the 404 has an index too.")
        .needs(
            "`key:read`. Lists leave out what the token may not read. With `acl.enable_key_list_policy`, they need
            `key:list` on the prefix.",
        )
        .with(key)
        .answers(
            either([list(answer::<KvPair>()), texts()]),
            "The keys: a list, even for one. With `keys`, their names.",
        )
        .answers_as(200, TEXT, text(), "With `raw`, the value.")
        .answers_empty(404, "There is no such key, or none with this prefix.")
}

fn write() -> Operation {
    put("/v1/kv/{key}", "write_key", "Write or lock a key")
        .about(
            "The body is the value, as it is. Use at most one of `cas`, `acquire` and `release`. Check the answer: if
            their condition doesn't hold, it is `false` with the status 200.

            Locks are advisory. A write without `acquire` succeeds on a locked key, and leaves the lock in place.
            [Leader election](../../guides/leader-election.md) shows how to use them safely.",
        )
        .with(key)
        .body_as(BYTES, bytes())
        .or_no_body()
        .answers(boolean(), "Whether the key was written.")
        .fails(500, "A number is malformed, or the key is a copy from a different datacenter.")
        .fails(500, "If the text begins with `invalid session`, the session of `acquire` has ended.")
}

fn remove() -> Operation {
    delete("/v1/kv/{key}", "delete_key", "Delete keys")
        .about("It is no error if the key doesn't exist. A locked key is deleted too.")
        .needs("`key:write`; with `recurse`, on everything under the prefix.")
        .with(key)
        .answers(
            either([boolean(), answer::<DryRunView<'_>>()]),
            "`false` if `cas` didn't match. With `dry-run`, what would be deleted.",
        )
        .fails(501, "A server is too old for `dry-run`.")
        .fails(500, "`cas` is malformed, or the key is a copy from a different datacenter.")
}

const SEARCHES: &str = "`key:read`, or `key:list` with `acl.enable_key_list_policy`. Other keys are left out.";

fn search() -> Operation {
    let found = object(
        "KeyMatch",
        "A key whose name or value has the text.",
        [
            field("Key", text(), "The key."),
            field("InName", boolean(), "Whether its name has the text."),
            field("Excerpt", text(), "The text around the first hit in the value; empty if only the name matches."),
        ],
    );
    let result = object(
        "KeySearch",
        "The result of a search.",
        [
            field("Matches", list(found), "The matches, sorted by key."),
            field("Truncated", boolean(), "Whether it stopped at `limit`, or after 256 MiB. Narrow it with `prefix`."),
        ],
    );
    get("/v1/search/kv", "search_keys", "Search keys")
        .about(
            "Finds text in names and values, in any case. If `http_config.block_endpoints` blocks any part of
            `/v1/kv/`, it also blocks this route and the list of locks. Both may fail while servers are too old.",
        )
        .needs(SEARCHES)
        .answers(result, "The matches.")
}

fn move_folder() -> Operation {
    put("/v1/folder/move", "move_folder", "Move all keys with a prefix")
        .about("This is one write, however many keys there are. They keep their values and flags.")
        .needs("`key:write` on everything under both prefixes.")
        .answers_empty(200, "They are moved.")
        .fails(409, "There are none, one has changed or is locked, or a new name is taken. Nothing was moved.")
}

fn delete_folder() -> Operation {
    put("/v1/folder/delete", "delete_folder", "Delete all keys with a prefix, unless one has changed")
        .needs("`key:write` on everything under the prefix.")
        .answers_empty(200, "They are deleted.")
        .fails(409, "There are none, or one has changed. Nothing was deleted.")
}

fn locks() -> Operation {
    let lock = object(
        "Lock",
        "A key that a session holds.",
        [
            field("Key", text(), "The key."),
            field("Session", text(), "The id of the session."),
            field("LockIndex", unsigned(), "How many times the key was acquired."),
            field("Flags", unsigned(), "The key's flags."),
            field("ModifyIndex", unsigned(), "The index of the key's last write."),
        ],
    );
    get("/v1/search/locks", "list_locks", "List locks")
        .needs(SEARCHES)
        .answers(list(lock), "The keys that a session holds, sorted.")
}
