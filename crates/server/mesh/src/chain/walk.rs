//! Finds the way through a compiled chain.

use std::sync::LazyLock;

use crate::model::{Chain, LoadBalancer, Node, ResolverNode, Target};

/// What a broken reference leads to. Only a faulty server could send one.
static NO_NODE: LazyLock<Node> = LazyLock::new(Node::default);
static NO_TARGET: LazyLock<Target> = LazyLock::new(Target::default);

impl Chain {
    /// The node where it begins.
    pub fn start(&self) -> &Node {
        self.node(&self.start_node)
    }

    /// The node that a route or a split leads to.
    pub fn node(&self, key: &str) -> &Node {
        self.nodes.get(key).unwrap_or(&NO_NODE)
    }

    /// The target with this id.
    pub fn target(&self, id: &str) -> &Target {
        self.targets.get(id).unwrap_or(&NO_TARGET)
    }

    /// The nodes where it ends.
    pub fn resolvers(&self) -> impl Iterator<Item = (&ResolverNode, Option<&LoadBalancer>)> {
        self.nodes.values().filter_map(|node| Some((node.resolver.as_ref()?, node.load_balancer.as_ref())))
    }

    /// The target of a resolver, and then those that it fails over to. Those in peers are left out.
    pub fn targets_of(&self, resolver: &ResolverNode) -> Vec<&Target> {
        let ids = [&resolver.target].into_iter().chain(resolver.failover.iter().flat_map(|it| &it.targets));
        ids.map(|id| self.target(id)).filter(|target| target.peer.is_empty()).collect()
    }
}
