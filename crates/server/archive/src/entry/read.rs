//! Which records each entry becomes.

use std::sync::Arc;

use quorate_base::msgpack::Value;
use quorate_state::{Autopilot, Check, Index, Node, Record, Service, Stamp};

use super::key::read_key;
use super::virtual_ip;
use crate::acl::Unfit;
use crate::config::{self, OldIntentions};
use crate::json::given;
use crate::kind::Kind;
use crate::service_ca::CaReader;
use crate::tables::{read_coordinate, read_query, read_session};
use crate::wire::Wire as _;
use crate::{acl, documents};

/// The description of entries that were imported from other clusters.
const OF_PEERS: &str = "nodes, services and checks of peered clusters";

/// Reads entries. Some depend on earlier ones.
#[derive(Default)]
pub(crate) struct EntryReader {
    /// The last index of the state, from the header of `state.bin`.
    pub(crate) last_index: Index,
    /// The node of the last registration. Consul repeats a node with each of its services and checks.
    last_node: String,
    ca: CaReader,
    pub(crate) config: quorate_mesh::archived::Reader,
    pub(crate) old_intentions: OldIntentions,
}

impl EntryReader {
    /// Appends the records for an entry of this many bytes, unless Quorate has no place for it.
    pub(crate) fn read(
        &mut self,
        kind: Kind,
        entry: &Value<'_>,
        bytes: usize,
        records: &mut Vec<Record>,
    ) -> Result<(), Unfit> {
        // A query belongs to this cluster even if it looks in a peered one.
        if let Some(foreign) = foreign(entry).filter(|what| kind != Kind::QUERY || *what != OF_PEERS) {
            return Err(Unfit::LeftOut(foreign));
        }
        match kind {
            Kind::KEY => records.push(documents::read(entry).unwrap_or_else(|| {
                let (key, entry) = read_key(entry);
                Record::Key(key, Arc::new(entry))
            })),
            Kind::TOMBSTONE => {
                let (key, entry) = read_key(entry);
                records.push(Record::Tombstone(key, entry.stamp.modified));
            }
            Kind::SESSION => records.extend(read_session(entry).map(|session| Record::Session(Arc::new(session)))),
            Kind::REGISTRATION => self.read_registration(entry, records),
            Kind::COORDINATES => {
                let own = entry.items().iter().filter(|item| foreign(item).is_none());
                let read = own.filter_map(|item| read_coordinate(item, self.last_index));
                records.extend(read.map(|coordinate| Record::Coordinate(Arc::new(coordinate))));
                return entry.items().iter().find_map(foreign).map_or(Ok(()), |what| Err(Unfit::LeftOut(what)));
            }
            Kind::AUTOPILOT => records.push(Record::Autopilot(Arc::new(Autopilot::read(entry)))),
            Kind::QUERY => records.extend(read_query(entry).map(|query| Record::Query(Arc::new(query)))),
            Kind::CONFIG_ENTRY => records.push(config::read(&mut self.config, entry.bytes())?),
            Kind::OLD_INTENTION => self.old_intentions.add(entry)?,
            Kind::VIRTUAL_IP => records.extend(virtual_ip::read(entry)),
            Kind::FREE_VIRTUAL_IP => records.extend(virtual_ip::read_counter(entry)),
            Kind::CA_ROOT => self.ca.add_root(entry, bytes)?,
            Kind::CA_KEY => self.ca.add_key(entry),
            Kind::CA_CONFIG => {
                records.extend(std::mem::take(&mut self.ca).finish(entry).map(|ca| Record::ServiceCa(Arc::new(ca))))
            }
            other => records.extend(acl::read(other, entry)?),
        }
        Ok(())
    }

    fn read_registration(&mut self, entry: &Value<'_>, records: &mut Vec<Record>) {
        let mut node = Node::read(entry);
        let service = given(entry, "Service").map(Service::read);
        let check = given(entry, "Check").map(Check::read);
        let name = node.name.clone();
        if name != self.last_node {
            self.last_node.clone_from(&name);
            if node.stamp.created == 0 {
                // Consul saves the indices of nodes only since 1.8.3. Like Consul, use the last index for older archives.
                node.stamp = Stamp { created: self.last_index, modified: self.last_index };
            }
            records.push(Record::Node(Arc::new(node)));
        }
        records.extend(service.map(|service| Record::Service(Arc::new(Service { node: name, ..service }))));
        records.extend(check.map(|check| Record::Check(Arc::new(check))));
    }
}

/// A description of an entry that belongs to a different cluster or, in Consul Enterprise, to a namespace or partition.
/// Without those, it would replace an entry of the same name.
fn foreign(entry: &Value<'_>) -> Option<&'static str> {
    entry.fields().find_map(|(name, value)| match name {
        b"PeerName" | b"Peer" if !value.bytes().is_empty() => Some(OF_PEERS),
        b"Namespace" | b"Partition" if !matches!(value.bytes(), b"" | b"default") => {
            Some("entries in namespaces or partitions of Consul Enterprise")
        }
        b"Service" | b"ServiceName" | b"Check" => foreign(value),
        _ => None,
    })
}
