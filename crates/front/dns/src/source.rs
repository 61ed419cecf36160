//! Where answers are found: in the whole state on a server, in parts of it on a client agent.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_node::View;
use quorate_protocol::{Execution, Permissions};
use quorate_state::{Index, Reach, State};

use crate::remote::{Fetched, RemoteName};

/// A catalog, of which some parts may not be known yet.
pub trait Source {
    /// A state that has these instances of a service, and its edition: a number that changes whenever the state may
    /// differ although its indices don't. `None` if they are not known yet.
    fn instances(&self, reach: Reach, name: &str) -> Option<(&State, u64)>;

    /// A state that has the virtual IP of a service, if there is one. `None` if that is not known yet.
    fn virtual_ip(&self, name: &str) -> Option<&State>;

    /// A state that has a node, if it exists. `None` if that is not known yet.
    fn node(&self, name: &str) -> Option<&State>;
    /// A state that has the nodes and services at an address. `None` if that is not known yet.
    fn address(&self, address: IpAddr) -> Option<&State>;
    /// The result of a prepared query. `None` if it has not run yet.
    fn query(&self, _name: &str) -> Option<&Executed> {
        None
    }
    /// What other datacenters have said about a name. `None` if they were not asked yet. By default there are no
    /// others.
    fn remote(&self, _name: &RemoteName) -> Option<&Fetched> {
        static NOTHING: Fetched = Fetched { exists: false, node: None, found: Vec::new(), missing: Vec::new() };
        Some(&NOTHING)
    }

    /// What may be shown of it; `None` for everything.
    fn permissions(&self) -> Option<&Permissions> {
        None
    }
    /// Whether any instances may be shown. Proxies have names of their own, but say where their destination runs.
    fn shows_instances(&self, reach: Reach, name: &str) -> bool {
        reach == Reach::Direct || self.permissions().is_none_or(|permissions| permissions.sees_service(name))
    }
    /// A number that grows with each change.
    fn index(&self) -> Index;
}

impl Source for State {
    fn instances(&self, _: Reach, _: &str) -> Option<(&State, u64)> {
        Some((self, 0))
    }

    fn virtual_ip(&self, _: &str) -> Option<&State> {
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
    fn remote(&self, _: &RemoteName) -> Option<&Fetched> {
        None
    }

    fn instances(&self, reach: Reach, name: &str) -> Option<(&State, u64)> {
        self.edition_of(reach, name)
    }

    fn virtual_ip(&self, name: &str) -> Option<&State> {
        self.about_virtual_ip(name)
    }

    fn node(&self, name: &str) -> Option<&State> {
        self.about_node(name)
    }

    fn address(&self, address: IpAddr) -> Option<&State> {
        self.about_address(address)
    }

    fn permissions(&self) -> Option<&Permissions> {
        self.acl_filter()
    }

    fn index(&self) -> Index {
        self.index()
    }
}

/// The result of a prepared query that ran for one packet.
#[derive(Debug)]
pub struct Executed {
    /// The name that it was asked for by.
    pub name: Box<str>,
    /// What it found; `None` if there is no such query.
    pub found: Option<Arc<Execution>>,
}

/// A catalog, with the results of the prepared queries that ran so far, and the answers of other datacenters.
pub struct WithQueries<'a>(pub &'a dyn Source, pub &'a [Executed], pub &'a [(RemoteName, Fetched)]);

impl Source for WithQueries<'_> {
    fn remote(&self, name: &RemoteName) -> Option<&Fetched> {
        self.2.iter().find(|(asked, _)| asked == name).map(|(_, fetched)| fetched).or_else(|| self.0.remote(name))
    }

    fn instances(&self, reach: Reach, name: &str) -> Option<(&State, u64)> {
        self.0.instances(reach, name)
    }

    fn virtual_ip(&self, name: &str) -> Option<&State> {
        self.0.virtual_ip(name)
    }

    fn node(&self, name: &str) -> Option<&State> {
        self.0.node(name)
    }

    fn address(&self, address: IpAddr) -> Option<&State> {
        self.0.address(address)
    }

    fn query(&self, name: &str) -> Option<&Executed> {
        self.1.iter().find(|executed| *executed.name == *name)
    }

    fn permissions(&self) -> Option<&Permissions> {
        self.0.permissions()
    }

    fn index(&self) -> Index {
        self.0.index()
    }
}
