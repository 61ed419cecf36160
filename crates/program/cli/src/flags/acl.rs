//! The flags of `acl`, except those of auth methods and binding rules.

use clap::{Args, Subcommand, ValueEnum};
use quorate_base::duration::GoDuration;

use super::{AgentFlags, HttpFlags, go_bool, go_duration};

/// What to do with tokens.
#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Creates a token.
    #[command(after_help = "Example: quorate acl token create -description=web -service-identity=web")]
    Create(Box<TokenCreateFlags>),
    /// Prints a token.
    #[command(after_help = "Example: quorate acl token read -self")]
    Read(TokenReadFlags),
    /// Changes a token. A list that you name is replaced, unless you use the -append or -merge flags. The others stay.
    #[command(after_help = "Example: quorate acl token update -id=anonymous -append-policy-name=dns")]
    Update(Box<TokenUpdateFlags>),
    /// Creates a token with the same permissions as another.
    #[command(after_help = "Example: quorate acl token clone -id=8f24 -description=copy")]
    Clone(TokenCloneFlags),
    /// Deletes a token.
    #[command(after_help = "Example: quorate acl token delete -id=8f24")]
    Delete(TokenDeleteFlags),
    /// Lists all tokens.
    #[command(after_help = "Example: quorate acl token list")]
    List(ListFlags),
}

/// What to do with policies.
#[derive(Debug, Subcommand)]
pub(crate) enum PolicyCommand {
    /// Creates a policy.
    #[command(after_help = "Example: quorate acl policy create -name=web -rules=@web.hcl")]
    Create(PolicyCreateFlags),
    /// Prints a policy.
    #[command(after_help = "Example: quorate acl policy read -name=web")]
    Read(NamedReadFlags),
    /// Changes a policy.
    #[command(after_help = "Example: quorate acl policy update -name=web -rules=@web.hcl")]
    Update(PolicyUpdateFlags),
    /// Deletes a policy. Tokens and roles lose their links to it.
    #[command(after_help = "Example: quorate acl policy delete -name=web")]
    Delete(NamedFlags),
    /// Lists all policies.
    #[command(after_help = "Example: quorate acl policy list")]
    List(ListFlags),
}

/// What to do with roles.
#[derive(Debug, Subcommand)]
pub(crate) enum RoleCommand {
    /// Creates a role.
    #[command(after_help = "Example: quorate acl role create -name=ops -policy-name=web")]
    Create(RoleFlags),
    /// Prints a role.
    #[command(after_help = "Example: quorate acl role read -name=ops")]
    Read(NamedReadFlags),
    /// Changes a role. What you name is added, unless you set -no-merge.
    #[command(after_help = "Example: quorate acl role update -id=57e1 -policy-name=db")]
    Update(Box<RoleUpdateFlags>),
    /// Deletes a role. Tokens lose their links to it.
    #[command(after_help = "Example: quorate acl role delete -name=ops")]
    Delete(NamedFlags),
    /// Lists all roles.
    #[command(after_help = "Example: quorate acl role list")]
    List(ListFlags),
}

/// What to show of templated policies.
#[derive(Debug, Subcommand)]
pub(crate) enum TemplateCommand {
    /// Lists all templates.
    #[command(after_help = "Example: quorate acl templated-policy list")]
    List(ListFlags),
    /// Prints a template.
    #[command(after_help = "Example: quorate acl templated-policy read -name=builtin/service")]
    Read(TemplateReadFlags),
    /// Prints the policy that a template stands for.
    #[command(after_help = "Example: quorate acl templated-policy preview -name=builtin/service -var=name:web")]
    Preview(TemplatePreviewFlags),
}

/// How to print entries.
#[derive(Debug, Args)]
pub(crate) struct ShowFlags {
    /// pretty or json.
    #[arg(long, default_value = "pretty")]
    pub(crate) format: String,
    /// Print hashes and indexes as well.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) meta: Option<bool>,
}

