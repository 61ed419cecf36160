//! Tokens, policies, roles and the ways of logging in: `/v1/acl`.
//!
//! One type serves as request and answer, since clients send back what they have read. Types that hold a secret or
//! credentials have no `Debug`. Templated policies and a given bootstrap secret come from newer clients; they are left
//! out when empty, so that answers are those of Consul 1.13.9 unless somebody uses them.

use std::collections::BTreeMap;

use quorate_base::duration::GoDuration;
use serde::{Deserialize, Serialize};

pub use crate::time::Time;
use crate::wire::{duration, duration_ns, duration_text, is_false, is_zero};

/// A token, as it is sent and read.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    rename = "struct { ExpirationTTL interface {}; Hash string; *structs.Alias }",
    rename_all = "PascalCase",
    default
)]
pub struct Token {
    /// Its public id.
    #[serde(rename = "AccessorID")]
    pub accessor_id: String,
    /// What its holder sends; `<hidden>` for those who may only read ACLs.
    #[serde(rename = "SecretID")]
    pub secret_id: String,
    /// For people to read.
    pub description: String,
    /// Its policies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<Link>,
    /// Its roles.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<Link>,
    /// The services that it stands for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub service_identities: Vec<ServiceIdentity>,
    /// The nodes that it stands for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub node_identities: Vec<NodeIdentity>,
    /// Built-in templates of rules, filled in.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub templated_policies: Vec<TemplatedPolicy>,
    /// The rules of a legacy token, from before Consul 1.4.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub rules: String,
    /// Whether it is valid only in the datacenter that issued it.
    pub local: bool,
    /// The auth method that issued it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub auth_method: String,
    /// When it expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiration_time: Option<Time>,
    /// In a request, how long after its creation it expires.
    #[serde(rename = "ExpirationTTL", skip_serializing_if = "is_zero")]
    #[serde(serialize_with = "duration_ns", deserialize_with = "duration")]
    pub expiration_ttl: GoDuration,
    /// When it was created.
    pub create_time: Time,
    /// A digest of its content, in base64. Ignored in requests.
    pub hash: String,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
}

/// A token as it is listed.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TokenStub {
    /// Its public id.
    #[serde(rename = "AccessorID")]
    pub accessor_id: String,
    /// What its holder sends; `<hidden>` for those who may only read ACLs.
    #[serde(rename = "SecretID")]
    pub secret_id: String,
    /// For people to read.
    pub description: String,
    /// Its policies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<Link>,
    /// Its roles.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<Link>,
    /// The services that it stands for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub service_identities: Vec<ServiceIdentity>,
    /// The nodes that it stands for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub node_identities: Vec<NodeIdentity>,
    /// Built-in templates of rules, filled in.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub templated_policies: Vec<TemplatedPolicy>,
    /// Whether it is valid only in the datacenter that issued it.
    pub local: bool,
    /// The auth method that issued it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub auth_method: String,
    /// When it expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiration_time: Option<Time>,
    /// When it was created.
    pub create_time: Time,
    /// A digest of its content, in base64. Ignored in requests.
    pub hash: String,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
    /// Whether it has rules of its own, as before Consul 1.4.
    #[serde(skip_serializing_if = "is_false")]
    pub legacy: bool,
}

/// A token with all that decides its rights: the answer to `?expanded`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ExpandedToken {
    /// The token.
    #[serde(flatten)]
    pub token: Token,
    /// Its policies, those of its roles and those that its identities stand for.
    pub expanded_policies: Option<Vec<Policy>>,
    /// Its roles.
    pub expanded_roles: Option<Vec<Role>>,
    /// Always `null`: there are no namespaces.
    #[serde(rename = "NamespaceDefaultPolicyIDs")]
    pub namespace_default_policy_ids: Option<Vec<String>>,
    /// Always `null`: there are no namespaces.
    #[serde(rename = "NamespaceDefaultRoleIDs")]
    pub namespace_default_role_ids: Option<Vec<String>>,
    /// The `default_policy` of the server that answered.
    #[serde(rename = "AgentACLDefaultPolicy")]
    pub agent_default_policy: String,
    /// Its `down_policy`.
    #[serde(rename = "AgentACLDownPolicy")]
    pub agent_down_policy: String,
    /// Its name.
    pub resolved_by_agent: String,
}

