//! A chain while it is being built.

use std::collections::BTreeMap;

use crate::context::{Checked, ensure};
use crate::lookup::Lookup;
use crate::model::{ChainOverrides, Node, NodeKind, Protocol, Target, Typed};

/// The largest chain. Splitters that lead to splitters multiply, so a few small entries could fill all memory.
const BYTES_MAX: usize = 4 << 20;
/// What each step is charged on top of its text. So a chain has at most some 16,000 steps.
const STEP_BYTES: usize = 256;

pub(super) struct Compiler<'a, 's> {
    pub(super) entries: &'a mut Lookup<'s>,
    pub(super) service: &'a str,
    pub(super) datacenter: &'a str,
    pub(super) trust_domain: &'a str,
    pub(super) overrides: ChainOverrides,
    /// The overrides that made a difference.
    pub(super) applied: ChainOverrides,
    /// The protocol of the services so far.
    pub(super) protocol: Option<Protocol>,
    pub(super) nodes: BTreeMap<String, Node>,
    pub(super) targets: BTreeMap<String, Target>,
    pub(super) bytes: usize,
}

impl<'a, 's> Compiler<'a, 's> {
    pub(super) fn new(
        entries: &'a mut Lookup<'s>,
        service: &'a str,
        datacenter: &'a str,
        trust_domain: &'a str,
        overrides: ChainOverrides,
    ) -> Self {
        let (applied, protocol, nodes, targets, bytes) = Default::default();
        Self { entries, service, datacenter, trust_domain, overrides, applied, protocol, nodes, targets, bytes }
    }

    /// Accounts for one step, which produced this.
    pub(super) fn charge(&mut self, produced: &impl Typed) -> Checked {
        self.bytes += STEP_BYTES + produced.write().to_string().len();
        ensure!(
            self.bytes <= BYTES_MAX,
            "discovery chain {:?} is too large: it exceeds {BYTES_MAX} bytes",
            self.service
        );
        Ok(())
    }

    /// Adds a node, whose key is `TYPE:NAME`.
    pub(super) fn add_node(&mut self, key: &str, node: Node) -> Checked {
        let (kind, name) = key.split_once(':').unwrap_or_default();
        let node = Node { kind: NodeKind::parse(kind), name: name.into(), ..node };
        self.charge(&node)?;
        self.nodes.insert(key.into(), node);
        Ok(())
    }

    /// The override in a field if there is one, or else the configured value.
    pub(super) fn overridden<T>(&mut self, field: fn(&mut ChainOverrides) -> &mut T, configured: T) -> T
    where
        T: Copy + Default + PartialEq,
    {
        let wanted = *field(&mut self.overrides);
        if wanted == T::default() || wanted == configured {
            return configured;
        }
        *field(&mut self.applied) = wanted;
        wanted
    }

    /// Checks that a service speaks the chain's protocol.
    pub(super) fn include(&mut self, service: &str) -> Checked {
        let protocol = self.entries.protocol(service);
        self.charge(&protocol)?;
        let so_far = *self.protocol.get_or_insert(protocol);
        ensure!(
            so_far == protocol,
            "discovery chain {:?} uses inconsistent protocols; service {service:?} has \"{protocol}\" which is not \"{so_far}\"",
            self.service
        );
        Ok(())
    }
}
