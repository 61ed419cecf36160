//! The addresses by which transparent proxies tell services apart.

use std::net::{IpAddr, Ipv4Addr};

use super::Stamp;

/// The tagged address of a proxy that has its service's virtual IP. A terminating gateway has one for each of its
/// services, which adds a colon and the name.
pub const VIRTUAL_IP_TAG: &str = "consul-virtual";

/// Virtual IPs are in 240.0.0.0/4, which no network routes.
pub const VIRTUAL_NETWORK: Ipv4Addr = Ipv4Addr::new(240, 0, 0, 0);

/// The virtual IP of a service.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct VirtualIp {
    /// The service, which is unique regardless of case.
    pub service: String,
    /// The address that the servers have given it.
    pub address: IpAddr,
    /// More addresses that an operator has given it, such as that of a Kubernetes service.
    pub manual: Vec<IpAddr>,
    /// When it was created and last changed.
    pub stamp: Stamp,
}

impl VirtualIp {
    /// All its addresses.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> + use<'_> {
        std::iter::once(self.address).chain(self.manual.iter().copied())
    }
}

/// Whether the servers set the tagged address with this name.
pub fn is_virtual_ip_tag(tag: &str) -> bool {
    tag.strip_prefix(VIRTUAL_IP_TAG).is_some_and(|rest| rest.is_empty() || rest.starts_with(':'))
}
