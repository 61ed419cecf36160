//! How requests and replies between servers are encoded.
//!
//! A message starts with [`MESSAGE_VERSION`] and the format of its values, which are encoded as in commands. A reply
//! has the format of its request. An error in a reply keeps everything that the caller acts on: whether a write may
//! have been carried out, who leads, whether to try again.

mod federation;
mod inspect;
mod mesh;
mod placement;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use quorate_base::account::NoRoom;
use quorate_consensus::{LogId, Member, Outcome, Progress, ProposeError, Role};
use quorate_state::*;
use tokio::sync::mpsc;

use crate::caller::Caller;
use crate::certificates::{Applicant, CaRequest, CertificateNames, Grant, LocalKey};
use crate::codec::wire::{
    Malformed, NeedsNewerFormat, Reader, Wire, Writer, put_bytes, wire_enum, wire_field, wire_struct,
};
use crate::codec::{FORMAT_NEWEST, Format, known};
use crate::error::Busy;
use crate::error::TooManyWatches;
use crate::error::{ReadError, Refusal};
use crate::events::{Event, EventList};
use crate::execute::Execute;
use crate::freshness::{Consistency, Freshness};
use crate::permissions::Holder;
use crate::pool::PoolRequest;
use crate::query::{
    AclQuery, Answer, FilterText, HealthQuery, Indexed, Instance, NodeEntries, NodeMeta, NodeServices, Overview, Query,
    ServiceSummary, Summary, SummaryQuery, Tags, Tally, TokenFilter, Usage, Wanted,
};
use crate::request::{
    AclRequest, Answered, Archive, Ask, AskEvents, Body, Govern, Login, LoginStep, Proposal, Reply, Request,
    StatusFreshness, Wait,
};
use crate::status::{Counts, Server, ServerHealth, Status};
use crate::txn::{Txn, TxnAnswer};

/// The version of everything in a message except its values. There is only one so far.
const MESSAGE_VERSION: u8 = 1;
/// The longest message in bytes, which limits how much a server buffers. It is well above the largest transaction and
/// most answers. A longer list can only be requested from the leader directly.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// Why a value can't be sent as a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unsendable {
    /// It is too long.
    #[error("it takes {bytes} bytes to send, and the limit is {MESSAGE_BYTES_MAX}")]
    TooLong {
        /// Its length.
        bytes: usize,
    },
    /// It contains something that the format can't express.
    #[error(transparent)]
    NeedsNewerFormat(#[from] NeedsNewerFormat),
}

/// Encodes a request for a server that knows this format.
pub fn encode_request(request: &Request, format: Format) -> Result<Bytes, Unsendable> {
    encode(format, |out| request.put(out))
}

/// Decodes a request. Also returns the format for its reply.
pub fn decode_request(bytes: &[u8]) -> Result<(Request, Format), Malformed> {
    let (reader, format) = begin(bytes)?;
    Ok((reader.last()?, format))
}

/// Encodes a reply, leaving out an archive's bytes. If the reply is too long, it becomes an error that says so.
pub fn encode_reply(reply: &Result<Reply, Refusal>, format: Format) -> Bytes {
    let put = |reply: &Reply, out: &mut Writer<'_>| {
        out.is_reply = true;
        tagged(REPLY, reply, out);
    };
    let refusal = match reply {
        Ok(reply) => match encode(format, |out| put(reply, out)) {
            Ok(bytes) => return bytes,
            Err(error) => {
                Refusal::Other(format!("the leader's answer can't be sent to the server that asked: {error}"))
            }
        },
        Err(refusal) => refusal.clone(),
    };
    // An error is short, and every format can express at least its text.
    let encoded = |refusal: &Refusal| encode(format, |out| tagged(REFUSAL, refusal, out));
    encoded(&refusal).or_else(|_| encoded(&Refusal::Other(refusal.to_string()))).unwrap_or_default()
}

/// Decodes a reply.
pub fn decode_reply(bytes: &[u8]) -> Result<Result<Reply, Refusal>, Malformed> {
    let (mut reader, _) = begin(bytes)?;
    match reader.byte()? {
        REPLY => Ok(Ok(reader.last()?)),
        REFUSAL => Ok(Err(reader.last()?)),
        tag => Err(Malformed::Tag(tag)),
    }
}

