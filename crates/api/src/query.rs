//! Prepared queries: `/v1/query`.

use serde::{Deserialize, Serialize};

use crate::catalog::TextMap;
use crate::health::HealthEntry;

/// A prepared query, as it is sent and listed. It has no `Debug`, because it may contain a token.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.PreparedQuery", rename_all = "PascalCase", default)]
pub struct PreparedQuery {
    /// Its id; empty when it is created.
    #[serde(rename = "ID")]
    pub id: String,
    /// Its name or, for a template, a prefix of names.
    pub name: String,
    /// The session that it ends with.
    pub session: String,
    /// The token that it runs with.
    pub token: String,
    /// What makes it a template.
    pub template: Template,
    /// What it looks for.
    pub service: ServiceQuery,
    /// How DNS answers it.
    #[serde(rename = "DNS")]
    pub dns: Dns,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
}

/// What makes a query a template.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.QueryTemplateOptions", rename_all = "PascalCase", default)]
pub struct Template {
    /// `name_prefix_match`, or empty.
    #[serde(rename = "Type")]
    pub kind: String,
    /// The expression whose groups `${match(N)}` stands for.
    pub regexp: String,
    /// Whether to drop tags that are empty once they are filled in.
    pub remove_empty_tags: bool,
}

/// What a query looks for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ServiceQuery", rename_all = "PascalCase", default)]
pub struct ServiceQuery {
    /// The service's name.
    pub service: String,
    /// Where else to look.
    pub failover: Failover,
    /// Whether a warning rules an instance out.
    pub only_passing: bool,
    /// Checks that rule nothing out.
    #[serde(rename = "IgnoreCheckIDs")]
    pub ignore_check_ids: Option<Vec<String>>,
    /// A node's name, `_agent` or `_ip`.
    pub near: String,
    /// Required tags, and excluded ones after a `!`.
    pub tags: Option<Vec<String>>,
    /// Required metadata of nodes.
    pub node_meta: Option<TextMap>,
    /// Required metadata of instances.
    pub service_meta: Option<TextMap>,
    /// Whether to look in the service mesh.
    pub connect: bool,
    /// The peered cluster to look in.
    pub peer_name: String,
}

/// Where a query looks if its own datacenter has no healthy instance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.QueryFailoverOptions", rename_all = "PascalCase", default)]
pub struct Failover {
    /// In this many of the nearest datacenters.
    pub nearest_n: i64,
    /// Then in these.
    pub datacenters: Option<Vec<String>>,
    /// Or in these places instead.
    pub targets: Option<Vec<FailoverTarget>>,
}

/// A place to fail over to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.QueryFailoverTarget", rename_all = "PascalCase", default)]
pub struct FailoverTarget {
    /// A peered cluster, as Consul 1.13 calls it.
    pub peer_name: String,
    /// A peered cluster, as newer clients call it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub peer: String,
    /// A datacenter.
    pub datacenter: String,
    /// A partition, from newer clients.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub partition: String,
    /// A namespace, from newer clients.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
}

/// How DNS answers a query.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.QueryDNSOptions", default)]
pub struct Dns {
    /// The time-to-live in Go's format; empty for that of the service.
    #[serde(rename = "TTL")]
    pub ttl: String,
}

/// The answer to creating a query.
#[derive(Clone, Debug, Serialize)]
pub struct Created {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: String,
}

/// The answer of `explain`.
#[derive(Clone, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Explained {
    /// The query, filled in if it is a template.
    pub query: PreparedQuery,
    /// How fresh it is.
    #[serde(flatten)]
    pub meta: Meta,
}

/// The answer of `execute`.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Executed<'a> {
    /// The service that was looked for.
    pub service: &'a str,
    /// Its instances.
    pub nodes: Vec<HealthEntry<'a>>,
    /// How DNS would answer.
    #[serde(rename = "DNS")]
    pub dns: Dns,
    /// The datacenter that they are in; empty for a peered cluster.
    pub datacenter: &'a str,
    /// The peered cluster that they are in.
    pub peer_name: &'a str,
    /// How many other places were tried.
    pub failovers: u32,
    /// How fresh the answer is.
    #[serde(flatten)]
    pub meta: Meta,
}

/// What those two answers repeat of their headers.
#[derive(Clone, Copy, Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Meta {
    /// The answer's index.
    pub index: u64,
    /// The time since the server heard from the leader, in nanoseconds.
    pub last_contact: u64,
    /// Whether it knows a leader.
    pub known_leader: bool,
    /// `leader`, `consistent` or `stale`.
    pub consistency_level: &'static str,
    /// Always false.
    pub not_modified: bool,
    /// Always 0.
    pub backend: u8,
    /// Whether something was left out for lack of rights.
    #[serde(rename = "ResultsFilteredByACLs")]
    pub results_filtered_by_acls: bool,
}
