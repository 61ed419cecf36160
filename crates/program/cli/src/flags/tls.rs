//! The flags of `tls`: those of Consul.

use clap::{Args, Subcommand};

use super::{HttpFlags, go_bool, go_int};

/// What to create.
#[derive(Debug, Subcommand)]
pub(crate) enum TlsCommand {
    /// Creates certificate authorities, and looks after the built-in one.
    #[command(subcommand, after_help = "Example: quorate tls ca create")]
    Ca(TlsCaCommand),
    /// Creates certificates for servers, clients and the command line.
    #[command(subcommand, after_help = "Example: quorate tls cert create -server")]
    Cert(TlsCertCommand),
}

/// What to do about a certificate authority.
#[derive(Debug, Subcommand)]
pub(crate) enum TlsCaCommand {
    /// Creates a certificate authority: DOMAIN-agent-ca.pem and DOMAIN-agent-ca-key.pem, in the current directory.
    #[command(after_help = "Example: quorate tls ca create -days=3650")]
    Create(TlsCaCreateFlags),
    /// Prints the roots of the built-in CA, which signs the certificates of client agents.
    #[command(after_help = "Example: quorate tls ca roots > client-agents.pem")]
    Roots(HttpFlags),
    /// Replaces the root of the built-in CA. The old one stays trusted until all that it signed has expired.
    #[command(after_help = "Example: quorate tls ca rotate")]
    Rotate(HttpFlags),
}

/// What to do about a certificate.
#[derive(Debug, Subcommand)]
pub(crate) enum TlsCertCommand {
    /// Creates a certificate and its key, such as dc1-server-consul-0.pem and dc1-server-consul-0-key.pem, in the current
    /// directory.
    #[command(after_help = "Examples: quorate tls cert create -server -additional-ipaddress=10.0.0.1\n          \
        quorate tls cert create -client")]
    Create(TlsCertCreateFlags),
}

#[derive(Debug, Args)]
pub(crate) struct TlsCaCreateFlags {
    /// With -name-constraint: another domain to allow; may be repeated.
    #[arg(long, value_name = "DOMAIN")]
    pub(crate) additional_name_constraint: Vec<String>,
    /// The cluster's ID, to be included as a SPIFFE URI.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "ID")]
    pub(crate) cluster_id: String,
    /// The common name; default one with the serial number.
    #[arg(long, default_value = "", hide_default_value = true, value_name = "NAME")]
    pub(crate) common_name: String,
    /// How many days it is valid.
    #[arg(long, default_value = "1825", value_parser = go_int, value_name = "NUMBER")]
    pub(crate) days: i64,
    /// The DNS domain of the cluster.
    #[arg(long, default_value = "consul")]
    pub(crate) domain: String,
    /// Allow it to sign only for localhost, -domain and -additional-name-constraint. This can't be changed later.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) name_constraint: Option<bool>,
}

#[derive(Debug, Args)]
pub(crate) struct TlsCertCreateFlags {
    /// Another DNS name for the certificate; may be repeated.
    #[arg(long, value_name = "NAME")]
    pub(crate) additional_dnsname: Vec<String>,
    /// Another IP address for the certificate; may be repeated.
    #[arg(long, value_name = "IP")]
    pub(crate) additional_ipaddress: Vec<String>,
    /// The certificate of the CA; #DOMAIN# stands for -domain.
    #[arg(long, default_value = "#DOMAIN#-agent-ca.pem", value_name = "FILE")]
    pub(crate) ca: String,
    /// Create a certificate for the command line.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) cli: Option<bool>,
    /// Create a certificate for a client agent.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) client: Option<bool>,
    /// How many days it is valid.
    #[arg(long, default_value = "365", value_parser = go_int, value_name = "NUMBER")]
    pub(crate) days: i64,
    /// The datacenter.
    #[arg(long, default_value = "dc1", value_name = "DATACENTER")]
    pub(crate) dc: String,
    /// The DNS domain of the cluster.
    #[arg(long, default_value = "consul")]
    pub(crate) domain: String,
    /// The private key of the CA; #DOMAIN# stands for -domain.
    #[arg(long, default_value = "#DOMAIN#-agent-ca-key.pem", value_name = "FILE")]
    pub(crate) key: String,
    /// With -server: the node's name, to add NODE.server.DATACENTER.DOMAIN.
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) node: String,
    /// Create a certificate for a server.
    #[arg(long, value_parser = go_bool, value_name = "BOOL")]
    pub(crate) server: Option<bool>,
}