/// Refers to a policy or a role. In a request, one of the two fields is enough.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLTokenPolicyLink", rename_all = "PascalCase", default)]
pub struct Link {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: String,
    /// Its name.
    pub name: String,
}

/// The right to register a service and to discover others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLServiceIdentity", rename_all = "PascalCase", default)]
pub struct ServiceIdentity {
    /// The service's name.
    pub service_name: String,
    /// Where it holds; empty for everywhere.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
}

/// The right to register a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLNodeIdentity", rename_all = "PascalCase", default)]
pub struct NodeIdentity {
    /// The node's name.
    pub node_name: String,
    /// Where it holds.
    pub datacenter: String,
}

/// A built-in template of rules, filled in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLTemplatedPolicy", rename_all = "PascalCase", default)]
pub struct TemplatedPolicy {
    /// The template's id, which newer servers add. Ignored in requests.
    #[serde(rename = "TemplateID", skip_serializing_if = "String::is_empty")]
    pub template_id: String,
    /// The template's name, such as `builtin/service`.
    pub template_name: String,
    /// What it is filled in with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub template_variables: Option<TemplateVariables>,
    /// Where it holds; empty for everywhere.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
}

/// What a template is filled in with. Also the body of `templated-policy/preview`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLTemplatedPolicyVariables", rename_all = "PascalCase", default)]
pub struct TemplateVariables {
    /// The name of a service, a node or a gateway.
    pub name: String,
}

/// A built-in template, as `templated-policy/name` and `templated-policies` show it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Template {
    /// Its name.
    pub template_name: String,
    /// The JSON schema of its variables; empty if it has none.
    pub schema: String,
    /// Its rules, with `{{.Name}}` for the variable.
    pub template: String,
    /// For people to read.
    pub description: String,
}

/// A policy, as it is sent and read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "struct { Hash string; *structs.Alias }", rename_all = "PascalCase", default)]
pub struct Policy {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: String,
    /// Its name.
    pub name: String,
    /// For people to read.
    pub description: String,
    /// Its rules, in HCL or JSON.
    pub rules: String,
    /// Where it holds; empty for everywhere.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
    /// A digest of its content, in base64. Ignored in requests.
    pub hash: String,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
}

/// A policy as it is listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PolicyStub {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: String,
    /// Its name.
    pub name: String,
    /// For people to read.
    pub description: String,
    /// Where it holds; `null` for everywhere.
    pub datacenters: Option<Vec<String>>,
    /// A digest of its content, in base64. Ignored in requests.
    pub hash: String,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
}

/// A role, as it is sent, read and listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "struct { Hash string; *structs.Alias }", rename_all = "PascalCase", default)]
pub struct Role {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: String,
    /// Its name.
    pub name: String,
    /// For people to read.
    pub description: String,
    /// Its policies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<Link>,
    /// The services that it stands for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub service_identities: Vec<ServiceIdentity>,
    /// The nodes that it stands for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub node_identities: Vec<NodeIdentity>,
    /// Built-in templates of rules, filled in.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub templated_policies: Vec<TemplatedPolicy>,
    /// A digest of its content, in base64. Ignored in requests.
    pub hash: String,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
}

/// An auth method, as it is sent and read.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "struct { MaxTokenTTL interface {}; *structs.Alias }", rename_all = "PascalCase", default)]
pub struct AuthMethod {
    /// How long its tokens last; zero for ever.
    #[serde(rename = "MaxTokenTTL", skip_serializing_if = "is_zero")]
    #[serde(serialize_with = "duration_text", deserialize_with = "duration")]
    pub max_token_ttl: GoDuration,
    /// Its name.
    pub name: String,
    /// `jwt`, `oidc` or `kubernetes`.
    #[serde(rename = "Type")]
    pub kind: String,
    /// A name for people to read.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub display_name: String,
    /// For people to read.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// `global` if its tokens are valid in all datacenters; otherwise `local` or empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub token_locality: String,
    /// Its settings, which depend on its type.
    pub config: Option<serde_json::Map<String, serde_json::Value>>,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
}

/// An auth method as it is listed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct AuthMethodStub {
    /// How long its tokens last; zero for ever.
    #[serde(rename = "MaxTokenTTL", skip_serializing_if = "is_zero")]
    #[serde(serialize_with = "duration_text", deserialize_with = "duration")]
    pub max_token_ttl: GoDuration,
    /// Its name.
    pub name: String,
    /// `jwt`, `oidc` or `kubernetes`.
    #[serde(rename = "Type")]
    pub kind: String,
    /// A name for people to read.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub display_name: String,
    /// For people to read.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// `global` if its tokens are valid in all datacenters; otherwise `local` or empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub token_locality: String,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
}

