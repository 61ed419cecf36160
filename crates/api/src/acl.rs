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

/// An ACL token: a secret, and the permissions of whoever sends it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    rename = "struct { ExpirationTTL interface {}; Hash string; *structs.Alias }",
    rename_all = "PascalCase",
    default
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Token"))]
pub struct Token {
    /// Its public id, a UUID. Random unless it is given at creation.
    #[serde(rename = "AccessorID")]
    pub accessor_id: String,
    /// What its holder sends, a UUID. Random unless it is given at creation. Shown as `<hidden>` without `acl:write`.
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
    /// Grants what an instance of each of these services needs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub service_identities: Vec<ServiceIdentity>,
    /// Grants what the agent of each of these nodes needs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub node_identities: Vec<NodeIdentity>,
    /// Built-in templates of rules, filled in.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub templated_policies: Vec<TemplatedPolicy>,
    /// Only for old clients; it must be empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub rules: String,
    /// Whether it is valid only in the datacenter that issued it. It can't be changed.
    pub local: bool,
    /// The auth method that issued it, if it came from a login.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub auth_method: String,
    /// When it expires: 1 minute to 24 hours after its creation, or never. It can't be changed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expiration_time: Option<Time>,
    /// Instead of `ExpirationTime`: how long after its creation it expires. Only in requests.
    #[serde(rename = "ExpirationTTL", skip_serializing_if = "is_zero")]
    #[serde(serialize_with = "duration_ns", deserialize_with = "duration")]
    #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Nanoseconds"))]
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TokenSummary"))]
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
    /// Never set.
    #[serde(skip_serializing_if = "is_false")]
    pub legacy: bool,
}

/// A token with all that decides its permissions.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
    /// The `acl.default_policy` of the agent that answered.
    #[serde(rename = "AgentACLDefaultPolicy")]
    pub agent_default_policy: String,
    /// That agent's `acl.down_policy`.
    #[serde(rename = "AgentACLDownPolicy")]
    pub agent_down_policy: String,
    /// That agent's name.
    pub resolved_by_agent: String,
}

/// Refers to a policy or a role. In a request, one of the two fields is enough.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLTokenPolicyLink", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AclLink"))]
pub struct Link {
    /// The id of the policy or role.
    #[serde(rename = "ID")]
    pub id: String,
    /// Its name.
    pub name: String,
}

/// The permissions to register a service with its sidecar, and to discover all services and nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLServiceIdentity", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "ServiceIdentity"))]
pub struct ServiceIdentity {
    /// The service's name.
    pub service_name: String,
    /// The datacenters in which it applies; empty for all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
}

/// The permissions to register a node, and to discover all services.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLNodeIdentity", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "NodeIdentity"))]
pub struct NodeIdentity {
    /// The node's name.
    pub node_name: String,
    /// The datacenter in which it applies.
    pub datacenter: String,
}

/// A built-in template of rules, filled in.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLTemplatedPolicy", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TemplatedPolicy"))]
pub struct TemplatedPolicy {
    /// Ignored.
    #[serde(rename = "TemplateID", skip_serializing_if = "String::is_empty")]
    pub template_id: String,
    /// The template's name, such as `builtin/service`.
    pub template_name: String,
    /// What it is filled in with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub template_variables: Option<TemplateVariables>,
    /// The datacenters in which it applies; empty for all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
}

/// What a template of rules is filled in with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLTemplatedPolicyVariables", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "TemplateVariables"))]
pub struct TemplateVariables {
    /// The name of a service, a node or a gateway.
    pub name: String,
}

/// A built-in template of rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "PolicyTemplate"))]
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

/// A named set of ACL rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "struct { Hash string; *structs.Alias }", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Policy"))]
pub struct Policy {
    /// Its id. Leave it out to create a policy.
    #[serde(rename = "ID")]
    pub id: String,
    /// Its unique name: up to 128 letters, digits, `-` and `_`, with at most one slash among them.
    pub name: String,
    /// For people to read.
    pub description: String,
    /// Its rules, in HCL or JSON.
    pub rules: String,
    /// The datacenters in which it applies; empty for all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
    /// A digest of its content, in base64. Ignored in requests.
    pub hash: String,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
}

/// A policy without its rules.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "PolicySummary"))]
pub struct PolicyStub {
    /// Its id.
    #[serde(rename = "ID")]
    pub id: String,
    /// Its name.
    pub name: String,
    /// For people to read.
    pub description: String,
    /// The datacenters in which it applies; `null` for all.
    pub datacenters: Option<Vec<String>>,
    /// A digest of its content, in base64. Ignored in requests.
    pub hash: String,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
}

