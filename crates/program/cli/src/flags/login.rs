//! The flags of `login` and `logout`, and of the auth methods and binding rules behind them.

use clap::{Args, Subcommand};
use quorate_base::duration::GoDuration;

use super::acl::{ListFlags, ShowFlags};
use super::{AgentFlags, go_bool, go_duration, key_value};

/// Both ways to log in.
pub(super) const LOGIN_HELP: &str = "With -type=oidc, it opens a browser and waits up to 10 minutes for you to log in.\n\n\
    Examples: quorate login -method=ci -bearer-token-file=job.jwt \
    -token-sink-file=token\n          quorate login -method=sso -type=oidc -token-sink-file=token";

/// What to do with auth methods.
#[derive(Debug, Subcommand)]
pub(crate) enum AuthMethodCommand {
    /// Creates an auth method.
    #[command(after_help = "Example: quorate acl auth-method create -name=ci -type=jwt -config=@ci.json")]
    Create(AuthMethodCreateFlags),
    /// Prints an auth method.
    #[command(after_help = "Example: quorate acl auth-method read -name=ci")]
    Read(AuthMethodReadFlags),
    /// Changes an auth method.
    #[command(after_help = "Example: quorate acl auth-method update -name=ci -max-token-ttl=1h")]
    Update(AuthMethodUpdateFlags),
    /// Deletes an auth method, with its binding rules and the tokens that it issued.
    #[command(after_help = "Example: quorate acl auth-method delete -name=ci")]
    Delete(AuthMethodNameFlags),
    /// Lists all auth methods.
    #[command(after_help = "Example: quorate acl auth-method list")]
    List(ListFlags),
}

/// What to do with binding rules.
#[derive(Debug, Subcommand)]
pub(crate) enum BindingRuleCommand {
    /// Creates a binding rule.
    #[command(after_help = "Example: quorate acl binding-rule create -method=ci -bind-type=role -bind-name=ops")]
    Create(BindingRuleCreateFlags),
    /// Prints a binding rule.
    #[command(after_help = "Example: quorate acl binding-rule read -id=0ec1")]
    Read(BindingRuleReadFlags),
    /// Changes a binding rule.
    #[command(after_help = "Example: quorate acl binding-rule update -id=0ec1 -selector='value.team == ops'")]
    Update(BindingRuleUpdateFlags),
    /// Deletes a binding rule.
    #[command(after_help = "Example: quorate acl binding-rule delete -id=0ec1")]
    Delete(BindingRuleIdFlags),
    /// Lists binding rules.
    #[command(after_help = "Example: quorate acl binding-rule list -method=ci")]
    List(BindingRuleListFlags),
}

/// Which auth method.
#[derive(Debug, Args)]
pub(crate) struct AuthMethodNameFlags {
    /// The auth method's name.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct AuthMethodReadFlags {
    #[command(flatten)]
    pub(crate) which: AuthMethodNameFlags,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
}

/// What an auth method consists of.
#[derive(Debug, Args)]
pub(crate) struct AuthMethodFlags {
    /// A name for people to read.
    #[arg(long, value_name = "NAME")]
    pub(crate) display_name: Option<String>,
    /// For people to read.
    #[arg(long, value_name = "TEXT")]
    pub(crate) description: Option<String>,
    /// How long its tokens are valid; default for ever.
    #[arg(long, value_parser = go_duration, value_name = "DURATION")]
    pub(crate) max_token_ttl: Option<GoDuration>,
    /// local, or global for tokens that are valid in all datacenters; default local.
    #[arg(long, value_name = "LOCALITY")]
    pub(crate) token_locality: Option<String>,
    /// A template for the names of its tokens, such as `${auth_method_name}-${value.user}`.
    #[arg(long, value_name = "TEMPLATE")]
    pub(crate) token_name_format: Option<String>,
    /// All its settings: JSON, @FILE, or - for standard input.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "JSON")]
    pub(crate) config: String,
    /// The address of the Kubernetes API server.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "URL")]
    pub(crate) kubernetes_host: String,
    /// That server's CA certificate, or @FILE.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "PEM")]
    pub(crate) kubernetes_ca_cert: String,
    /// The JWT of a service account that may use the TokenReview API.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "JWT")]
    pub(crate) kubernetes_service_account_jwt: String,
    #[command(flatten)]
    pub(crate) which: AuthMethodNameFlags,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
}

