//! Snapshots.

use super::prelude::*;
use crate::routes::restore_plan::PlanView;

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
            .about(
                "This replaces the whole state, and wakes every blocking query. Deleted tokens stay deleted, and those of
                agents and operators stay. The state before it is kept for a rollback.",
            )
            .body_as(BYTES, bytes())
            .answers_empty(200, "It is restored. With `report`, the answer is the plan that was carried out.")
            .fails(409, "It is not known to be this cluster's snapshot, and this cluster has data.")
            .with(unreadable),
        put("/v1/snapshot/plan", "plan_restore", "See what a restore would change")
            .about("Nothing is changed, but a restore that is in progress fails.")
            .body_as(BYTES, bytes())
            .answers(answer::<PlanView>(), "The plan.")
            .with(unreadable),
        put("/v1/snapshot/rollback", "roll_back_restore", "Go back to before a restore")
            .about("This is like a restore of the state that was replaced, and can be rolled back too.")
            .answers(answer::<PlanView>(), "What has changed, or would.")
            .fails(400, "No such state is kept."),
        delete("/v1/snapshot/rollback", "discard_kept_states", "Discard the states from before restores")
            .answers_empty(200, "They are gone."),
    ];
    Topic { name: "snapshots", title: "Snapshots", introduction: INTRODUCTION, operations }
}

fn unreadable(operation: Operation) -> Operation {
    operation
        .fails(413, "It takes more than 4 GiB when unpacked.")
        .fails(500, "The archive is damaged, and nothing has changed.")
}
