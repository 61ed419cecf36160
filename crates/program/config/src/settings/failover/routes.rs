//! The local ports that lead to database clusters.

use std::net::{Ipv4Addr, SocketAddr};

use quorate_topology::check_alias_text;
use serde_json::Value;

use super::block::Block;
use crate::network::parse_ip;

const KEY: &str = "routes";

/// The ports of one database cluster. It has at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RouteSettings {
    /// The service under which the cluster is published.
    pub service: String,
    /// The cluster's alias.
    pub cluster: String,
    pub primary: Option<SocketAddr>,
    pub replicas: Option<SocketAddr>,
}

impl RouteSettings {
    /// Where it listens.
    pub fn addresses(&self) -> impl Iterator<Item = SocketAddr> {
        self.primary.into_iter().chain(self.replicas)
    }
}

impl Block<'_, '_> {
    pub(super) fn routes(self, service: &str) -> Vec<RouteSettings> {
        self.blocks(KEY).filter_map(|block| self.route(block, service)).collect()
    }

    fn route(self, block: &Value, service: &str) -> Option<RouteSettings> {
        let ports = [&block["primary_port"], &block["replica_port"]];
        let Some(cluster) = block["cluster"].as_str().filter(|_| ports.iter().any(|port| !port.is_null())) else {
            self.report(KEY, "each needs a cluster, and a primary_port or a replica_port");
            return None;
        };
        self.parsed(KEY, cluster, check_alias_text)?;
        let ip = match block["address"].as_str() {
            Some(text) => self.parsed(KEY, text, parse_ip)?,
            None => Ipv4Addr::LOCALHOST.into(),
        };
        let [primary, replicas] = ports.map(|port| {
            let number = port.as_u64().and_then(|number| u16::try_from(number).ok()).filter(|number| *number > 0);
            if number.is_none() && !port.is_null() {
                self.report(KEY, format_args!("{port} is not a port from 1 to {}", u16::MAX));
            }
            Some(SocketAddr::new(ip, number?))
        });
        Some(RouteSettings { service: service.to_owned(), cluster: cluster.to_owned(), primary, replicas })
    }
}
