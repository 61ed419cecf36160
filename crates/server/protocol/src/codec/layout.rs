//! The layout itself: the order of fields and the tags of variants. This is what is on people's disks. Additions go
//! last and name the format that introduced them.

use std::sync::Arc;

use quorate_base::Coordinate;
use quorate_state::*;

use super::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};

wire_struct!(
    Command { now_ms, operation }
    hint author since 16 hint wall_offset_ms since 16 hint premises since 19 hint term_start_ms since 22
);
wire_struct!(Premise { subject, value });
wire_enum!(Subject {
    1 = NodeName(name), 2 = NodeIndex(name), 3 = NodeWithId(id), 4 = ServiceName(node, id), 5 = CheckOwner(node, id),
    6 = QueryName(id),
});
wire_enum!(Operation {
    1 = Key(operation),
    2 = Txn(operations),
    3 = SessionCreate(session),
    4 = SessionDestroy(id),
    5 = Register(registration),
    6 = Deregister(deregistration),
    7 = Reap(index),
    8 = Restore(step),
    9 = ActivateFormat(format) since 2,
    10 = UpdateCoordinates(coordinates) since 3,
    11 = SetAutopilot(autopilot, at) since 3,
    12 = QueryCreate(query) since 4,
    13 = QueryUpdate(query) since 4,
    14 = QueryDelete(id) since 4,
    15 = Acl(operation) since 5,
    16 = Documents(change) since 6,
    17 = Federation(operation) since 7,
    18 = Config(change) since 9,
    19 = SetServiceCa(ca) since 9,
    20 = Migrate(epoch, step) since 11,
    21 = AdvanceIndex since 12,
    22 = SetManualIps(service, addresses) since 15,
    23 = History(operation) since 16,
    24 = Roster(operation) since 19,
    25 = Folder(change) since 22,
    40 = SetCa(ca) since 5,
});
wire_enum!(AclOperation { 1 = Create(entry), 2 = Update(entry), 3 = Delete(id), 4 = Bootstrap(token, reset), 5 = Expire });
wire_struct!(DocumentChange { since, documents, steps, events since 16 else Vec::new() });
wire_struct!(KeyOperation { key, verb });
wire_enum!(KeyVerb {
    1 = Set(value),
    2 = Cas(value, index),
    3 = Lock(value, session),
    4 = Unlock(value, session),
    5 = Delete,
    6 = DeleteCas(index),
    7 = DeleteTree,
    8 = Get,
    9 = GetOrEmpty,
    10 = GetTree,
    11 = CheckIndex(index),
    12 = CheckSession(session),
    13 = CheckNotExists,
});
wire_struct!(KeyValue { value, flags });
wire_enum!(TxnOperation {
    1 = Key(operation),
    2 = Node(verb, node),
    3 = Service(verb, service),
    4 = Check(verb, check),
});
wire_enum!(CatalogVerb { 1 = Set, 2 = Cas(index), 3 = Get, 4 = Delete, 5 = DeleteCas(index) });
wire_struct!(Registration { node, skip_node_update, service, checks });
wire_struct!(Deregistration { node, service_id, check_id });
wire_enum!(RestoreStep {
    1 = Begin(id),
    2 = Add { id, number, records },
    3 = Commit { id, steps },
    4 = Abandon(id),
    5 = Replace(replacement) since 22,
    6 = DiscardKept since 22,
});
wire_struct!(Replacement { source, revives_tokens, access_policies });
wire_enum!(RestoreSource { 1 = Staged { id, steps, is_own }, 2 = Kept(index) });
wire_struct!(FolderChange { prefix, target, seen });

