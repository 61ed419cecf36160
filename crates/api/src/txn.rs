//! Transactions: `/v1/txn`.
//!
//! Consul decodes the operations into the types of its client module instead of those of the catalog. So services and
//! checks have a slightly different format here than in a registration.

use std::borrow::Cow;
use std::collections::BTreeMap;

use quorate_base::duration::GoDuration;
use serde::{Deserialize, Serialize};

use crate::catalog::{Node, NodeService};
use crate::check::{CheckDefinition, HealthCheck};
use crate::kept::Kept;
use crate::kv::{Bytes64, KvPair};
pub use crate::service::{TxnServiceEntry, TxnWeights};
use crate::wire::{DurationInput, duration_text, is_false, is_zero};

/// The body of `PUT /v1/txn`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename = "api.TxnOps")]
pub struct TxnOperations(pub Vec<TxnOperation>);

/// One operation. Set exactly one of the fields.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename = "api.TxnOp", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TxnOperation"))]
pub struct TxnOperation {
    /// An operation on keys.
    #[serde(rename = "KV", skip_serializing_if = "Option::is_none")]
    pub kv: Option<TxnKv>,
    /// An operation on a node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<TxnNode>,
    /// An operation on an instance.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service: Option<TxnService>,
    /// An operation on a check.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check: Option<TxnCheck>,
}

/// An operation on a key or on all keys under a prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "api.KVTxnOp", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TxnKv"))]
pub struct TxnKv {
    /// What to do.
    pub verb: String,
    /// The key or prefix.
    pub key: String,
    /// The value that `set`, `cas`, `lock` and `unlock` write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Bytes64<'static>>,
    /// A number for the client's own use.
    #[serde(skip_serializing_if = "is_zero")]
    pub flags: u64,
    /// The `ModifyIndex` that `cas`, `check-index` and `delete-cas` expect.
    #[serde(skip_serializing_if = "is_zero")]
    pub index: u64,
    /// The session that `lock`, `unlock` and `check-session` name.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub session: String,
    /// A namespace; only the default exists.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// A partition; only the default exists.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub partition: String,
}

/// An operation on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "api.NodeTxnOp", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TxnNode"))]
pub struct TxnNode {
    /// What to do.
    pub verb: String,
    /// The node; `cas` and `delete-cas` compare its `ModifyIndex`.
    pub node: Node<'static>,
}

/// An operation on an instance.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename = "api.ServiceTxnOp", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TxnService"))]
pub struct TxnService {
    /// What to do.
    pub verb: String,
    /// The node's name.
    pub node: String,
    /// The instance; `cas` and `delete-cas` compare its `ModifyIndex`.
    pub service: TxnServiceEntry,
}

/// An operation on a check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "api.CheckTxnOp", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TxnCheck"))]
pub struct TxnCheck {
    /// What to do.
    pub verb: String,
    /// The check; `cas` and `delete-cas` compare its `ModifyIndex`.
    pub check: TxnCheckEntry,
}

/// A check in a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "api.HealthCheck", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TxnCheckEntry"))]
pub struct TxnCheckEntry {
    /// The node's name.
    pub node: String,
    /// Unique on its node.
    #[serde(rename = "CheckID")]
    pub check_id: String,
    /// A human-readable name.
    pub name: String,
    /// Its status; `critical` by default.
    pub status: String,
    /// A human-readable description.
    pub notes: String,
    /// The output of the last run.
    pub output: String,
    /// The instance that it checks; empty for the node.
    #[serde(rename = "ServiceID")]
    pub service_id: String,
    /// Ignored.
    pub service_name: String,
    /// Ignored.
    pub service_tags: Vec<String>,
    /// The type of the check.
    #[serde(rename = "Type")]
    pub kind: String,
    /// A namespace; only the default exists.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// A partition; only the default exists.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub partition: String,
    /// The port that exposes it through a proxy.
    pub exposed_port: i64,
    /// Must be empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub peer_name: String,
    /// How an outside monitor should run it.
    pub definition: TxnCheckDefinition,
    /// Ignored.
    #[serde(skip_serializing_if = "is_zero")]
    pub create_index: u64,
    /// The index that `cas` and `delete-cas` compare.
    #[serde(skip_serializing_if = "is_zero")]
    pub modify_index: u64,
}

