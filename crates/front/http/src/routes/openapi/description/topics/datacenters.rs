//! The federation.

use super::prelude::*;
use crate::routes::datacenters::FederationView;

const INTRODUCTION: &str = "
Manage a federation of datacenters: its primary, its members and the keys that it replicates.
[Several datacenters](../../operating/datacenters.md) explains each step, and what it can lose.";

const WITH_ACLS: &str = "`operator:write` and `acl:write`.";

pub(super) fn topic() -> Topic {
    let read = get("/v1/operator/datacenters", "read_federation", "Describe the federation")
        .answers(answer::<FederationView>(), "The federation, as this datacenter sees it.")
        .fails(500, "The servers have no WAN pool.");
    let changes = [members(), copies()].into_iter().flatten().map(|operation| {
        operation
            .answers_empty(200, "It is done.")
            .fails(404, "There is no such datacenter or prefix.")
            .fails(409, "The change is refused; the text says why.")
    });
    let operations = std::iter::once(read).chain(changes).collect();
    Topic { name: "datacenters", title: "Datacenters", introduction: INTRODUCTION, operations }
}

fn by_name(operation: Operation) -> Operation {
    operation.path("datacenter", text(), "The datacenter's name.")
}

fn members() -> Vec<Operation> {
    vec![
        put("/v1/operator/datacenters/promote/{datacenter}", "promote_datacenter", "Move the primary")
            .needs(WITH_ACLS)
            .with(by_name),
        put("/v1/operator/datacenters/remove/{datacenter}", "remove_datacenter", "Remove a datacenter")
            .about("It disappears from all lists, and can't join again.")
            .with(by_name),
        put("/v1/operator/datacenters/readmit/{datacenter}", "readmit_datacenter", "Readmit a datacenter")
            .about("Restart its servers afterwards.")
            .with(by_name),
        put("/v1/operator/datacenters/merge/{id}", "merge_federation", "Merge into a different federation")
            .about("Send this to the federation that is to end, and then join the other's WAN pool.")
            .needs(WITH_ACLS)
            .path("id", id(), "The other federation's `ID`. This one's own calls the merge off."),
    ]
}

fn copies() -> Vec<Operation> {
    let by_prefix = |operation: Operation| {
        operation.needs("`operator:write`, and `key:write` on the whole prefix.").path(
            "prefix",
            text(),
            "The prefix, of up to 255 bytes.",
        )
    };
    vec![
        by_prefix(put("/v1/operator/datacenters/replicate/{prefix}", "replicate_keys", "Replicate keys"))
            .about("Every other datacenter gets a read-only copy of the prefix."),
        by_prefix(delete(
            "/v1/operator/datacenters/replicate/{prefix}",
            "stop_replicating_keys",
            "Stop replicating keys",
        ))
        .about("The copies stay, and become writable."),
        put("/v1/operator/datacenters/accept", "accept_replication", "Let replication overwrite data")
            .about(
                "Replication waits if it would delete or overwrite something.
                Give exactly one of the three parameters.",
            )
            .needs("`operator:write`, and write access to what is replaced. For config entries, that is `acl:write`."),
    ]
}
