//! `operator usage instances`: how much is registered. Consul has this command since 1.15; the headings and columns are
//! those of its documentation.

use std::collections::BTreeMap;

use quorate_api::ServiceUsage;

use super::output::{Failure, columns, print_block};
use crate::flags::UsageFlags;

/// The counts, by datacenter.
type Counts = BTreeMap<String, ServiceUsage>;

/// Prints the counts.
pub(super) async fn instances(flags: &UsageFlags) -> Result<(), Failure> {
    let [only_billable, only_mesh, of_all] =
        [flags.billable, flags.connect, flags.all_datacenters].map(Option::unwrap_or_default);
    if only_billable && only_mesh {
        return Err(Failure::new("Cannot specify both -billable and -connect"));
    }
    let client = flags.http.client().await?;
    let query = flags.http.query();
    let usage = if of_all { client.usage_everywhere(&query).await } else { client.usage(&query).await };
    let counts = usage.map_err(Failure::of("Error fetching usage information"))?.usage;
    let table = if of_all { with_datacenters } else { without_datacenters };
    let mut parts = Vec::new();
    if !only_mesh {
        parts.push(billable_totals(&counts));
        parts.push(table(billable(&counts)));
        parts.push(with_datacenters(nodes(&counts)));
    }
    if !only_billable {
        parts.push(table(in_mesh(&counts)));
    }
    print_block(parts.join("\n\n"))
}

/// A table whose first column has the datacenter.
struct Table {
    title: &'static str,
    /// The heading comes first.
    rows: Vec<Vec<String>>,
    total: Vec<String>,
}

fn with_datacenters(Table { title, mut rows, total }: Table) -> String {
    rows.push(total);
    format!("{title}\n{}", columns(&rows, "", 2))
}

fn without_datacenters(Table { title, rows, .. }: Table) -> String {
    let rows: Vec<_> = rows.into_iter().map(|mut row| row.split_off(1)).collect();
    format!("{title}\n{}", columns(&rows, "", 2))
}

fn row(texts: &[&str], numbers: &[usize]) -> Vec<String> {
    texts.iter().map(ToString::to_string).chain(numbers.iter().map(ToString::to_string)).collect()
}

fn sum(counts: &Counts, count: fn(&ServiceUsage) -> usize) -> usize {
    counts.values().map(count).sum()
}

fn billable_totals(counts: &Counts) -> String {
    let mut text = format!("Billable Service Instances Total: {}", sum(counts, |it| it.billable_service_instances));
    for (datacenter, usage) in counts {
        text += &format!("\n{datacenter} Billable Service Instances: {}", usage.billable_service_instances);
    }
    text
}

fn billable(counts: &Counts) -> Table {
    let mut rows = vec![row(&["Datacenter", "Services", "Service instances"], &[])];
    rows.extend(counts.iter().map(|(name, it)| row(&[name], &[it.services, it.billable_service_instances])));
    let total = row(&["Total"], &[sum(counts, |it| it.services), sum(counts, |it| it.billable_service_instances)]);
    Table { title: "Billable Services", rows, total }
}

fn nodes(counts: &Counts) -> Table {
    let mut rows = vec![row(&["Datacenter", "Count"], &[])];
    rows.extend(counts.iter().map(|(name, it)| row(&[name], &[it.nodes])));
    Table { title: "Nodes", rows, total: row(&["Total"], &[sum(counts, |it| it.nodes)]) }
}

fn in_mesh(counts: &Counts) -> Table {
    let mut rows = vec![row(&["Datacenter", "Type", "Service instances"], &[])];
    for (name, usage) in counts {
        rows.extend(usage.connect_service_instances.iter().map(|(kind, count)| row(&[name, kind], &[*count])));
    }
    let total = row(&["Total", ""], &[sum(counts, |it| it.connect_service_instances.values().sum())]);
    Table { title: "Connect Services", rows, total }
}