wire_struct!(Stamp { created, modified });
wire_struct!(KeyEntry { value, flags, session, lock_index, stamp });
wire_struct!(Node { id, name, address, tagged_addresses, meta, locality, stamp });
wire_struct!(Service {
    node,
    id,
    name,
    tags,
    address,
    tagged_addresses,
    meta,
    port,
    socket_path,
    weights,
    enable_tag_override,
    kind,
    proxy,
    connect,
    ports,
    locality,
    ai,
    stamp,
});
wire_struct!(ServiceAddress { address, port });
wire_struct!(Weights { passing, warning });
wire_enum!(CheckStatus { 1 = Passing, 2 = Warning, 3 = Critical });
wire_struct!(Check {
    node,
    id,
    name,
    status,
    notes,
    output,
    service_id,
    service_name,
    service_tags,
    kind,
    interval,
    timeout,
    exposed_port,
    definition,
    stamp,
});
wire_struct!(Session {
    id,
    name,
    node,
    lock_delay_ns,
    behavior,
    ttl,
    ttl_ms,
    node_checks,
    checks,
    service_checks,
    stamp,
});
wire_enum!(SessionBehavior { 1 = Release, 2 = Delete });
wire_struct!(ServiceCheckReference { id, namespace });
wire_struct!(NodeCoordinate { node, segment, coordinate, modified });
wire_struct!(Coordinate { position, error, adjustment, height });
wire_struct!(Autopilot {
    cleanup_dead_servers,
    last_contact_threshold_ns,
    max_trailing_logs,
    min_quorum,
    server_stabilization_time_ns,
    redundancy_zone_tag,
    disable_upgrade_migration,
    upgrade_version_tag,
    stamp,
});
wire_struct!(PreparedQuery { id, name, session, token, template, selector, dns_ttl, stamp });
wire_struct!(Secret { exposed });
wire_struct!(QueryTemplate { kind, regexp, remove_empty_tags });
wire_struct!(Selector {
    service,
    failover,
    only_passing,
    ignored_checks,
    near,
    tags,
    node_meta,
    service_meta,
    only_mesh,
    peer,
});
wire_struct!(Failover { nearest, datacenters, targets });
wire_struct!(FailoverTarget { peer, datacenter, partition, namespace });
wire_enum!(AclEntry { 1 = Token(it), 2 = Policy(it), 3 = Role(it), 4 = AuthMethod(it), 5 = BindingRule(it) });
wire_enum!(AclId { 1 = Token(id), 2 = Policy(id), 3 = Role(id), 4 = AuthMethod(name), 5 = BindingRule(id) });
wire_struct!(Token {
    accessor, secret, description, grants, is_local, auth_method, created_ns, expires_ns, stamp,
    name since 10 else String::new(),
});
wire_struct!(Grants { policies, roles, services, nodes, templates });
wire_struct!(Link { id, name });
wire_struct!(ServiceIdentity { service, datacenters });
wire_struct!(NodeIdentity { node, datacenter });
wire_struct!(TemplatedPolicy { template, name, datacenters });
wire_struct!(Policy { id, name, description, rules, datacenters, stamp });
wire_struct!(Role { id, name, description, grants, stamp });
wire_struct!(AuthMethod {
    name, kind, display_name, description, token_ttl_ns, token_locality, config, stamp,
    token_name_format since 10 else String::new(),
});
wire_struct!(BindingRule { id, description, auth_method, selector, bind_type, bind_name, bind_variables, stamp });
wire_struct!(BuiltInCa { roots, key, revision, cluster since 19 else None });
wire_struct!(Root { certificate, trusted_until_ms });
wire_enum!(Topic {
    1 = Key(key),
    2 = KeysUnder(key),
    3 = Nodes,
    4 = Node(name),
    5 = NodeChecks(name),
    6 = Services,
    7 = Service(name),
    8 = Health(name),
    9 = Checks,
    10 = ChecksIn(status),
    11 = Sessions,
    12 = NodeSessions(name),
    13 = Session(id),
    14 = Instances,
    15 = Coordinates since 3,
    16 = NodeCoordinate(name) since 3,
    17 = Autopilot since 3,
    18 = Queries since 4,
    19 = Tokens since 5,
    20 = Token(accessor) since 5,
    21 = Rules since 5,
    22 = Logins since 5,
    23 = Federation since 7,
    24 = Replicas since 7,
    25 = MeshService(name) since 9,
    26 = MeshHealth(name) since 9,
    27 = BeforeMesh since 9,
    28 = Config since 9,
    29 = ConfigKind(kind) since 9,
    30 = ConfigEntry(id) since 9,
    31 = ServiceCa since 9,
    32 = ServiceRoots since 9,
    33 = VirtualIps since 15,
});
wire_struct!(Header { index, offset, reaped, restored, clock_ms, format since 2 else FORMAT_FIRST });
wire_struct!(SessionReference(_));

wire_enum!(Record {
    1 = Header(header),
    2 = Key(key, entry by take_entry),
    3 = Tombstone(key, index),
    4 = Node(node),
    5 = Service(service),
    6 = Check(check),
    7 = Session(session),
    8 = LockDelay(key, until_ms),
    9 = Mark(topic, index),
    10 = Staging(id, steps),
    11 = Staged(record by take_staged),
    12 = Coordinate(coordinate) since 3,
    13 = Autopilot(autopilot) since 3,
    14 = Query(query) since 4,
    15 = Acl(entry) since 5,
    16 = AclBootstrap(index) since 5,
    17 = Document(key, content) since 6,
    18 = DocumentsChanged(index) since 6,
    19 = Federation(record) since 7,
    20 = Config(entry) since 9,
    21 = ServiceCa(ca) since 9,
    22 = Migration(migration) since 11,
    23 = VirtualIp(entry) since 15,
    24 = LastVirtualIp(offset) since 15,
    25 = History(record) since 16,
    26 = Roster(roster) since 19,
    27 = Kept(replaced) since 22,
    28 = Tokens(record) since 22,
    40 = Ca(ca) since 5,
});
wire_struct!(Replaced { index, time_ms });
wire_enum!(TokenRecord { 1 = Deleted(token), 2 = Secret(index, secret), 3 = Imported(accessor) });
wire_struct!(DeletedToken { was_static, index, secret_id });

/// Reads the entry of a key, without counting it against the reader's memory limit.
fn take_entry(from: &mut Reader<'_>) -> Result<Arc<KeyEntry>, Malformed> {
    KeyEntry::take(from).map(Arc::new)
}

/// Reads the content of a record that belongs to an unfinished restore, or to a kept state. That is never a record of the same kind.
fn take_staged(from: &mut Reader<'_>) -> Result<Box<Record>, Malformed> {
    const STAGED: u8 = 11;
    // Checked before descending, so that nested tags can't exhaust the stack.
    if from.peek() == Some(STAGED) { Err(Malformed::Tag(STAGED)) } else { Wire::take(from) }
}
