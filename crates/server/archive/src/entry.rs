//! Converts between records of the state and the entries of `state.bin`.
//!
//! Each entry is one of Consul's structs in MessagePack, with the field names of Go. Readers ignore unknown fields, so fields
//! that only newer releases have are written, too.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_api::{CheckDefinition, ConnectProxy, Kept, Locality, ServiceConnect, ServicePort};
use quorate_base::Coordinate;
use quorate_base::duration::GoDuration;
use quorate_base::msgpack::{Value, put_map, put_text, put_unsigned};
use quorate_state::{
    Autopilot, Check, CheckStatus, Index, Key, KeyEntry, Node, NodeCoordinate, Record, Service, ServiceAddress,
    ServiceCheckReference, Session, SessionBehavior, SessionId, Stamp, State, Weights,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value as Json, json};
use uuid::Uuid;

use crate::acl::Unfit;
use crate::config::{self, OldIntentions};
use crate::json::{field, given, put, settings_to_json, text_map, to_json};
use crate::kind::Kind;
use crate::service_ca::{self, CaReader};
use crate::{acl, documents, prepared};

/// The fields of [`CheckDefinition`] that are nanoseconds in an archive, and text in JSON.
const DURATIONS: [&str; 3] = ["Interval", "Timeout", "DeregisterCriticalServiceAfter"];

/// The description of entries that were imported from other clusters.
const OF_PEERS: &str = "nodes, services and checks of peered clusters";

/// Appends the entry for a record, if Consul's state has such a thing.
pub(crate) fn write(out: &mut Vec<u8>, record: &Record, state: &State, datacenter: &str) {
    match record {
        Record::Key(key, entry) => write_key(out, key, entry),
        Record::Tombstone(key, index) => {
            let entry = KeyEntry {
                value: [].into(),
                flags: 0,
                session: None,
                lock_index: 0,
                stamp: Stamp { created: 0, modified: *index },
            };
            out.push(Kind::TOMBSTONE.number());
            write_key_fields(out, key, &entry);
        }
        Record::Node(node) => write_registration(out, node, datacenter, None),
        Record::Service(service) => {
            if let Some(node) = state.node(&service.node) {
                write_registration(out, node, datacenter, Some(("Service", service_fields(service))));
            }
        }
        Record::Check(check) => {
            if let Some(node) = state.node(&check.node) {
                write_registration(out, node, datacenter, Some(("Check", check_fields(check))));
            }
        }
        Record::Session(session) => {
            out.push(Kind::SESSION.number());
            put(out, &session_fields(session));
        }
        // Consul has a list there, because its log entries have one.
        Record::Coordinate(coordinate) => {
            out.push(Kind::COORDINATES.number());
            put(out, &json!([coordinate_fields(coordinate)]));
        }
        Record::Autopilot(autopilot) => {
            out.push(Kind::AUTOPILOT.number());
            put(out, &autopilot_fields(autopilot));
        }
        Record::Query(query) => {
            out.push(Kind::QUERY.number());
            put(out, &prepared::fields(query));
        }
        Record::Acl(entry) => acl::write(out, entry),
        Record::AclBootstrap(index) => acl::write_bootstrap(out, *index),
        Record::Document(key, content) => documents::write(out, key, content, state.documents_changed()),
        Record::ServiceCa(ca) => service_ca::write(out, ca, state.index()),
        Record::Config(entry) => config::write(out, entry),
        Record::Header(_) if state.config_bytes() > 0 => config::write_intention_format(out),
        Record::Header(_)
        | Record::DocumentsChanged(_)
        | Record::LockDelay(..)
        | Record::Mark(..)
        | Record::Staging(..)
        | Record::Staged(_)
        | Record::Federation(_)
        | Record::Migration(_)
        | Record::Ca(_) => {}
    }
}

/// There are many keys, so they are written without a detour through JSON.
fn write_key(out: &mut Vec<u8>, key: &Key, entry: &KeyEntry) {
    out.push(Kind::KEY.number());
    write_key_fields(out, key, entry);
}

fn write_key_fields(out: &mut Vec<u8>, key: &Key, entry: &KeyEntry) {
    put_map(out, 7);
    put_text(out, b"Key");
    put_text(out, key.as_bytes());
    put_text(out, b"Value");
    put_text(out, &entry.value);
    put_text(out, b"Session");
    put_text(out, entry.session.map(|session| session.to_string()).unwrap_or_default().as_bytes());
    let numbers = [
        ("Flags", entry.flags),
        ("LockIndex", entry.lock_index),
        ("CreateIndex", entry.stamp.created),
        ("ModifyIndex", entry.stamp.modified),
    ];
    for (name, number) in numbers {
        put_text(out, name.as_bytes());
        put_unsigned(out, number);
    }
}

