//! The metrics of a listener, under Consul's names.

use quorate_base::metrics::{Counter, Gauge, MetricName, Registry};

use crate::config::Destination;

/// As in Consul, `tx_bytes` go to whoever connected to the listener, and `rx_bytes` come from there.
pub(crate) struct Meter {
    connections: Gauge,
    pub(crate) encrypted_bytes: Counter,
    pub(crate) decrypted_bytes: Counter,
}

impl Meter {
    pub(crate) fn inbound(registry: &Registry, service: &str) -> Self {
        Self::new(registry, ["inbound.conns", "inbound.tx_bytes", "inbound.rx_bytes"], &[("dst", service)])
    }

    pub(crate) fn upstream(registry: &Registry, service: &str, destination: &Destination) -> Self {
        let kind = match destination {
            Destination::Service(_) => "service",
            Destination::Query(_) => "prepared_query",
        };
        let labels = [("src", service), ("dst_type", kind), ("dst", destination.name())];
        Self::new(registry, ["upstream.conns", "upstream.rx_bytes", "upstream.tx_bytes"], &labels)
    }

    fn new(registry: &Registry, names: [&'static str; 3], labels: &[(&'static str, &str)]) -> Self {
        let [connections, encrypted, decrypted] = names.map(|name| MetricName::with_labels(name, labels));
        Self {
            connections: registry.gauge(connections),
            encrypted_bytes: registry.counter(encrypted),
            decrypted_bytes: registry.counter(decrypted),
        }
    }

    /// No update is lost, because the proxy has one thread.
    pub(crate) fn add_connections(&self, change: f64) {
        self.connections.set(self.connections.value() + change);
    }
}
