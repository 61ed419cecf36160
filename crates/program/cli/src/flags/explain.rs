//! The flags of `explain`.

use clap::{Args, Subcommand};

use super::HttpFlags;

/// What to explain.
#[derive(Debug, Subcommand)]
pub(crate) enum ExplainCommand {
    /// Says whether a token may do something, and by which rule.
    #[command(
        after_help = "ACCESS is read, write or list. RESOURCE is a word of the rules, such as key or service.\n\n\
        Examples: quorate explain acl write key config/limit\n          quorate explain acl read operator"
    )]
    #[command(override_usage = "quorate explain acl [OPTIONS] ACCESS RESOURCE [NAME]")]
    Acl(ExplainAclFlags),
    /// Says why one service can't reach another through the mesh.
    #[command(after_help = "Examples: quorate explain connection web db\n          \
        quorate explain connection -method=POST -path=/admin web api")]
    #[command(override_usage = "quorate explain connection [OPTIONS] SOURCE DESTINATION")]
    Connection(ExplainConnectionFlags),
    /// Says which instances of a service are not in DNS, and why.
    #[command(after_help = "Example: quorate explain dns web")]
    #[command(override_usage = "quorate explain dns [OPTIONS] SERVICE")]
    Dns(ExplainFlags),
}

#[derive(Debug, Args)]
pub(crate) struct ExplainAclFlags {
    /// The token to explain, which needs acl:read; default your own.
    #[arg(long, value_name = "ID")]
    pub(crate) accessor_id: Option<String>,
    #[command(flatten)]
    pub(crate) rest: ExplainFlags,
}

#[derive(Debug, Args)]
pub(crate) struct ExplainConnectionFlags {
    /// Judge an HTTP request with this path.
    #[arg(long)]
    pub(crate) path: Option<String>,
    /// Its method; default GET.
    #[arg(long)]
    pub(crate) method: Option<String>,
    /// One of its headers; may be repeated.
    #[arg(long, value_name = "NAME: VALUE")]
    pub(crate) header: Vec<String>,
    #[command(flatten)]
    pub(crate) rest: ExplainFlags,
}

#[derive(Debug, Args)]
pub(crate) struct ExplainFlags {
    /// pretty or json.
    #[arg(long, default_value = "pretty")]
    pub(crate) format: String,
    #[command(flatten)]
    pub(crate) http: HttpFlags,
    #[arg(hide = true)]
    pub(crate) arguments: Vec<String>,
}
