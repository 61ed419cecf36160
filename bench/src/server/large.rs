//! Large answers that are requested again and again: all instances of a large service, all service names, all nodes.

use anyhow::{Result, ensure};
use serde_json::json;

use super::Bench;
use super::fill::send_numbered;
use super::load::{Workload, compare};
use crate::client::{Answer, Draft, Method};

/// The number of nodes, each with a service of a different name.
const NODES: u32 = 2_000;
/// The number of instances of one service, on the first of these nodes.
const INSTANCES: u32 = 1_000;
/// The number of clients: few, because each answer takes a long time to read.
const CLIENTS: u32 = 8;

const SERVICE: &str = "quorate-bench-large";

/// Measures large answers on new servers.
pub(crate) async fn measure(bench: &mut Bench) -> Result<()> {
    if bench.subjects.iter().any(|subject| !subject.can_start()) {
        return bench
            .report
            .skip("Large answers are not measured: a server was already running and would keep the entries.");
    }
    for subject in &mut bench.subjects {
        subject.renew().await?;
        send_numbered(subject, NODES, named_service).await?;
        send_numbered(subject, INSTANCES, instance).await?;
        subject.quiet().await?;
    }
    for (name, path, entry, entries) in [
        ("health/service of 1,000 instances", format!("/v1/health/service/{SERVICE}"), "\"Service\":{", INSTANCES),
        ("catalog/services, 2,000 names", "/v1/catalog/services".to_owned(), "\"name-", NODES),
        ("catalog/nodes, 2,000 nodes", "/v1/catalog/nodes".to_owned(), "\"Node\":\"node-", NODES),
    ] {
        let list = List { path, entry, entries: entries as usize, checked: Vec::new() };
        compare(bench, &format!("{name}, {CLIENTS} clients"), CLIENTS, |_, _| list.clone()).await?;
    }
    Ok(())
}

fn named_service(draft: &mut Draft, number: u32) {
    register(draft, number, &format!("name-{number}"));
}

fn instance(draft: &mut Draft, number: u32) {
    register(draft, number, SERVICE);
}

fn register(draft: &mut Draft, node: u32, service: &str) {
    draft.start(Method::Put).path(format_args!("/v1/catalog/register"));
    let check =
        json!({ "CheckID": format!("check-{service}"), "Name": "alive", "ServiceID": service, "Status": "passing" });
    let service = json!({ "ID": service, "Service": service, "Tags": ["v1"], "Port": 80 });
    let body = json!({ "Node": format!("node-{node}"), "Address": "10.0.0.1", "Service": service, "Check": check });
    draft.body = body.to_string().into_bytes();
}

/// One client that requests the same list again and again.
#[derive(Clone)]
struct List {
    path: String,
    /// A text that occurs once in each entry of the list.
    entry: &'static str,
    entries: usize,
    /// The last answer whose entries were counted. The next one is usually the same.
    checked: Vec<u8>,
}

impl Workload for List {
    fn prepare(&mut self, draft: &mut Draft) -> bool {
        draft.start(Method::Get).path(format_args!("{}", self.path));
        true
    }

    fn verify(&mut self, answer: &Answer<'_>) -> Result<()> {
        answer.expect_ok()?;
        if answer.body != self.checked {
            let found = String::from_utf8_lossy(answer.body).matches(self.entry).count();
            ensure!(found == self.entries, "{} has {found} entries instead of {}", self.path, self.entries);
            self.checked = answer.body.to_vec();
        }
        Ok(())
    }
}
