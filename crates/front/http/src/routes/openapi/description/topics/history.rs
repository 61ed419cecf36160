//! The history, and undo.

use quorate_protocol::history::Kind;

use super::prelude::*;
use crate::routes::history::view::{
    LoadView, PastView, SettingsBody, StatusView, TimelineView, UndoView, VersionsView,
};

const INTRODUCTION: &str = "
See what changed, when, and who did it, and take a change back. [History and undo](../../operating/history.md) explains
what is kept. These routes can't wait for a change.

A time is written like `2027-01-04T03:00:00Z`, or as how long ago it was, like `15m`.";

pub(super) fn topic() -> Topic {
    let operations = [timeline(), key(), as_of(), config(), undo(), revert(), status(), configure(), purge()];
    let operations = operations.map(|it| it.fails(501, "The upgrade that brings the history is not finalized."));
    let operations = operations.into_iter().chain([load()]).collect();
    Topic { name: "history", title: "History", introduction: INTRODUCTION, operations }
}

fn timeline() -> Operation {
    let kinds = Vec::from_iter(Kind::ALL.iter().map(|kind| format!("`{}`", kind.word()))).join(", ");
    get("/v1/history/timeline", "list_timeline", "List what has happened")
        .about(&format!("An event must pass all filters. The kinds are {kinds}."))
        .needs(
            "The permission to read each event's subject; `operator:read` for `election`, `database` and `cluster`.
            Other events are left out.",
        )
        .answers(answer::<TimelineView>(), "The events.")
}

fn versions(operation: Operation) -> Operation {
    operation.answers(answer::<VersionsView>(), "The versions.")
}

fn key() -> Operation {
    get("/v1/history/kv/{key}", "list_key_versions", "List the versions of a key")
        .needs("`key:read`. Values need `key:write`.")
        .path("key", text(), "The key.")
        .with(versions)
}

fn config() -> Operation {
    get("/v1/history/config/{kind}/{name}", "list_config_entry_versions", "List the versions of a config entry")
        .about("The intentions with one destination are the entry of the kind `service-intentions` with its name.")
        .needs("The permission to [read the entry](config-entries.md). Values need the permission to write it.")
        .path("kind", text(), "The entry's kind.")
        .path("name", text(), "Its name.")
        .with(versions)
}

fn as_of() -> Operation {
    get("/v1/history/as-of/{key}", "read_past_keys", "Read keys as they were")
        .about("The answer is complete only if both lists of what is unknown are empty.")
        .needs("`key:write` on the key, or on everything under the prefix.")
        .path("key", text(), "The key. Where it stands for a prefix, it may be empty.")
        .answers(answer::<PastView>(), "The keys.")
        .fails(410, "The history doesn't reach back that far, or a snapshot was restored since.")
}

fn undo() -> Operation {
    put("/v1/history/undo/{index}", "undo_change", "Take a change back")
        .about(
            "Takes back what one write, transaction or recursive delete did to keys, or one change to a config entry,
            a token, a policy, a role or a binding rule.",
        )
        .needs("The permission to write everything that it is about.")
        .path("index", unsigned(), "The index of the change.")
        .answers(answer::<UndoView>(), "What was done, or would be.")
        .fails(404, "No key, config entry or ACL entry changed at this index.")
        .answers_as(409, JSON, answer::<UndoView>(), "Something is in the way, and nothing was changed.")
        .fails(410, "The change is too old or was too large, or a snapshot was restored since.")
        .fails(400, "The old config entry or ACL entry is no longer valid beside the others.")
}

fn revert() -> Operation {
    put("/v1/history/revert/{prefix}", "revert_keys", "Put keys back as they were")
        .about("Takes back all changes to the keys with a prefix since a moment, in one write.")
        .needs("`key:write` on everything under the prefix.")
        .path("prefix", text(), "The prefix; empty for all keys.")
        .answers(answer::<UndoView>(), "What was done, or would be.")
        .answers_as(409, JSON, answer::<UndoView>(), "Something is in the way, or there is nothing to do.")
        .fails(410, "The history doesn't reach back that far, or a snapshot was restored since.")
}

fn status() -> Operation {
    get("/v1/operator/history", "read_history_status", "Read the history's settings and reach")
        .answers(answer::<StatusView>(), "The status.")
}

fn configure() -> Operation {
    put("/v1/operator/history", "configure_history", "Change the history's settings")
        .needs("`operator:write`, and `key:write` on all keys.")
        .body(request::<SettingsBody>())
        .answers(answer::<StatusView>(), "The new status.")
}

fn purge() -> Operation {
    put("/v1/history/purge/{prefix}", "purge_history", "Forget the history of keys")
        .needs("`operator:write`, and `key:write` on everything under the prefix.")
        .path("prefix", text(), "The prefix; empty for all keys.")
        .answers(answer::<StatusView>(), "The new status.")
}

fn load() -> Operation {
    get("/v1/operator/load", "list_load", "List how busy the servers have been")
        .about("The leader keeps the last hour in memory, so this starts afresh after an election.")
        .answers(list(answer::<LoadView>()), "The samples, oldest first.")
        .fails(501, "A server is too old for this.")
}
