//! Where answers are found: in the whole state on a server, in parts of it on a client agent.

use std::net::IpAddr;

use quorate_node::View;
use quorate_state::{Index, State};

/// A catalog, of which some parts may not be known yet.
pub trait Source {
    /// A state that has everything about a service. `None` if that is not known yet.
    fn service(&self, name: &str) -> Option<&State>;
    /// A state that has a node, if it exists. `None` if that is not known yet.
    fn node(&self, name: &str) -> Option<&State>;
    /// A state that has the nodes and services at an address. `None` if that is not known yet.
    fn address(&self, address: IpAddr) -> Option<&State>;
    /// A number that grows with each change.
    fn index(&self) -> Index;
}

impl Source for State {
    fn service(&self, _: &str) -> Option<&State> {
        Some(self)
    }

    fn node(&self, _: &str) -> Option<&State> {
        Some(self)
    }

    fn address(&self, _: IpAddr) -> Option<&State> {
        Some(self)
    }

    fn index(&self) -> Index {
        self.index()
    }
}

impl Source for View {
    fn service(&self, name: &str) -> Option<&State> {
        self.about_service(name)
    }

    fn node(&self, name: &str) -> Option<&State> {
        self.about_node(name)
    }

    fn address(&self, address: IpAddr) -> Option<&State> {
        self.about_address(address)
    }

    fn index(&self) -> Index {
        self.index()
    }
}
