//! Takes the content out of an answer. A node of any release may have sent that, so its kind is checked.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_state::{
    AclEntry, Autopilot, Check, Index, Key, KeyEntry, Node, NodeCoordinate, PreparedQuery, Service, Session,
};

use super::feed::Batch;
use super::{Answer, Execution, Instance, NodeEntries, NodeServices, Summary};
use crate::error::Refusal;
use crate::service_ca::ServiceRoots;

macro_rules! accessors {
    ($($name:ident: $variant:ident($content:ty),)+) => {
        impl Answer {$(
            #[doc = concat!("The content of [`Answer::", stringify!($variant), "`]. Fails for any other kind.")]
            pub fn $name(&self) -> Result<&$content, Refusal> {
                if let Self::$variant(content) = self { Ok(content) } else { Err(Refusal::wrong_reply()) }
            }
        )+}
    };
}

/// The names of services, with their tags.
type ServiceTags = BTreeMap<Box<str>, BTreeSet<Box<str>>>;

accessors! {
    key: Key(Option<Arc<KeyEntry>>),
    keys: Keys([(Key, Arc<KeyEntry>)]),
    names: Names([Key]),
    nodes: Nodes([Arc<Node>]),
    services: Services(ServiceTags),
    instances: Instances([(Arc<Node>, Arc<Service>)]),
    node_services: NodeServices(Option<NodeServices>),
    checks: Checks([Arc<Check>]),
    health: Health([Instance]),
    summary: Summary(Summary),
    node_entries: NodeEntries(NodeEntries),
    sessions: Sessions([Arc<Session>]),
    coordinates: Coordinates([Arc<NodeCoordinate>]),
    autopilot: Autopilot(Option<Arc<Autopilot>>),
    change: Change(Index),
    queries: Queries([Arc<PreparedQuery>]),
    execution: Execution(Option<Arc<Execution>>),
    acl: Acl([AclEntry]),
    service_roots: ServiceRoots(ServiceRoots),
    batch: Changes(Batch),
    json: Json(Arc<str>),
}