#[derive(Debug, Args)]
pub(crate) struct ListFlags {
    #[command(flatten)]
    pub(crate) show: ShowFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

/// Which policy or role.
#[derive(Debug, Args)]
pub(crate) struct NamedFlags {
    /// Its id, or a unique prefix of it.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) id: String,
    /// Its name.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct NamedReadFlags {
    #[command(flatten)]
    pub(crate) which: NamedFlags,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
}

#[derive(Debug, Args)]
pub(crate) struct BootstrapFlags {
    #[command(flatten)]
    pub(crate) show: ShowFlags,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// A file with the UUID to use as the secret, or - for standard input; default a random one.
    #[arg(value_name = "FILE")]
    pub(crate) arguments: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct AgentTokenFlags {
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// The type: default, agent, recovery, replication, dns or config_file_service_registration. Then the secret:
    /// itself, @FILE, or - for standard input.
    #[arg(value_name = "TYPE TOKEN")]
    pub(crate) arguments: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct TranslateFlags {
    /// The argument is the accessor of a legacy token in a Consul cluster; translate its rules.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) token_accessor: Option<bool>,
    /// The same for its secret.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) token_secret: Option<bool>,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    /// The rules, @FILE, or - for standard input.
    #[arg(value_name = "RULES")]
    pub(crate) arguments: Vec<String>,
}

/// What a token or a role is granted.
#[derive(Debug, Args)]
pub(crate) struct GrantFlags {
    /// The id of a policy, or a unique prefix of it; may be repeated.
    #[arg(long, value_name = "ID")]
    pub(crate) policy_id: Vec<String>,
    /// The name of a policy; may be repeated.
    #[arg(long, value_name = "NAME")]
    pub(crate) policy_name: Vec<String>,
    /// The right to register this service and to discover others; may be repeated.
    #[arg(long, value_name = "NAME[:DC,...]")]
    pub(crate) service_identity: Vec<String>,
    /// The right to register this node; may be repeated.
    #[arg(long, value_name = "NAME:DC")]
    pub(crate) node_identity: Vec<String>,
    /// A built-in template of rules, such as builtin/service.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "NAME")]
    pub(crate) templated_policy: String,
    /// The variable of -templated-policy.
    #[arg(long, value_name = "name:VALUE")]
    pub(crate) var: Vec<String>,
    /// A file with templated policies, such as: TemplatedPolicy "builtin/service" { Name = "web" }
    #[arg(
        long,
        default_value = "",
        hide_default_value = true,
        value_name = "FILE",
        alias = "replace-templated-policy-file"
    )]
    pub(crate) templated_policy_file: String,
}

/// One of the lists of a token or a role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum GrantList {
    Policies,
    Roles,
    ServiceIdentities,
    NodeIdentities,
    TemplatedPolicies,
}

/// What can be cleared in a policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum PolicyField {
    Rules,
    Datacenters,
}