impl TxnCheckEntry {
    /// Converts the check to the catalog's format.
    pub fn into_check(self) -> Result<HealthCheck<'static>, serde_json::Error> {
        Ok(HealthCheck {
            node: self.node.into(),
            check_id: self.check_id.into(),
            name: self.name.into(),
            status: self.status.into(),
            notes: self.notes.into(),
            output: self.output.into(),
            service_id: self.service_id.into(),
            service_name: self.service_name.into(),
            service_tags: Some(self.service_tags.into()),
            kind: self.kind.into(),
            exposed_port: self.exposed_port,
            peer_name: self.peer_name.into(),
            definition: Kept::new(&self.definition.into_definition())?,
            create_index: self.create_index,
            modify_index: self.modify_index,
            ..HealthCheck::default()
        })
    }
}

/// How a check in a transaction is run. The catalog only stores this.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    rename(deserialize = "struct { IntervalDuration interface {}; TimeoutDuration interface {}; \
        DeregisterCriticalServiceAfterDuration interface {}; *api.Alias }"),
    rename_all = "PascalCase",
    default
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TxnCheckDefinition"))]
pub struct TxnCheckDefinition {
    /// How often it runs.
    #[serde(deserialize_with = "readable", serialize_with = "duration_text", skip_serializing_if = "is_zero")]
    #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Duration"))]
    pub interval: GoDuration,
    /// How long it may take.
    #[serde(deserialize_with = "readable", serialize_with = "duration_text", skip_serializing_if = "is_zero")]
    #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Duration"))]
    pub timeout: GoDuration,
    /// How long the instance may be critical before it is deregistered.
    #[serde(deserialize_with = "readable", serialize_with = "duration_text", skip_serializing_if = "is_zero")]
    #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Duration"))]
    pub deregister_critical_service_after: GoDuration,
    /// The newer name of `Interval`.
    #[serde(deserialize_with = "present", skip_serializing)]
    #[cfg_attr(feature = "schema", schemars(skip))]
    pub interval_duration: Option<GoDuration>,
    /// The newer name of `Timeout`.
    #[serde(deserialize_with = "present", skip_serializing)]
    #[cfg_attr(feature = "schema", schemars(skip))]
    pub timeout_duration: Option<GoDuration>,
    /// The newer name of `DeregisterCriticalServiceAfter`.
    #[serde(deserialize_with = "present", skip_serializing)]
    #[cfg_attr(feature = "schema", schemars(skip))]
    pub deregister_critical_service_after_duration: Option<GoDuration>,
    /// The URL to ask.
    #[serde(rename = "HTTP", skip_serializing_if = "String::is_empty")]
    pub http: String,
    /// Headers to send.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub header: BTreeMap<String, Vec<String>>,
    /// The HTTP method.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub method: String,
    /// The body to send.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub body: String,
    /// The name to expect in the certificate.
    #[serde(rename = "TLSServerName", skip_serializing_if = "String::is_empty")]
    pub tls_server_name: String,
    /// Whether the certificate is not verified.
    #[serde(rename = "TLSSkipVerify", skip_serializing_if = "is_false")]
    pub tls_skip_verify: bool,
    /// The address to connect to.
    #[serde(rename = "TCP", skip_serializing_if = "String::is_empty")]
    pub tcp: String,
    /// The address to send a datagram to.
    #[serde(rename = "UDP", skip_serializing_if = "String::is_empty")]
    pub udp: String,
    /// The gRPC endpoint to ask.
    #[serde(rename = "GRPC", skip_serializing_if = "String::is_empty")]
    pub grpc: String,
    /// Whether `GRPC` uses TLS.
    #[serde(rename = "GRPCUseTLS", skip_serializing_if = "is_false")]
    pub grpc_use_tls: bool,
}

