//! A discovery chain, as the API shows it.

use quorate_mesh::{ConfigQuery, Tree as _};
use serde_json::Value;

use crate::inputs::Input;

pub(super) struct Chain(Value);

impl Chain {
    pub(super) fn input(service: &str, datacenter: &str, overrides: &Value) -> Result<Input, String> {
        let options = quorate_mesh::chain_options(overrides.to_string().as_bytes(), datacenter)?;
        Ok(Input::Config(ConfigQuery::Chain { service: service.into(), options }))
    }

    pub(super) fn new(mut answer: Value) -> Self {
        Self(answer.unset("Chain"))
    }

    pub(super) fn protocol(&self) -> &str {
        self.0.text("Protocol")
    }

    /// Whether no config entry steers it.
    pub(super) fn is_default(&self) -> bool {
        self.0.has("Default")
    }

    /// Whether config entries let callers dial each instance of the service.
    pub(super) fn is_dialed_directly(&self) -> bool {
        let mut own = self.0["Targets"].pairs().filter(|(_, it)| it["Service"] == self.0["ServiceName"]);
        own.any(|(_, target)| target["TransparentProxy"].has("DialedDirectly"))
    }

    pub(super) fn service(&self) -> &str {
        self.0.text("ServiceName")
    }

    /// How statistics name its service.
    pub(super) fn label(&self) -> String {
        format!("{}.default.default.{}", self.0.text("ServiceName"), self.0.text("Datacenter"))
    }

    pub(super) fn start(&self) -> &Value {
        &self.0["Nodes"][self.0.text("StartNode")]
    }

    /// The node that a route or a split leads to.
    pub(super) fn next(&self, edge: &Value) -> &Value {
        &self.0["Nodes"][edge.text("NextNode")]
    }

    /// The nodes where it ends. Each becomes a cluster.
    pub(super) fn resolvers(&self) -> impl Iterator<Item = &Value> {
        self.0["Nodes"].pairs().map(|(_, node)| node).filter(|node| node.has("Resolver"))
    }

    pub(super) fn target(&self, resolver: &Value) -> &Value {
        &self.0["Targets"][resolver["Resolver"].text("Target")]
    }

    /// The target of a resolver, and then those that it fails over to. Those in peers are left out.
    pub(super) fn targets(&self, resolver: &Value) -> Vec<&Value> {
        let failover = resolver["Resolver"]["Failover"].texts("Targets").into_iter().map(|id| &self.0["Targets"][id]);
        [self.target(resolver)].into_iter().chain(failover).filter(|target| !target.has("Peer")).collect()
    }

    pub(super) fn has_peers(&self) -> bool {
        self.0["Targets"].pairs().any(|(_, target)| target.has("Peer"))
    }

    /// The name of a resolver's cluster.
    pub(super) fn cluster(&self, resolver: &Value) -> String {
        let target = self.target(resolver);
        let name = target.text_or("Name", target.text("ID"));
        match self.0.text("CustomizationHash") {
            "" => name.to_owned(),
            hash => format!("{hash}~{name}"),
        }
    }
}