/// The roles of a token.
#[derive(Debug, Args)]
pub(crate) struct RoleLinkFlags {
    /// The id of a role, or a unique prefix of it; may be repeated.
    #[arg(long, value_name = "ID")]
    pub(crate) role_id: Vec<String>,
    /// The name of a role; may be repeated.
    #[arg(long, value_name = "NAME")]
    pub(crate) role_name: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct TokenCreateFlags {
    /// Its public id; default a random one.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "UUID")]
    pub(crate) accessor: String,
    /// Its secret; default a random one.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "UUID")]
    pub(crate) secret: String,
    /// For people to read.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "TEXT")]
    pub(crate) description: String,
    /// Make it valid only in this datacenter.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) local: Option<bool>,
    /// How long it is valid; default for ever.
    #[arg(long, value_parser = go_duration, value_name = "DURATION")]
    pub(crate) expires_ttl: Option<GoDuration>,
    #[command(flatten)]
    pub(crate) grants: GrantFlags,
    #[command(flatten)]
    pub(crate) roles: RoleLinkFlags,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

/// Which token.
#[derive(Debug, Args)]
pub(crate) struct AccessorFlags {
    /// The token's accessor, a unique prefix of it, or anonymous. Also spelled -accessor-id.
    #[arg(long, default_value = "", hide_default_value = true, alias = "accessor-id")]
    pub(crate) id: String,
}

#[derive(Debug, Args)]
pub(crate) struct TokenReadFlags {
    #[command(flatten)]
    pub(crate) which: AccessorFlags,
    /// Print the token that this command runs with.
    #[arg(long = "self", value_parser = go_bool, value_name = "BOOL")]
    pub(crate) own: Option<bool>,
    /// Print the rules of its policies, roles and identities as well.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) expanded: Option<bool>,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct TokenUpdateFlags {
    #[command(flatten)]
    pub(crate) which: AccessorFlags,
    /// For people to read.
    #[arg(long, value_name = "TEXT")]
    pub(crate) description: Option<String>,
    #[command(flatten)]
    pub(crate) grants: GrantFlags,
    #[command(flatten)]
    pub(crate) roles: RoleLinkFlags,
    #[command(flatten)]
    pub(crate) append: AppendFlags,
    /// Empty a list first: policies, roles, service-identities, node-identities or templated-policies. May be repeated.
    #[arg(long, value_name = "LIST", hide_possible_values = true)]
    pub(crate) clear: Vec<GrantList>,
    /// Empty all lists that you neither name nor merge.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) no_merge: Option<bool>,
    /// Keep the policies that it has.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) merge_policies: Option<bool>,
    /// Keep the roles that it has.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) merge_roles: Option<bool>,
    /// Keep the service identities that it has.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) merge_service_identities: Option<bool>,
    /// Keep the node identities that it has.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) merge_node_identities: Option<bool>,
    /// Drop the rules of a legacy token in a Consul cluster.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) upgrade_legacy: Option<bool>,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

/// What to add to a token.
#[derive(Debug, Args)]
pub(crate) struct AppendFlags {
    /// Add a policy by its id; may be repeated.
    #[arg(long, value_name = "ID")]
    pub(crate) append_policy_id: Vec<String>,
    /// Add a policy by its name; may be repeated.
    #[arg(long, value_name = "NAME")]
    pub(crate) append_policy_name: Vec<String>,
    /// Add a role by its id; may be repeated.
    #[arg(long, value_name = "ID")]
    pub(crate) append_role_id: Vec<String>,
    /// Add a role by its name; may be repeated.
    #[arg(long, value_name = "NAME")]
    pub(crate) append_role_name: Vec<String>,
    /// Add a service identity; may be repeated.
    #[arg(long, value_name = "NAME[:DC,...]")]
    pub(crate) append_service_identity: Vec<String>,
    /// Add a node identity; may be repeated.
    #[arg(long, value_name = "NAME:DC")]
    pub(crate) append_node_identity: Vec<String>,
    /// Add the templated policies in a file.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "FILE")]
    pub(crate) append_templated_policy_file: String,
}

#[derive(Debug, Args)]
pub(crate) struct TokenCloneFlags {
    #[command(flatten)]
    pub(crate) which: AccessorFlags,
    /// The description of the new token; default that of the old one.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "TEXT")]
    pub(crate) description: String,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct TokenDeleteFlags {
    #[command(flatten)]
    pub(crate) which: AccessorFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

/// What a policy consists of.
#[derive(Debug, Args)]
pub(crate) struct PolicyFlags {
    /// The policy's name.
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// For people to read.
    #[arg(long, value_name = "TEXT")]
    pub(crate) description: Option<String>,
    /// The rules in HCL or JSON, @FILE, or - for standard input.
    #[arg(long)]
    pub(crate) rules: Option<String>,
    /// A datacenter in which it holds; default all. May be repeated.
    #[arg(long, value_name = "NAME")]
    pub(crate) valid_datacenter: Vec<String>,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct PolicyCreateFlags {
    /// Take the rules of this legacy token in a Consul cluster; also @FILE, or - for standard input.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "ACCESSOR")]
    pub(crate) from_token: String,
    /// -from-token is a secret, not an accessor.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) token_secret: Option<bool>,
    #[command(flatten)]
    pub(crate) policy: PolicyFlags,
}

#[derive(Debug, Args)]
pub(crate) struct PolicyUpdateFlags {
    /// The policy's id, or a unique prefix of it. Without it, -name says which policy.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) id: String,
    /// Empty a field: rules, or datacenters to make it hold in all. May be repeated.
    #[arg(long, value_name = "FIELD", hide_possible_values = true)]
    pub(crate) clear: Vec<PolicyField>,
    /// Empty all that you don't name.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) no_merge: Option<bool>,
    #[command(flatten)]
    pub(crate) policy: PolicyFlags,
}

/// What a role consists of.
#[derive(Debug, Args)]
pub(crate) struct RoleFlags {
    /// The role's name.
    #[arg(long)]
    pub(crate) name: Option<String>,
    /// For people to read.
    #[arg(long, value_name = "TEXT")]
    pub(crate) description: Option<String>,
    #[command(flatten)]
    pub(crate) grants: GrantFlags,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct RoleUpdateFlags {
    /// The role's id, or a unique prefix of it.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) id: String,
    /// Empty a list first: policies, service-identities, node-identities or templated-policies. May be repeated.
    #[arg(long, value_name = "LIST", hide_possible_values = true)]
    pub(crate) clear: Vec<GrantList>,
    /// Empty all that you don't name.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) no_merge: Option<bool>,
    /// Add the templated policies in a file.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "FILE")]
    pub(crate) append_templated_policy_file: String,
    #[command(flatten)]
    pub(crate) role: RoleFlags,
}

#[derive(Debug, Args)]
pub(crate) struct TemplateReadFlags {
    /// The template's name.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct TemplatePreviewFlags {
    /// The template's name.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) name: String,
    /// Its variable.
    #[arg(long, value_name = "name:VALUE")]
    pub(crate) var: Vec<String>,
    /// A file with one templated policy, instead of -name and -var.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) file: String,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}
