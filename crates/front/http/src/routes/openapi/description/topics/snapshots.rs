//! Snapshots.

use super::prelude::*;

const INTRODUCTION: &str = "
A snapshot is an archive of a datacenter's whole state at one index. It has the secrets of all tokens, so store it
safely. [Backups](../../operating/backups.md) shows how to take them on a schedule.";

pub(super) const ARCHIVE: &str = "application/x-gzip";

pub(super) fn topic() -> Topic {
    let operations = vec![
        get("/v1/snapshot", "save_snapshot", "Save a snapshot")
            .answers_as(200, ARCHIVE, bytes(), "The archive. If it can't be completed, the connection is cut.")
            .header(INDEX, "The index of its state."),
        put("/v1/snapshot", "restore_snapshot", "Restore a snapshot")
            .about("This replaces the whole state, including tokens and sessions, and wakes every blocking query.")
            .body_as(BYTES, bytes())
            .answers_empty(200, "It is restored.")
            .fails(413, "It takes more than 4 GiB when unpacked.")
            .fails(500, "The archive is damaged, and nothing has changed."),
    ];
    Topic { name: "snapshots", title: "Snapshots", introduction: INTRODUCTION, operations }
}
