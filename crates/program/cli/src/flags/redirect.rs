//! The flags of `connect redirect-traffic`.

use clap::Args;

use super::AgentFlags;
use super::values::go_port;

#[derive(Debug, Args)]
pub(crate) struct RedirectFlags {
    /// The user that the proxy runs as. Its traffic is not redirected. Required.
    #[arg(long, value_name = "UID")]
    pub(crate) proxy_uid: Option<String>,
    /// Take the ports from the proxy that is registered under this ID. Its metrics, exposed paths and exposed checks
    /// stay reachable.
    #[arg(long, value_name = "ID")]
    pub(crate) proxy_id: Option<String>,
    /// Without -proxy-id: the proxy's port for incoming traffic.
    #[arg(long, value_parser = go_port, value_name = "PORT")]
    pub(crate) proxy_inbound_port: Option<u16>,
    /// Without -proxy-id: the proxy's port for outgoing traffic; default 15001.
    #[arg(long, value_parser = go_port, value_name = "PORT")]
    pub(crate) proxy_outbound_port: Option<u16>,
    /// Don't redirect incoming traffic to this port, or to the range FIRST:LAST. May be repeated.
    #[arg(long, value_name = "PORT")]
    pub(crate) exclude_inbound_port: Vec<String>,
    /// Don't redirect outgoing traffic to this port, or to the range FIRST:LAST. May be repeated.
    #[arg(long, value_name = "PORT")]
    pub(crate) exclude_outbound_port: Vec<String>,
    /// Don't redirect outgoing traffic to this address or network. TCP over IPv6 is refused otherwise. May be repeated.
    #[arg(long, value_name = "CIDR")]
    pub(crate) exclude_outbound_cidr: Vec<String>,
    /// Don't redirect the outgoing traffic of this user. May be repeated.
    #[arg(long, value_name = "UID")]
    pub(crate) exclude_uid: Vec<String>,
    /// Send all DNS queries to this IPv4 address.
    #[arg(long, value_name = "IP")]
    pub(crate) consul_dns_ip: Option<String>,
    /// Send only the DNS queries for -consul-dns-ip, or else for 127.0.0.1, to this port of that address.
    #[arg(long, value_parser = go_port, value_name = "PORT")]
    pub(crate) consul_dns_port: Option<u16>,
    /// Apply the rules in this network namespace, such as /var/run/netns/web. This needs nsenter.
    #[arg(long, value_name = "FILE")]
    pub(crate) netns: Option<String>,
    #[command(flatten)]
    pub(crate) agent: AgentFlags,
}