#[derive(Debug, Args)]
pub(crate) struct AuthMethodCreateFlags {
    /// jwt, oidc or kubernetes.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "TYPE")]
    pub(crate) r#type: String,
    #[command(flatten)]
    pub(crate) method: AuthMethodFlags,
}

#[derive(Debug, Args)]
pub(crate) struct AuthMethodUpdateFlags {
    /// Empty all that you don't name.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) no_merge: Option<bool>,
    #[command(flatten)]
    pub(crate) method: AuthMethodFlags,
}

/// Which binding rule.
#[derive(Debug, Args)]
pub(crate) struct BindingRuleIdFlags {
    /// The binding rule's id, or a unique prefix of it.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) id: String,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct BindingRuleReadFlags {
    #[command(flatten)]
    pub(crate) which: BindingRuleIdFlags,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
}

/// What a binding rule consists of.
#[derive(Debug, Args)]
pub(crate) struct BindingRuleFlags {
    /// For people to read.
    #[arg(long, value_name = "TEXT")]
    pub(crate) description: Option<String>,
    /// Whom it applies to, as a filter over the verified identity; default all.
    #[arg(long, value_name = "FILTER")]
    pub(crate) selector: Option<String>,
    /// What is granted: service, node, role, policy or templated-policy; for a new rule, default service.
    #[arg(long, value_name = "TYPE")]
    pub(crate) bind_type: Option<String>,
    /// The name of what is granted. It may contain fields of the identity, such as ${value.team}.
    #[arg(long, value_name = "NAME")]
    pub(crate) bind_name: Option<String>,
    /// The variable of a templated policy: name=VALUE.
    #[arg(long, value_parser = key_value, value_name = "KEY=VALUE")]
    pub(crate) bind_vars: Vec<(String, String)>,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
}

#[derive(Debug, Args)]
pub(crate) struct BindingRuleCreateFlags {
    /// The auth method that it belongs to.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "NAME")]
    pub(crate) method: String,
    #[command(flatten)]
    pub(crate) rule: BindingRuleFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct BindingRuleUpdateFlags {
    /// With the value selector: remove the selector, so that the rule applies to all.
    #[arg(long, value_name = "FIELD", value_parser = ["selector"], hide_possible_values = true)]
    pub(crate) clear: Option<String>,
    /// Empty all that you don't name.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) no_merge: Option<bool>,
    #[command(flatten)]
    pub(crate) rule: BindingRuleFlags,
    #[command(flatten)]
    pub(crate) which: BindingRuleIdFlags,
}

#[derive(Debug, Args)]
pub(crate) struct BindingRuleListFlags {
    /// Only the rules of this auth method.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "NAME")]
    pub(crate) method: String,
    #[command(flatten)]
    pub(crate) show: ShowFlags,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}

#[derive(Debug, Args)]
pub(crate) struct LoginFlags {
    /// The auth method to log in with.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "NAME")]
    pub(crate) method: String,
    /// oidc, to log in with a browser. All other types need -bearer-token-file.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "TYPE")]
    pub(crate) r#type: String,
    /// The file with the JWT to log in with.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "FILE")]
    pub(crate) bearer_token_file: String,
    /// The file to write the new token's secret to. Only you can read it.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "FILE")]
    pub(crate) token_sink_file: String,
    /// Goes into the token's description; may be repeated.
    #[arg(long, value_parser = key_value, value_name = "KEY=VALUE")]
    pub(crate) meta: Vec<(String, String)>,
    /// Where to wait for the browser. The auth method must allow the redirect to http://HOST:PORT/oidc/callback.
    #[arg(long, value_name = "HOST:PORT", default_value = "localhost:8550")]
    pub(crate) oidc_callback_listen_addr: String,
    /// Refused: there is no auth method for AWS.
    #[arg(long = "aws-auto-bearer-token", value_parser = go_bool, hide = true, aliases = ["aws-include-entity"])]
    pub(crate) aws_switch: Option<bool>,
    /// Refused, too.
    #[arg(long = "aws-region", hide = true, aliases = AWS_SETTINGS)]
    pub(crate) aws_setting: Option<String>,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    /// Refused.
    #[arg(hide = true)]
    pub(crate) arguments: Vec<String>,
}

const AWS_SETTINGS: [&str; 5] = [
    "aws-sts-endpoint",
    "aws-server-id-header-value",
    "aws-access-key-id",
    "aws-secret-access-key",
    "aws-session-token",
];

#[derive(Debug, Args)]
pub(crate) struct LogoutFlags {
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
    /// Refused.
    #[arg(hide = true)]
    pub(crate) arguments: Vec<String>,
}