/// A named set of policies and identities, which tokens can share.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "struct { Hash string; *structs.Alias }", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Role"))]
pub struct Role {
    /// Its id. Leave it out to create a role.
    #[serde(rename = "ID")]
    pub id: String,
    /// Its unique name.
    pub name: String,
    /// For people to read.
    pub description: String,
    /// Its policies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub policies: Vec<Link>,
    /// Grants what an instance of each of these services needs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub service_identities: Vec<ServiceIdentity>,
    /// Grants what the agent of each of these nodes needs.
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

/// A third party whose credentials can be exchanged for a token.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "struct { MaxTokenTTL interface {}; *structs.Alias }", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AuthMethod"))]
pub struct AuthMethod {
    /// How long its tokens last, from 1 minute to 24 hours. By default they don't expire.
    #[serde(rename = "MaxTokenTTL", skip_serializing_if = "is_zero")]
    #[serde(serialize_with = "duration_text", deserialize_with = "duration")]
    #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Duration"))]
    pub max_token_ttl: GoDuration,
    /// Its name.
    pub name: String,
    /// The kind of credentials that it takes. It can't be changed.
    #[serde(rename = "Type")]
    pub kind: String,
    /// A name for people to read.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub display_name: String,
    /// For people to read.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// Whether its tokens are valid only in this datacenter, which is the default, or in all.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub token_locality: String,
    /// Its settings, which depend on its type.
    pub config: Option<serde_json::Map<String, serde_json::Value>>,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
}

/// An auth method without its settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AuthMethodSummary"))]
pub struct AuthMethodStub {
    /// How long its tokens last, if they expire.
    #[serde(rename = "MaxTokenTTL", skip_serializing_if = "is_zero")]
    #[serde(serialize_with = "duration_text", deserialize_with = "duration")]
    #[cfg_attr(feature = "schema", schemars(with = "crate::schema::Duration"))]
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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "BindingRule"))]
pub struct BindingRule {
    /// Its id. Leave it out to create a rule.
    #[serde(rename = "ID")]
    pub id: String,
    /// For people to read.
    pub description: String,
    /// The name of its auth method.
    pub auth_method: String,
    /// A filter over the verified identity, such as `"admins" in list.groups`. Empty matches everybody.
    pub selector: String,
    /// What is granted: the identity of a service or a node, a role, a policy or a templated policy.
    pub bind_type: String,
    /// The name of what is granted. It may contain variables, such as `${value.user}` or `${serviceaccount.name}`.
    pub bind_name: String,
    /// The variables of a templated policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bind_vars: Option<TemplateVariables>,
    /// The index at which it was created.
    pub create_index: u64,
    /// The index of its last update.
    pub modify_index: u64,
}

/// Credentials to exchange for a token.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLLoginParams", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "Login"))]
pub struct Login {
    /// The name of the auth method.
    pub auth_method: String,
    /// The JWT, or the token of a Kubernetes service account.
    pub bearer_token: String,
    /// Goes into the description of the token.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub meta: BTreeMap<String, String>,
}

/// The start of a login with a browser.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLOIDCAuthURLParams", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "OidcAuthUrlRequest"))]
pub struct OidcAuthUrlRequest {
    /// The name of the auth method.
    pub auth_method: String,
    /// Where the provider sends the browser afterwards. It must be among the method's `AllowedRedirectURIs`.
    #[serde(rename = "RedirectURI")]
    pub redirect_uri: String,
    /// A secret that the callback must repeat.
    pub client_nonce: String,
    /// Goes into the description of the token.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub meta: BTreeMap<String, String>,
}

/// Where a login with a browser continues.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct OidcAuthUrl {
    /// Where to log in with a browser.
    #[serde(rename = "AuthURL")]
    pub auth_url: String,
}

/// The end of a login with a browser.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLOIDCCallbackParams", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "OidcCallback"))]
pub struct OidcCallback {
    /// The name of the auth method.
    pub auth_method: String,
    /// The `state` that the provider sent back.
    pub state: String,
    /// The `code` that the provider sent back.
    pub code: String,
    /// The `ClientNonce` with which the login started.
    pub client_nonce: String,
    /// Added to the `Meta` with which the login started.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub meta: BTreeMap<String, String>,
}

/// The choice of the first token's secret.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "api.BootstrapRequest", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "BootstrapRequest"))]
pub struct BootstrapRequest {
    /// A UUID; random by default.
    pub bootstrap_secret: String,
}

/// The first management token.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "BootstrapToken"))]
pub struct Bootstrapped {
    /// The same as `SecretID`, for old clients.
    #[serde(rename = "ID")]
    pub id: String,
    /// The first management token.
    #[serde(flatten)]
    pub token: Token,
}

/// How far a datacenter has copied the ACLs of the primary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AclReplication"))]
pub struct ReplicationStatus {
    /// Whether this datacenter copies ACLs from another.
    pub enabled: bool,
    /// Whether it is doing so now.
    pub running: bool,
    /// The datacenter that it copies from.
    pub source_datacenter: String,
    /// `tokens` if global tokens are copied too, or else `policies`.
    pub replication_type: String,
    /// The index up to which policies were copied.
    pub replicated_index: u64,
    /// The index up to which roles were copied.
    pub replicated_role_index: u64,
    /// The index up to which tokens were copied.
    pub replicated_token_index: u64,
    /// When copying last worked; the year 1 if it never has.
    pub last_success: Time,
    /// When it last failed; the year 1 if it never has.
    pub last_error: Time,
    /// Why it failed.
    pub last_error_message: String,
}

/// A permission to check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "structs.ACLAuthorizationRequest", rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AuthorizationRequest"))]
pub struct AuthorizationRequest {
    /// The kind of resource, such as `key`.
    pub resource: String,
    /// The resource's name, if its kind has names.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub segment: String,
    /// The kind of access. Only keys have `list`.
    pub access: String,
}

/// A permission that was checked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Authorization {
    /// The question.
    #[serde(flatten)]
    pub request: AuthorizationRequest,
    /// Whether the token has it.
    pub allow: bool,
}

/// A token for an agent's own use.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename = "api.AgentToken", rename_all = "PascalCase")]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(rename = "AgentToken"))]
pub struct AgentToken {
    /// The secret; `""` to remove it.
    pub token: String,
}