/// Writes a node, alone or with one of its services or checks.
fn write_registration(out: &mut Vec<u8>, node: &Node, datacenter: &str, part: Option<(&str, Json)>) {
    let mut fields = node_fields(node, datacenter);
    if let Some((name, part)) = part {
        fields[name] = part;
    }
    out.push(Kind::REGISTRATION.number());
    put(out, &fields);
}

/// The fields of a node, as in a registration.
pub fn node_fields(node: &Node, datacenter: &str) -> Json {
    json!({
        "Datacenter": datacenter,
        "ID": node.id,
        "Node": node.name,
        "Address": node.address,
        "TaggedAddresses": filled(&node.tagged_addresses),
        "NodeMeta": filled(&node.meta),
        "Locality": kept(&node.locality),
        "CreateIndex": node.stamp.created,
        "ModifyIndex": node.stamp.modified,
    })
}

/// The fields of an instance, without its node.
pub fn service_fields(service: &Service) -> Json {
    let address =
        |(purpose, at): (&String, &ServiceAddress)| (purpose.clone(), json!({"Address": at.address, "Port": at.port}));
    json!({
        "Kind": service.kind,
        "ID": service.id,
        "Service": service.name,
        "Tags": service.tags[..],
        "Address": service.address,
        "TaggedAddresses": service.tagged_addresses.iter().map(address).collect::<serde_json::Map<_, _>>(),
        "Meta": filled(&service.meta),
        "Port": service.port,
        "SocketPath": service.socket_path,
        "Weights": {"Passing": service.weights.passing, "Warning": service.weights.warning},
        "EnableTagOverride": service.enable_tag_override,
        "Proxy": kept(&service.proxy),
        "Connect": kept(&service.connect),
        "Ports": kept(&service.ports),
        "Locality": kept(&service.locality),
        "AI": kept(&service.ai),
        "CreateIndex": service.stamp.created,
        "ModifyIndex": service.stamp.modified,
    })
}

/// The fields of a check.
pub fn check_fields(check: &Check) -> Json {
    json!({
        "Node": check.node,
        "CheckID": check.id,
        "Name": check.name,
        "Status": check.status.as_str(),
        "Notes": check.notes,
        "Output": check.output,
        "ServiceID": check.service_id,
        "ServiceName": check.service_name,
        "ServiceTags": check.service_tags[..],
        "Type": check.kind,
        "Interval": check.interval,
        "Timeout": check.timeout,
        "ExposedPort": check.exposed_port,
        "Definition": definition(&check.definition),
        "CreateIndex": check.stamp.created,
        "ModifyIndex": check.stamp.modified,
    })
}

/// The fields of a session.
pub fn session_fields(session: &Session) -> Json {
    let service_check = |check: &ServiceCheckReference| json!({"ID": check.id, "Namespace": check.namespace});
    json!({
        "ID": session.id.to_string(),
        "Name": session.name,
        "Node": session.node,
        "LockDelay": session.lock_delay_ns,
        "Behavior": match session.behavior {
            SessionBehavior::Release => "release",
            SessionBehavior::Delete => "delete",
        },
        "TTL": session.ttl,
        "NodeChecks": session.node_checks,
        "ServiceChecks": session.service_checks.as_ref().map(|checks| checks.iter().map(service_check).collect::<Vec<_>>()),
        "Checks": session.checks,
        "CreateIndex": session.stamp.created,
        "ModifyIndex": session.stamp.modified,
    })
}

/// The fields of a node's coordinate.
pub fn coordinate_fields(of_node: &NodeCoordinate) -> Json {
    let Coordinate { position, error, adjustment, height } = of_node.coordinate;
    json!({
        "Node": of_node.node,
        "Segment": of_node.segment,
        "Coord": {"Vec": position, "Error": error, "Adjustment": adjustment, "Height": height},
    })
}

