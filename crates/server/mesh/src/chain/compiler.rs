//! A chain while it is being built.

use serde_json::Value;

use crate::context::{Checked, ensure};
use crate::kinds::{GLOBAL, Kind};
use crate::lookup::Lookup;
use crate::tree::Tree;

/// The largest chain. Splitters that lead to splitters multiply, so a few small entries could fill all memory.
const BYTES_MAX: usize = 4 << 20;
/// What each step is charged on top of its text. So a chain has at most some 16,000 steps.
const STEP_BYTES: usize = 256;

pub(super) struct Compiler<'a, 's> {
    pub(super) entries: &'a mut Lookup<'s>,
    pub(super) service: &'a str,
    pub(super) datacenter: &'a str,
    pub(super) trust_domain: &'a str,
    pub(super) overrides: &'a Value,
    /// The overrides that made a difference.
    pub(super) applied: Value,
    /// The protocol of the services so far.
    pub(super) protocol: String,
    pub(super) nodes: Value,
    pub(super) targets: Value,
    pub(super) bytes: usize,
}

impl<'a, 's> Compiler<'a, 's> {
    pub(super) fn new(
        entries: &'a mut Lookup<'s>,
        service: &'a str,
        datacenter: &'a str,
        trust_domain: &'a str,
        overrides: &'a Value,
    ) -> Self {
        let (applied, protocol, nodes, targets, bytes) = Default::default();
        Self { entries, service, datacenter, trust_domain, overrides, applied, protocol, nodes, targets, bytes }
    }

    /// Accounts for one step, which produced this text.
    pub(super) fn charge(&mut self, produced: &dyn std::fmt::Display) -> Checked {
        self.bytes += STEP_BYTES + produced.to_string().len();
        ensure!(
            self.bytes <= BYTES_MAX,
            "discovery chain {:?} is too large: it exceeds {BYTES_MAX} bytes",
            self.service
        );
        Ok(())
    }

    /// Adds a node, whose key is `TYPE:NAME`.
    pub(super) fn add_node(&mut self, key: &str, mut node: Value) -> Checked {
        let (kind, name) = key.split_once(':').unwrap_or_default();
        node.set("Type", kind.into());
        node.set("Name", name.into());
        self.charge(&node)?;
        self.nodes.set(key, node);
        Ok(())
    }

    /// The override with this name if there is one, or else the configured value.
    pub(super) fn overridden(&mut self, name: &str, configured: Value) -> Value {
        if !self.overrides.has(name) || self.overrides[name] == configured {
            return configured;
        }
        self.applied.set(name, self.overrides[name].clone());
        self.overrides[name].clone()
    }

    /// Checks that a service speaks the chain's protocol. As in Consul, `service-defaults` without one means TCP.
    pub(super) fn include(&mut self, service: &str) -> Checked {
        let own = self.entries.get(Kind::ServiceDefaults, service);
        let global = self.entries.get(Kind::ProxyDefaults, GLOBAL);
        let settings = if own.is_null() { &global["Config"] } else { &*own };
        let protocol = settings.text_or("protocol", settings.text_or("Protocol", "tcp")).to_lowercase();
        self.charge(&protocol)?;
        ensure!(
            self.protocol.is_empty() || self.protocol == protocol,
            "discovery chain {:?} uses inconsistent protocols; service {service:?} has {protocol:?} which is not {:?}",
            self.service,
            self.protocol
        );
        self.protocol = protocol;
        Ok(())
    }
}