impl TxnCheckDefinition {
    /// Converts the definition to the catalog's format.
    pub fn into_definition(self) -> CheckDefinition {
        CheckDefinition {
            interval: self.interval_duration.unwrap_or(self.interval),
            timeout: self.timeout_duration.unwrap_or(self.timeout),
            deregister_critical_service_after: self
                .deregister_critical_service_after_duration
                .unwrap_or(self.deregister_critical_service_after),
            http: self.http,
            tls_server_name: self.tls_server_name,
            tls_skip_verify: self.tls_skip_verify,
            header: self.header,
            method: self.method,
            body: self.body,
            tcp: self.tcp,
            udp: self.udp,
            grpc: self.grpc,
            grpc_use_tls: self.grpc_use_tls,
            ..CheckDefinition::default()
        }
    }
}

/// A duration in Go's format or in nanoseconds, and nothing else.
fn readable<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<GoDuration, D::Error> {
    match DurationInput::deserialize(deserializer)? {
        DurationInput::Absent => Err(serde::de::Error::custom("a duration is a number or a text")),
        input => Ok(input.nanoseconds()),
    }
}

/// An optional duration.
fn present<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<GoDuration>, D::Error> {
    match DurationInput::deserialize(deserializer)? {
        DurationInput::Absent => Ok(None),
        input => Ok(Some(input.nanoseconds())),
    }
}

/// The result of one operation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TxnResult<'a> {
    /// A key. Writes return it without its value.
    #[serde(rename = "KV")]
    Kv(KvPair<'a>),
    /// A node.
    Node(Node<'a>),
    /// A service.
    Service(NodeService<'a>),
    /// A check.
    Check(HealthCheck<'a>),
}

/// Why an operation failed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TxnError<'a> {
    /// The index of the operation, from 0.
    pub op_index: usize,
    /// The reason.
    pub what: Cow<'a, str>,
}

/// The answer to a transaction that writes. Exactly one of the two fields is present; the other is `null`. The type of
/// the results is generic, so that a server does not have to collect millions of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, bound(deserialize = "Results: Deserialize<'de>"))]
pub struct TxnResponse<'a, Results = Vec<TxnResult<'a>>> {
    /// The results, in order; deletes have none.
    pub results: Option<Results>,
    /// The errors.
    pub errors: Option<Vec<TxnError<'a>>>,
}

impl<Results> Default for TxnResponse<'_, Results> {
    fn default() -> Self {
        Self { results: None, errors: None }
    }
}

/// The answer to a transaction that only reads, which has the metadata of a read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", bound(deserialize = "Results: Deserialize<'de>"))]
pub struct TxnReadResponse<'a, Results = Vec<TxnResult<'a>>> {
    /// The answer itself.
    #[serde(flatten)]
    pub response: TxnResponse<'a, Results>,
    /// The index of the answer.
    pub index: u64,
    /// How old the state may be, in nanoseconds.
    pub last_contact: u64,
    /// Whether a leader is known.
    pub known_leader: bool,
    /// Always empty.
    pub consistency_level: Cow<'a, str>,
    /// Always false.
    pub not_modified: bool,
    /// Always 0.
    pub backend: u8,
    /// Whether ACLs removed something from the results.
    #[serde(rename = "ResultsFilteredByACLs")]
    pub results_filtered_by_acls: bool,
}

impl<Results> Default for TxnReadResponse<'_, Results> {
    fn default() -> Self {
        Self {
            response: TxnResponse::default(),
            index: 0,
            last_contact: 0,
            known_leader: false,
            consistency_level: Cow::default(),
            not_modified: false,
            backend: 0,
            results_filtered_by_acls: false,
        }
    }
}