/// The fields of autopilot's configuration.
pub fn autopilot_fields(autopilot: &Autopilot) -> Json {
    json!({
        "CleanupDeadServers": autopilot.cleanup_dead_servers,
        "LastContactThreshold": autopilot.last_contact_threshold_ns,
        "MaxTrailingLogs": autopilot.max_trailing_logs,
        "MinQuorum": autopilot.min_quorum,
        "ServerStabilizationTime": autopilot.server_stabilization_time_ns,
        "RedundancyZoneTag": autopilot.redundancy_zone_tag,
        "DisableUpgradeMigration": autopilot.disable_upgrade_migration,
        "UpgradeVersionTag": autopilot.upgrade_version_tag,
        "CreateIndex": autopilot.stamp.created,
        "ModifyIndex": autopilot.stamp.modified,
    })
}

/// A map; nil if it is empty, which Consul answers as `null`, not as `{}`.
fn filled(map: &BTreeMap<String, String>) -> Option<&BTreeMap<String, String>> {
    Some(map).filter(|map| !map.is_empty())
}

/// A part that the state keeps as JSON text; nil if there is none.
fn kept(text: &str) -> Json {
    serde_json::from_str(text).unwrap_or_default()
}

fn definition(text: &str) -> Json {
    let Ok(part) = Kept::<CheckDefinition>::from_text(text).part() else { return Json::Null };
    let mut fields = kept(text);
    for (name, duration) in DURATIONS.iter().zip([part.interval, part.timeout, part.deregister_critical_service_after])
    {
        if let Some(field) = fields.get_mut(name) {
            *field = duration.0.into();
        }
    }
    fields
}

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
            Kind::AUTOPILOT => records.push(Record::Autopilot(Arc::new(read_autopilot(entry)))),
            Kind::QUERY => records.extend(prepared::read(entry).map(|query| Record::Query(Arc::new(query)))),
            Kind::CONFIG_ENTRY => records.push(config::read(&mut self.config, entry.bytes())?),
            Kind::OLD_INTENTION => self.old_intentions.add(entry)?,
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
        let mut node = read_node(entry);
        let (service, check) = (given(entry, "Service").map(read_service), given(entry, "Check").map(read_check));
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
        b"PeerName" if !value.bytes().is_empty() => Some(OF_PEERS),
        b"Namespace" | b"Partition" if !matches!(value.bytes(), b"" | b"default") => {
            Some("entries in namespaces or partitions of Consul Enterprise")
        }
        b"Service" | b"Check" => foreign(value),
        _ => None,
    })
}

/// Reads a key with its entry.
pub fn read_key(entry: &Value<'_>) -> (Key, KeyEntry) {
    let mut key = Key::from("");
    let mut read = KeyEntry { value: [].into(), flags: 0, session: None, lock_index: 0, stamp: Stamp::default() };
    for (name, value) in entry.fields() {
        match name {
            b"Key" => key = value.bytes().into(),
            b"Value" => read.value = value.bytes().into(),
            b"Flags" => read.flags = value.unsigned(),
            b"Session" => read.session = session_id(value),
            b"LockIndex" => read.lock_index = value.unsigned(),
            _ => read_stamp(name, value, &mut read.stamp),
        }
    }
    (key, read)
}

/// Reads a session's id.
pub fn session_id(value: &Value<'_>) -> Option<SessionId> {
    SessionId::new(Uuid::try_parse_ascii(value.bytes()).ok()?)
}

fn read_stamp(name: &[u8], value: &Value<'_>, stamp: &mut Stamp) {
    let index: Index = value.unsigned();
    match name {
        b"CreateIndex" => stamp.created = index,
        b"ModifyIndex" => stamp.modified = index,
        _ => {}
    }
}

/// Reads a session; `None` if it has no id.
pub fn read_session(entry: &Value<'_>) -> Option<Session> {
    let mut session = Session {
        id: session_id(entry.fields().find(|(name, _)| *name == b"ID")?.1)?,
        name: String::new(),
        node: String::new(),
        lock_delay_ns: 0,
        behavior: SessionBehavior::Release,
        ttl: String::new(),
        ttl_ms: 0,
        node_checks: None,
        checks: Vec::new(),
        service_checks: None,
        stamp: Stamp::default(),
    };
    for (name, value) in entry.fields() {
        match name {
            b"Name" => session.name = value.text(),
            b"Node" => session.node = value.text(),
            b"LockDelay" => session.lock_delay_ns = value.signed(),
            b"Behavior" if value.bytes() == b"delete" => session.behavior = SessionBehavior::Delete,
            b"TTL" => {
                session.ttl = value.text();
                session.ttl_ms = GoDuration::parse(&session.ttl).map_or(0, GoDuration::as_ms);
            }
            b"NodeChecks" if *value != Value::Nil => session.node_checks = Some(value.texts()),
            b"Checks" => session.checks = value.texts(),
            b"ServiceChecks" if *value != Value::Nil => {
                session.service_checks = Some(value.items().iter().map(read_service_check).collect());
            }
            _ => read_stamp(name, value, &mut session.stamp),
        }
    }
    Some(session)
}