/// Says what those who log in with an auth method are granted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLBindingRule", rename_all = "PascalCase", default)]
pub struct BindingRule {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: String,
    /// For people to read.
    pub description: String,
    /// The name of its auth method.
    pub auth_method: String,
    /// A filter over the verified identity; empty for all.
    pub selector: String,
    /// What is granted: `service`, `node`, `role`, `policy` or `templated-policy`.
    pub bind_type: String,
    /// The name of what is granted.
    pub bind_name: String,
    /// The variables of a templated policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bind_vars: Option<TemplateVariables>,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
}

/// The body of `POST /v1/acl/login`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLLoginParams", rename_all = "PascalCase", default)]
pub struct Login {
    /// The name of the auth method.
    pub auth_method: String,
    /// The credentials for it.
    pub bearer_token: String,
    /// Goes into the description of the token.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub meta: BTreeMap<String, String>,
}

/// The body of `POST /v1/acl/oidc/auth-url`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLOIDCAuthURLParams", rename_all = "PascalCase", default)]
pub struct OidcAuthUrlRequest {
    /// The name of the auth method.
    pub auth_method: String,
    /// Where the provider sends the browser afterwards.
    #[serde(rename = "RedirectURI")]
    pub redirect_uri: String,
    /// A secret that the callback must repeat.
    pub client_nonce: String,
    /// Goes into the description of the token.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub meta: BTreeMap<String, String>,
}

/// The answer to that.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct OidcAuthUrl {
    /// Where to log in with a browser.
    #[serde(rename = "AuthURL")]
    pub auth_url: String,
}

/// The body of `POST /v1/acl/oidc/callback`, which is answered with a [`Token`].
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLOIDCCallbackParams", rename_all = "PascalCase", default)]
pub struct OidcCallback {
    /// The name of the auth method.
    pub auth_method: String,
    /// The `state` that the provider sent back.
    pub state: String,
    /// The `code` that it sent.
    pub code: String,
    /// The nonce of the first request.
    pub client_nonce: String,
    /// Added to that of the first request.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub meta: BTreeMap<String, String>,
}

/// The body of `PUT /v1/acl/bootstrap`, which may be left out.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "api.BootstrapRequest", rename_all = "PascalCase", default)]
pub struct BootstrapRequest {
    /// The secret of the first token; empty for a random one.
    pub bootstrap_secret: String,
}

/// The answer to that.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Bootstrapped {
    /// The secret again, for clients from before Consul 1.4.
    #[serde(rename = "ID")]
    pub id: String,
    /// The first management token.
    #[serde(flatten)]
    pub token: Token,
}

/// The answer of `GET /v1/acl/replication`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ReplicationStatus {
    /// Whether this datacenter copies ACLs from another.
    pub enabled: bool,
    /// Whether it is doing so now.
    pub running: bool,
    /// From which.
    pub source_datacenter: String,
    /// `policies` or `tokens`.
    pub replication_type: String,
    /// The index up to which policies were copied.
    pub replicated_index: u64,
    /// The index up to which roles were copied.
    pub replicated_role_index: u64,
    /// The index up to which tokens were copied.
    pub replicated_token_index: u64,
    /// When that last worked.
    pub last_success: Time,
    /// When it last failed.
    pub last_error: Time,
    /// Why.
    pub last_error_message: String,
}

/// One question in the body of `POST /v1/internal/acl/authorize`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLAuthorizationRequest", rename_all = "PascalCase", default)]
pub struct AuthorizationRequest {
    /// The kind of resource, such as `key`.
    pub resource: String,
    /// Its name.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub segment: String,
    /// `read`, `list` or `write`.
    pub access: String,
}

/// The answer to one such question.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Authorization {
    /// The question.
    #[serde(flatten)]
    pub request: AuthorizationRequest,
    /// Whether the caller may.
    pub allow: bool,
}

/// The body of `PUT /v1/agent/token/KIND`.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "api.AgentToken", rename_all = "PascalCase", default)]
pub struct AgentToken {
    /// The secret.
    pub token: String,
}