/// How many bytes a query takes when sent, as an estimate of its size in memory.
pub fn query_bytes(query: &Query) -> usize {
    let mut bytes = Vec::new();
    query.put(&mut Writer::new(&mut bytes, FORMAT_NEWEST));
    bytes.len()
}

const REPLY: u8 = 1;
const REFUSAL: u8 = 2;

fn encode(format: Format, put: impl FnOnce(&mut Writer<'_>)) -> Result<Bytes, Unsendable> {
    let mut bytes = Vec::with_capacity(256);
    bytes.extend([MESSAGE_VERSION, format]);
    let mut writer = Writer::new(&mut bytes, format);
    put(&mut writer);
    writer.finish()?;
    if bytes.len() > MESSAGE_BYTES_MAX { Err(Unsendable::TooLong { bytes: bytes.len() }) } else { Ok(bytes.into()) }
}

/// The values of a message, and their format.
fn begin(bytes: &[u8]) -> Result<(Reader<'_>, Format), Malformed> {
    let [version, format, values @ ..] = bytes else { return Err(Malformed::Short) };
    if *version != MESSAGE_VERSION {
        return Err(Malformed::Message(*version));
    }
    Ok((Reader::new(values, known(*format)?), *format))
}

wire_struct!(Request { datacenter, caller, client, body });
wire_enum!(Body {
    1 = Propose(proposal),
    2 = Txn(txn),
    3 = Ask(ask),
    4 = RenewSession(id),
    5 = Fire(event),
    6 = Events(ask),
    7 = Save(consistency),
    8 = Status(freshness),
    9 = Counts,
    10 = Datacenters,
    11 = ReadIndex(consistency),
    12 = Govern(change),
    13 = Servers,
    14 = Pool(request),
    15 = ReportCoordinate(coordinate) since 3,
    16 = Explain(name, consistency) since 4,
    17 = Execute(execute, consistency) since 4,
    18 = Acl(request) since 5,
    19 = Resolve since 5,
    20 = Control(message) since 6,
    21 = Federation(request) since 7,
    22 = Inspect(inspect, consistency) since 8,
    23 = Failover(access, message) since 8,
    24 = ServiceCa(request) since 9,
    25 = Config(request) since 9,
    30 = Login(login) since 5,
    31 = Logout since 5,
    40 = Ca(request) since 5,
});
wire_struct!(Login { method, meta, step });
wire_enum!(LoginStep {
    1 = Bearer(token),
    2 = StartOidc { redirect_uri, client_nonce },
    3 = FinishOidc { state, code, client_nonce },
});
wire_enum!(AclRequest {
    1 = Bootstrap(secret),
    2 = CreateToken(token, ttl_ns),
    3 = CloneToken(accessor, description),
    4 = Write(entry),
    5 = Delete(id),
});
wire_struct!(Holder { accessor, expires_ms, rules, allows_by_default });
wire_struct!(Execute { name, near, agent, address, limit, only_mesh });
wire_enum!(Govern { 1 = Remove(id), 2 = TransferLeadership(id) });
wire_enum!(CaRequest { 1 = Roots, 2 = Rotate, 3 = Sign(applicant), 4 = Introduce(applicant, intro_token) });
wire_struct!(Applicant { names, public_key, private_key });
wire_struct!(CertificateNames { node, dns_names, ip_addresses });
wire_struct!(Grant { certificate, roots, configuration, token });
wire_struct!(Proposal { operation, term });
wire_struct!(Wait { seen, at_most });
wire_struct!(AskEvents { name, wait });
wire_enum!(StatusFreshness { 1 = Local, 2 = After(consistency) });
wire_enum!(Consistency { 1 = Default, 2 = Consistent, 3 = Stale(age_max) });
wire_struct!(EventList { index, events, is_filtered since 5 else false });
wire_struct!(Txn { operations, places, incomplete, unknown_verbs, writes, consistency });
wire_struct!(TxnAnswer { outcome, freshness, is_filtered since 5 else false });
wire_struct!(TxnError { operation, reason });
wire_enum!(TxnResult { 1 = Key(key, entry, shown), 2 = Node(node), 3 = Service(service), 4 = Check(check) });
wire_enum!(ValueShown { 1 = Yes, 2 = No });
wire_struct!(Freshness { known_leader, last_contact_ms });
wire_enum!(Query {
    1 = Key(key),
    2 = Keys(prefix),
    3 = KeyNames { prefix, separator },
    4 = Nodes { meta, filter },
    5 = Services { meta, filter },
    6 = Instances { service, tags, meta, filter },
    7 = NodeServices { node, filter },
    8 = NodeChecks { node, filter },
    9 = ServiceChecks { service, meta, filter },
    10 = ChecksIn { status, meta, filter },
    11 = Health(query),
    12 = NodeEntries(node),
    13 = Session(id),
    14 = NodeSessions(node),
    15 = Sessions,
    16 = Coordinates(segment) since 3,
    17 = NodeCoordinate { node, segment } since 3,
    18 = Autopilot since 3,
    19 = NodesAt(address) since 3,
    20 = InstancesAt(address) since 3,
    21 = NodeChange(node) since 3,
    22 = AllPrepared since 4,
    23 = Prepared(id) since 4,
    24 = Acl(query) since 5,
    25 = MeshInstances { service, tags, meta, filter } since 9,
    26 = MeshHealth(query) since 9,
    27 = ServiceRoots since 9,
    28 = Config(query) since 9,
    50 = Summary(query) since 5,
});
wire_enum!(AclQuery {
    1 = Entry(id),
    2 = PolicyNamed(name),
    3 = RoleNamed(name),
    4 = OwnToken,
    5 = Expanded(accessor),
    6 = Tokens(filter),
    7 = Policies,
    8 = Roles(policy),
    9 = AuthMethods,
    10 = BindingRules(method),
});
wire_struct!(TokenFilter { depending_on, service });
wire_struct!(HealthQuery { service, tags, only_passing, is_imported, meta, filter });
wire_enum!(Wanted { 1 = Any, 2 = In(status), 3 = Unknown });
wire_enum!(Answer {
    1 = Key(entry),
    2 = Keys(keys),
    3 = Names(names),
    4 = Nodes(nodes),
    5 = Services(services),
    6 = Instances(instances),
    7 = NodeServices(node),
    8 = Checks(checks),
    9 = Health(instances),
    10 = NodeEntries(entries),
    11 = Sessions(sessions),
    12 = Coordinates(coordinates) since 3,
    13 = Autopilot(autopilot) since 3,
    14 = Change(index) since 3,
    15 = Queries(queries) since 4,
    16 = Execution(execution) since 4,
    17 = Acl(entries) since 5,
    18 = ServiceRoots(roots) since 9,
    19 = Json(text) since 9,
    50 = Summary(summary) since 5,
});
wire_struct!(NodeServices { node, has_services, services });
wire_struct!(Instance { node, service, checks });
wire_struct!(NodeEntries { node, services, checks });
wire_enum!(SummaryQuery {
    1 = Nodes(filter),
    2 = Node(name),
    3 = Services(filter),
    4 = Overview,
    5 = Usage,
    6 = Links(service),
    7 = Federation,
});
wire_enum!(Summary { 1 = Nodes(nodes), 2 = Services(services), 3 = Overview(overview), 4 = Usage(usage), 5 = Nothing });
wire_struct!(ServiceSummary {
    name,
    kind,
    tags,
    nodes,
    external_sources,
    checks,
    is_native,
    proxies,
    transparent_proxies,
});
wire_struct!(Overview { nodes, services, checks });
wire_struct!(Usage { nodes, services, instances, typical_instances, native_instances, kinds });
wire_struct!(Tally { passing, warning, critical });
wire_enum!(Response { 1 = Done, 2 = Flag(flag), 3 = Session(id), 4 = Txn(outcome), 5 = Refused(refusal), 6 = Acl(entry) since 5 });
wire_enum!(Refusal {
    1 = NoPath,
    2 = NotWritten(error),
    3 = NotRead(error),
    4 = Filter(text),
    5 = TooCostly(text),
    6 = Other(text),
    7 = NoRoom(error),
    8 = Busy(error),
    9 = Denied(text) since 5,
    10 = AclsDisabled since 5,
    11 = Remote(text) since 7,
    12 = NotPrimary since 7,
    13 = LinkBusy(text) since 7,
});
wire_enum!(NoRoom { 1 = InTotal { bytes, limit }, 2 = InShare { bytes, limit } });
wire_enum!(ReadError { 1 = NoLeader, 2 = NotLeader { leader }, 3 = TooManyWatches(error), 4 = Stopped(reason) });
wire_struct!(TooManyWatches { limit });
wire_struct!(Busy { limit });
wire_struct!(Member { name, address });
wire_enum!(Outcome { 1 = Unchanged, 2 = Unknown });
wire_struct!(Counts { keys, nodes, services, instances });
wire_struct!(Status { id, name, datacenter, role, term, format_newest, servers, progress, fatal, disk_full });
wire_struct!(Server { id, name, address, leader, voter });
wire_struct!(ServerHealth {
    id,
    name,
    address,
    leader,
    voter,
    healthy,
    alive,
    last_contact_ms,
    last_log,
    stable_since_ms,
    placement,
});
wire_enum!(Role { 1 = Learner, 2 = Follower, 3 = Candidate, 4 = Leader, 5 = Stopped });
wire_struct!(Progress { last_log, committed, applied, snapshot, purged });
wire_struct!(LogId { term, index });

impl Wire for Ask {
    fn put(&self, out: &mut Writer<'_>) {
        let Self { query, consistency, wait, near } = self;
        query.put(out);
        consistency.put(out);
        wait.put(out);
        // In an older format the answer is not sorted, which is better than none.
        if out.knows(3) {
            near.put(out);
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self {
            query: Wire::take(from)?,
            consistency: Wire::take(from)?,
            wait: Wire::take(from)?,
            near: if from.knows(3) { Wire::take(from)? } else { None },
        })
    }
}

/// It takes no bytes: a private key never leaves its machine.
impl Wire for LocalKey {
    fn put(&self, _: &mut Writer<'_>) {}

    fn take(_: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self::default())
    }
}

impl Wire for Indexed {
    fn put(&self, out: &mut Writer<'_>) {
        self.index.put(out);
        self.answer.put(out);
        put_hint(self.is_filtered, out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self::new(Wire::take(from)?, Wire::take(from)?).filtered(take_hint(from)?))
    }
}

/// Writes a flag about access control. Older formats leave it out, which does no harm.
fn put_hint(flag: bool, out: &mut Writer<'_>) {
    if out.knows(5) {
        flag.put(out);
    }
}

fn take_hint(from: &mut Reader<'_>) -> Result<bool, Malformed> {
    if from.knows(5) { Wire::take(from) } else { Ok(false) }
}

impl Wire for Event {
    fn put(&self, out: &mut Writer<'_>) {
        let Self { id, name, payload, node_filter, service_filter, tag_filter, lamport_time } = self;
        id.put(out);
        put_bytes(payload, out);
        [name, node_filter, service_filter, tag_filter].into_iter().for_each(|text| text.put(out));
        lamport_time.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let (id, payload) = (Wire::take(from)?, Box::<[u8]>::take(from)?.into_vec());
        let (name, node_filter) = (Wire::take(from)?, Wire::take(from)?);
        let (service_filter, tag_filter) = (Wire::take(from)?, Wire::take(from)?);
        Ok(Self { id, name, payload, node_filter, service_filter, tag_filter, lamport_time: Wire::take(from)? })
    }
}

impl Wire for quorate_state::Refusal {
    fn put(&self, out: &mut Writer<'_>) {
        match self {
            Self::InvalidSession(session) => {
                out.push(1);
                session.put(out);
            }
            Self::Fenced => {
                out.need(11);
                out.push(4);
            }
            Self::NotPrimary => {
                out.need(7);
                out.push(3);
            }
            Self::Invalid(reason) => {
                out.push(2);
                reason.put(out);
            }
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match from.byte()? {
            1 => Self::InvalidSession(Wire::take(from)?),
            2 => Self::Invalid(Wire::take(from)?),
            3 if from.knows(7) => Self::NotPrimary,
            4 if from.knows(11) => Self::Fenced,
            tag => return Err(Malformed::Tag(tag)),
        })
    }
}

impl Wire for ProposeError {
    fn put(&self, out: &mut Writer<'_>) {
        match self {
            Self::NotLeader { leader } => {
                out.push(1);
                leader.put(out);
            }
            Self::Overloaded { limit, unit } => {
                out.push(if *unit == BYTES { 3 } else { 2 });
                limit.put(out);
            }
            Self::TooLarge { bytes, limit } => {
                out.push(4);
                bytes.put(out);
                limit.put(out);
            }
            Self::DiskFull { reason } => {
                out.push(5);
                reason.put(out);
            }
            Self::LeadershipLost => out.push(6),
            Self::Timeout { waited_ms } => {
                out.push(7);
                waited_ms.put(out);
            }
            Self::Stopped { reason, outcome } => {
                out.push(8);
                reason.put(out);
                outcome.put(out);
            }
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match from.byte()? {
            1 => Self::NotLeader { leader: Wire::take(from)? },
            2 => Self::Overloaded { limit: Wire::take(from)?, unit: "proposals" },
            3 => Self::Overloaded { limit: Wire::take(from)?, unit: BYTES },
            4 => Self::TooLarge { bytes: Wire::take(from)?, limit: Wire::take(from)? },
            5 => Self::DiskFull { reason: Wire::take(from)? },
            6 => Self::LeadershipLost,
            7 => Self::Timeout { waited_ms: Wire::take(from)? },
            8 => Self::Stopped { reason: Wire::take(from)?, outcome: Wire::take(from)? },
            tag => return Err(Malformed::Tag(tag)),
        })
    }
}

/// What [`ProposeError::Overloaded`] counts, if not proposals.
const BYTES: &str = "bytes";

impl Wire for Reply {
    fn put(&self, out: &mut Writer<'_>) {
        match self {
            Self::Written(response) => tagged(1, response, out),
            Self::Txn(answer) => tagged(2, answer, out),
            // Whether the answer is shared or cached matters only on this server.
            Self::Answered(Answered { answer, freshness, has_new_permissions, .. }) => {
                tagged(3, answer, out);
                freshness.put(out);
                put_hint(*has_new_permissions, out);
            }
            Self::Session(session) => tagged(4, session, out),
            Self::Done => out.push(5),
            Self::Events(events) => tagged(6, events, out),
            Self::Status(status) => tagged(7, status, out),
            Self::Counts(counts) => tagged(8, counts, out),
            Self::Datacenters(names) => tagged(9, names, out),
            // Its bytes follow in pieces of their own.
            Self::Archive(Archive { index, freshness, .. }) => {
                tagged(10, index, out);
                freshness.put(out);
            }
            Self::ReadIndex(index) => tagged(11, index, out),
            Self::Servers(servers) => tagged(12, servers, out),
            Self::Acl(entry) => tagged_since(5, 13, entry, out),
            Self::Holder(holder) => tagged_since(5, 14, holder, out),
            Self::Control(answer) => tagged_since(6, 15, answer, out),
            Self::Federation(reply) => tagged_since(7, 16, reply, out),
            Self::Inspected(found, freshness) => {
                tagged_since(8, 17, found, out);
                freshness.put(out);
            }
            Self::ServiceCa(reply) => tagged_since(9, 18, reply, out),
            Self::Configured(outcome) => tagged_since(9, 19, outcome, out),
            Self::AuthUrl(url) => tagged_since(5, 30, url, out),
            Self::Roots(roots) => tagged_since(5, 40, roots, out),
            Self::Grant(grant) => tagged_since(5, 41, grant, out),
            Self::Pool(_) => out.push(NEVER_SENT),
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match from.byte()? {
            1 => Self::Written(Wire::take(from)?),
            2 => Self::Txn(Wire::take(from)?),
            3 => {
                let answered = Answered::new(Wire::take(from)?, Wire::take(from)?);
                Self::Answered(Answered { has_new_permissions: take_hint(from)?, ..answered })
            }
            4 => Self::Session(Wire::take(from)?),
            5 => Self::Done,
            6 => Self::Events(Wire::take(from)?),
            7 => Self::Status(Wire::take(from)?),
            8 => Self::Counts(Wire::take(from)?),
            9 => Self::Datacenters(Wire::take(from)?),
            10 => {
                let (index, freshness) = (Wire::take(from)?, Wire::take(from)?);
                Self::Archive(Archive { index, freshness, pieces: mpsc::channel(1).1 })
            }
            11 => Self::ReadIndex(Wire::take(from)?),
            12 => Self::Servers(Wire::take(from)?),
            13 if from.knows(5) => Self::Acl(Wire::take(from)?),
            14 if from.knows(5) => Self::Holder(Wire::take(from)?),
            15 if from.knows(6) => Self::Control(Wire::take(from)?),
            16 if from.knows(7) => Self::Federation(Wire::take(from)?),
            17 if from.knows(8) => Self::Inspected(Wire::take(from)?, Wire::take(from)?),
            18 if from.knows(9) => Self::ServiceCa(Wire::take(from)?),
            19 if from.knows(9) => Self::Configured(Wire::take(from)?),
            30 if from.knows(5) => Self::AuthUrl(Wire::take(from)?),
            40 if from.knows(5) => Self::Roots(Wire::take(from)?),
            41 if from.knows(5) => Self::Grant(Wire::take(from)?),
            tag => return Err(Malformed::Tag(tag)),
        })
    }
}

/// A placeholder tag for values that never leave the agent. It is never decoded.
const NEVER_SENT: u8 = 255;

impl Wire for PoolRequest {
    fn put(&self, out: &mut Writer<'_>) {
        out.push(NEVER_SENT);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Err(Malformed::Tag(from.byte()?))
    }
}

fn tagged(tag: u8, value: &impl Wire, out: &mut Writer<'_>) {
    out.push(tag);
    value.put(out);
}

fn tagged_since(format: Format, tag: u8, value: &impl Wire, out: &mut Writer<'_>) {
    out.need(format);
    tagged(tag, value, out);
}

impl Wire for Caller {
    fn put(&self, out: &mut Writer<'_>) {
        self.token().unwrap_or("").to_owned().put(out);
        put_hint(self.is_itself(), out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let secret = String::take(from)?;
        Ok(if take_hint(from)? { Self::itself() } else { Self::with_token(&secret) })
    }
}

impl Wire for IpAddr {
    fn put(&self, out: &mut Writer<'_>) {
        match self {
            Self::V4(address) => {
                out.push(4);
                address.octets().into_iter().for_each(|byte| out.push(byte));
            }
            Self::V6(address) => {
                out.push(6);
                address.octets().into_iter().for_each(|byte| out.push(byte));
            }
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        match from.byte()? {
            4 => Ok(octets::<4>(from)?.into()),
            6 => Ok(octets::<16>(from)?.into()),
            tag => Err(Malformed::Tag(tag)),
        }
    }
}

fn octets<const COUNT: usize>(from: &mut Reader<'_>) -> Result<[u8; COUNT], Malformed> {
    let mut octets = [0; COUNT];
    for octet in &mut octets {
        *octet = from.byte()?;
    }
    Ok(octets)
}

impl Wire for Duration {
    /// In microseconds.
    fn put(&self, out: &mut Writer<'_>) {
        u64::try_from(self.as_micros()).unwrap_or(u64::MAX).put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        u64::take(from).map(Self::from_micros)
    }
}

impl Wire for FilterText {
    fn put(&self, out: &mut Writer<'_>) {
        put_bytes(self.as_bytes(), out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(Self::new(&Box::<[u8]>::take(from)?))
    }
}

impl Wire for NodeMeta {
    fn put(&self, out: &mut Writer<'_>) {
        self.0.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Wire::take(from).map(Self)
    }
}

impl Wire for Tags {
    fn put(&self, out: &mut Writer<'_>) {
        self.iter().map(Box::<str>::from).collect::<Vec<_>>().put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let tags = Vec::<Box<str>>::take(from)?;
        Ok(Self::new(tags.iter().map(|tag| &**tag)))
    }
}

impl Wire for BTreeMap<Box<str>, BTreeSet<Box<str>>> {
    fn put(&self, out: &mut Writer<'_>) {
        self.len().put(out);
        for (name, tags) in self {
            name.put(out);
            tags.len().put(out);
            tags.iter().for_each(|tag| tag.put(out));
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        let tags = |from: &mut Reader<'_>| -> Result<BTreeSet<_>, _> {
            (0..from.count()?).map(|_| Box::<str>::take(from)).collect()
        };
        (0..from.count()?).map(|_| Ok((Box::<str>::take(from)?, tags(from)?))).collect()
    }
}

impl<A: Wire, B: Wire> Wire for (A, B) {
    fn put(&self, out: &mut Writer<'_>) {
        self.0.put(out);
        self.1.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok((Wire::take(from)?, Wire::take(from)?))
    }
}

impl<T: Wire, E: Wire> Wire for Result<T, E> {
    fn put(&self, out: &mut Writer<'_>) {
        match self {
            Ok(value) => tagged(1, value, out),
            Err(error) => tagged(2, error, out),
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match from.byte()? {
            1 => Ok(Wire::take(from)?),
            2 => Err(Wire::take(from)?),
            tag => return Err(Malformed::Tag(tag)),
        })
    }
}

#[cfg(test)]
mod tests;