/// Reads the coordinate of a node; `None` if its space is a different one. Archives don't say when it last changed.
pub fn read_coordinate(item: &Value<'_>, modified: Index) -> Option<NodeCoordinate> {
    let mut of_node = NodeCoordinate { modified, ..NodeCoordinate::default() };
    let mut position = Vec::new();
    for (name, value) in item.fields() {
        match name {
            b"Node" => of_node.node = value.text(),
            b"Segment" => of_node.segment = value.text(),
            b"Coord" => {
                for (name, value) in value.fields() {
                    match name {
                        b"Vec" => position = value.items().iter().map(Value::float).collect(),
                        b"Error" => of_node.coordinate.error = value.float(),
                        b"Adjustment" => of_node.coordinate.adjustment = value.float(),
                        b"Height" => of_node.coordinate.height = value.float(),
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }
    of_node.coordinate.position = position.try_into().ok()?;
    Some(of_node)
}

/// Reads autopilot's configuration.
pub fn read_autopilot(entry: &Value<'_>) -> Autopilot {
    let mut autopilot = Autopilot::default();
    for (name, value) in entry.fields() {
        match name {
            b"CleanupDeadServers" => autopilot.cleanup_dead_servers = value.is_true(),
            b"LastContactThreshold" => autopilot.last_contact_threshold_ns = value.signed(),
            b"MaxTrailingLogs" => autopilot.max_trailing_logs = value.unsigned(),
            b"MinQuorum" => autopilot.min_quorum = value.unsigned(),
            b"ServerStabilizationTime" => autopilot.server_stabilization_time_ns = value.signed(),
            b"RedundancyZoneTag" => autopilot.redundancy_zone_tag = value.text(),
            b"DisableUpgradeMigration" => autopilot.disable_upgrade_migration = value.is_true(),
            b"UpgradeVersionTag" => autopilot.upgrade_version_tag = value.text(),
            _ => read_stamp(name, value, &mut autopilot.stamp),
        }
    }
    autopilot
}

fn read_service_check(value: &Value<'_>) -> ServiceCheckReference {
    let mut check = ServiceCheckReference { id: String::new(), namespace: String::new() };
    for (name, value) in value.fields() {
        match name {
            b"ID" => check.id = value.text(),
            b"Namespace" => check.namespace = value.text(),
            _ => {}
        }
    }
    check
}

/// Reads a node, alone or from a struct that starts with its fields.
pub fn read_node(entry: &Value<'_>) -> Node {
    let mut node = Node::default();
    for (name, value) in entry.fields() {
        match name {
            b"ID" => node.id = value.text(),
            b"Node" => node.name = value.text(),
            b"Address" => node.address = value.text(),
            b"TaggedAddresses" => node.tagged_addresses = text_map(value),
            b"Meta" | b"NodeMeta" => node.meta = text_map(value),
            b"Locality" => node.locality = part_text::<Option<Locality>>(value),
            _ => read_stamp(name, value, &mut node.stamp),
        }
    }
    node
}

/// Reads an instance. It doesn't name its node.
pub fn read_service(entry: &Value<'_>) -> Service {
    read_service_fields(&mut entry.fields())
}

/// The same from the names and values of its fields.
pub fn read_service_fields(fields: &mut dyn Iterator<Item = (&[u8], &Value<'_>)>) -> Service {
    let mut service = Service::default();
    for (name, value) in fields {
        match name {
            b"Kind" => service.kind = value.text(),
            b"ID" => service.id = value.text(),
            b"Service" => service.name = value.text(),
            b"Tags" => service.tags = value.texts().into(),
            b"Address" => service.address = value.text(),
            b"TaggedAddresses" => service.tagged_addresses = value.fields().map(read_address).collect(),
            b"Meta" => service.meta = text_map(value),
            b"Port" => service.port = value.signed(),
            b"SocketPath" => service.socket_path = value.text(),
            b"Weights" if *value != Value::Nil => service.weights = read_weights(value),
            b"EnableTagOverride" => service.enable_tag_override = value.is_true(),
            b"Proxy" if !is_unset(value) => service.proxy = proxy_text(value),
            b"Connect" if !is_unset(value) => service.connect = part_text::<ServiceConnect>(value),
            b"Ports" => service.ports = part_text::<Vec<ServicePort>>(value),
            b"Locality" => service.locality = part_text::<Option<Locality>>(value),
            b"AI" => service.ai = part_text::<Option<Json>>(value),
            _ => read_stamp(name, value, &mut service.stamp),
        }
    }
    service
}

fn read_address((purpose, value): (&[u8], &Value<'_>)) -> (String, ServiceAddress) {
    let mut address = ServiceAddress::default();
    for (name, value) in value.fields() {
        match name {
            b"Address" => address.address = value.text(),
            b"Port" => address.port = value.signed(),
            _ => {}
        }
    }
    (String::from_utf8_lossy(purpose).into_owned(), address)
}

fn read_weights(value: &Value<'_>) -> Weights {
    let mut weights = Weights { passing: 0, warning: 0 };
    for (name, value) in value.fields() {
        match name {
            b"Passing" => weights.passing = value.signed(),
            b"Warning" => weights.warning = value.signed(),
            _ => {}
        }
    }
    weights
}

/// Reads a check.
pub fn read_check(entry: &Value<'_>) -> Check {
    let mut check = Check::default();
    for (name, value) in entry.fields() {
        match name {
            b"Node" => check.node = value.text(),
            b"CheckID" => check.id = value.text(),
            b"Name" => check.name = value.text(),
            b"Status" => check.status = CheckStatus::from_word(&value.text()).unwrap_or_default(),
            b"Notes" => check.notes = value.text(),
            b"Output" => check.output = value.text(),
            b"ServiceID" => check.service_id = value.text(),
            b"ServiceName" => check.service_name = value.text(),
            b"ServiceTags" => check.service_tags = value.texts().into(),
            b"Type" => check.kind = value.text(),
            b"Interval" => check.interval = value.text(),
            b"Timeout" => check.timeout = value.text(),
            b"ExposedPort" => check.exposed_port = value.signed(),
            b"Definition" if !is_unset(value) => check.definition = part_text::<CheckDefinition>(value),
            _ => read_stamp(name, value, &mut check.stamp),
        }
    }
    check
}

/// Whether a struct has only zero values. Most parts do, and need no detour through JSON.
fn is_unset(part: &Value<'_>) -> bool {
    part.fields().all(|(name, value)| match name {
        b"MeshGateway" | b"Expose" | b"TransparentProxy" | b"AccessLogs" => is_unset(value),
        _ => matches!(value, Value::Nil | Value::Bool(false) | Value::Unsigned(0) | Value::Bytes(b"")),
    })
}

/// A part as the state keeps it, which is the same text as after a registration; empty for the default.
fn part_text<T: DeserializeOwned + Serialize + Default>(value: &Value<'_>) -> String {
    json_text::<T>(to_json(value))
}

/// The same for a proxy. Since 1.15, Consul writes all settings for access logs with every service, set or not.
fn proxy_text(value: &Value<'_>) -> String {
    const ACCESS_LOGS: &str = "AccessLogs";
    let mut json = with_settings(value);
    if let Some(Json::Array(upstreams)) = json.get_mut("Upstreams") {
        *upstreams = field(value, "Upstreams").items().iter().map(with_settings).collect();
    }
    if let Some(proxy) = json.as_object_mut()
        && let Some(Json::Object(logs)) = proxy.get_mut(ACCESS_LOGS)
    {
        logs.retain(|_, setting| setting.as_bool() != Some(false) && setting.as_str() != Some(""));
        if logs.is_empty() {
            proxy.remove(ACCESS_LOGS);
        }
    }
    json_text::<ConnectProxy>(json)
}

/// A proxy or an upstream as JSON, with all of its `Config`.
fn with_settings(value: &Value<'_>) -> Json {
    let mut json = to_json(value);
    if let Some(config) = json.get_mut("Config") {
        *config = settings_to_json(field(value, "Config"));
    }
    json
}

fn json_text<T: DeserializeOwned + Serialize + Default>(json: Json) -> String {
    if json.is_null() {
        return String::new();
    }
    let part = serde_json::from_value(json.clone()).and_then(|part: T| Kept::new(&part));
    // A part that isn't understood is kept as it is.
    part.map_or_else(|_| json.to_string(), Kept::into_text)
}
