//! From a packet to its answer: the entire core behind one function.

use domain::base::iana::{Class, Rcode, Rtype};
use quorate_node::Subject;
use quorate_protocol::Execute;
use quorate_state::Reach;

use crate::cache::Cache;
use crate::finder::Finder;
use crate::foreign::Foreign;
use crate::name::{Lookup, Text};
use crate::query::{Edns, Query, Unreadable};
use crate::random::Shuffle;
use crate::record::Answer;
use crate::remote::RemoteName;
use crate::source::Source;
use crate::wire_name::wire_of_text;
use crate::write::{self, Frame};
use crate::zone::Zone;

/// How a packet arrived, which limits the size of its answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// In a datagram.
    Udp,
    /// Over a connection.
    Tcp,
}

/// What to do with a packet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The answer is written.
    Answered(Asked),
    /// It gets no answer, since it is not a query.
    Ignored,
    /// It is about a name outside the zone and goes to a recursor unchanged.
    Forward,
    /// The answer leads to these names outside the zone. Respond again with what recursors say about them; until then,
    /// the written answer lacks that.
    Resolve(Vec<String>),
    /// This client agent knows nothing of these yet. Respond again once it does; until then, the written answer lacks
    /// that.
    Learn(Vec<Subject>),
    /// The answer needs the result of this prepared query. Respond again with that; until then, the written answer
    /// lacks it. The request has an address only if the packet names a subnet.
    Execute(Box<Execute>),
    /// The answer needs what other datacenters say about this. Respond again with that.
    Fetch(Box<RemoteName>),
}

/// What a question was about, for metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked {
    Name,
    /// A reverse lookup.
    Address,
    /// Nothing that could be looked up.
    Nothing,
}

/// Answers packets. What it keeps between them affects only speed.
pub struct Responder {
    zone: Zone,
    random: Shuffle,
    cache: Cache,
}

impl Responder {
    /// A responder for a zone, with its randomness.
    pub fn new(zone: Zone, random: Shuffle) -> Self {
        Self { zone, random, cache: Cache::default() }
    }

    /// The zone that it answers for.
    pub(crate) fn zone(&self) -> &Zone {
        &self.zone
    }

    /// Changes the zone, and drops what was cached under the old settings.
    pub(crate) fn set_zone(&mut self, zone: Zone) {
        self.zone = zone;
        self.cache.clear();
    }

    /// Answers a packet from a catalog. `out` is replaced by the answer, except for [`Outcome::Ignored`] and
    /// [`Outcome::Forward`]. Never panics, whatever the packet contains.
    pub fn respond(
        &mut self,
        source: &dyn Source,
        packet: &[u8],
        transport: Transport,
        foreign: &Foreign,
        out: &mut Vec<u8>,
    ) -> Outcome {
        let query = match Query::read(packet) {
            Ok(query) => query,
            Err(Unreadable::Ignored) => return Outcome::Ignored,
            Err(Unreadable::Refused(head, code)) => {
                write::write_refusal(head, code.to_int(), out);
                return Outcome::Answered(Asked::Nothing);
            }
        };
        let zone = &self.zone;
        let text = Text::of_wire(query.name);
        let (lookup, domain) = text.lookup(zone);
        // The index grows with each change, as a zone's serial number must.
        let serial = source.index() as u32;
        let frame = Frame { zone, domain, query: &query, serial, is_udp: transport == Transport::Udp };
        if !query.is_question() {
            frame.write(&Answer::code(Rcode::NOTIMP), out);
            return Outcome::Answered(Asked::Nothing);
        }
        if let Some(edns) = query.edns.filter(|edns| edns.version > 0) {
            frame.write_bad_version(edns, out);
            return Outcome::Answered(Asked::Nothing);
        }
        if lookup == Lookup::Outside {
            return outside(&frame, out);
        }
        if !matches!(query.class, Class::IN | Class::ANY) {
            frame.write(&Answer::code(Rcode::REFUSED), out);
            return Outcome::Answered(Asked::Nothing);
        }
        let known = match lookup {
            // Gateways are few, and need no cache.
            Lookup::Service { reach: Reach::Ingress, .. } => None,
            Lookup::Service { reach, name, tag, port } if source.shows_instances(reach, name) => {
                let Some(state) = source.instances(reach, name) else {
                    return Outcome::Learn(vec![Subject::instances(reach, name)]);
                };
                // Any labels may come before a name in the mesh, and must not fill the cache.
                let asked = if reach == Reach::Mesh { name.as_bytes() } else { text.as_bytes() };
                self.cache.in_service(state, asked, (reach, name), tag, port, zone.settings.only_passing)
            }
            _ => None,
        };
        let random = &mut self.random;
        let mut finder = Finder::new((zone, domain), (source, foreign), random, known, frame.answers_max());
        let (answer, asked) = match lookup {
            Lookup::Reverse(address) => match finder.reverse(address, query.kind) {
                Some(answer) => (answer, Asked::Address),
                None if !finder.missing.is_empty() => return Outcome::Learn(finder.missing),
                None if zone.has_recursors() => return outside(&frame, out),
                // No other server could know the answer, and clients retry a refused question.
                None => (finder.no_name(), Asked::Address),
            },
            // Zone transfers are not allowed.
            _ if matches!(query.kind, Rtype::AXFR | Rtype::IXFR) => {
                (Answer { is_authoritative: true, ..Answer::code(Rcode::NOTIMP) }, Asked::Nothing)
            }
            lookup => (finder.answer(lookup, query.kind), Asked::Name),
        };
        frame.write(&answer, out);
        if !finder.missing.is_empty() {
            return Outcome::Learn(finder.missing);
        }
        if let Some(name) = finder.unexecuted {
            let agent = (&*zone.settings.node_name).into();
            let address = query.edns.and_then(Edns::address);
            return Outcome::Execute(Box::new(Execute { name, agent, address, ..Execute::default() }));
        }
        if let Some(name) = finder.unfetched {
            return Outcome::Fetch(name);
        }
        let unresolved = finder.unresolved;
        if !unresolved.is_empty() && frame.may_ask_recursors() {
            return Outcome::Resolve(unresolved.into_iter().map(str::to_owned).collect());
        }
        Outcome::Answered(asked)
    }
}

/// What to do with a question about a name outside the zone.
fn outside(frame: &Frame<'_>, out: &mut Vec<u8>) -> Outcome {
    if frame.may_ask_recursors() {
        return Outcome::Forward;
    }
    frame.write(&Answer::code(Rcode::REFUSED), out);
    Outcome::Answered(Asked::Nothing)
}

/// Writes SERVFAIL, or nothing if the packet is not a query.
pub(crate) fn respond_failure(zone: &Zone, packet: &[u8], transport: Transport, out: &mut Vec<u8>) {
    out.clear();
    let Ok(query) = Query::read(packet) else { return };
    let is_udp = transport == Transport::Udp;
    let frame = Frame { zone, domain: &zone.domain, query: &query, serial: 0, is_udp };
    frame.write(&Answer::code(Rcode::SERVFAIL), out);
}

/// Replaces an answer by a truncated one without records, if it is larger than the sender of the packet accepts.
pub(crate) fn cut_to_fit(zone: &Zone, packet: &[u8], transport: Transport, answer: &mut Vec<u8>) {
    let Ok(query) = Query::read(packet) else { return answer.clear() };
    let is_udp = transport == Transport::Udp;
    let frame = Frame { zone, domain: &zone.domain, query: &query, serial: 0, is_udp };
    if answer.len() > frame.bytes_max() {
        frame.write_cut(answer);
    }
}

/// The types to ask recursors for, where the answer to this packet leads outside the zone.
pub(crate) fn outside_kinds(packet: &[u8]) -> &'static [Rtype] {
    match Query::read(packet).map(|query| query.kind) {
        Ok(Rtype::A) => &[Rtype::A],
        Ok(Rtype::AAAA) => &[Rtype::AAAA],
        _ => &[Rtype::A, Rtype::AAAA],
    }
}

/// A query for a recursor; `None` if the name is not valid in DNS.
pub(crate) fn outside_query(name: &str, kind: Rtype) -> Option<Vec<u8>> {
    /// The size that passes nearly every network unfragmented, from the DNS Flag Day 2020.
    const ANSWER_BYTES_MAX: u16 = 1_232;
    let mut query = vec![0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 1];
    query.extend(wire_of_text(name.strip_suffix('.').unwrap_or(name))?);
    for number in [kind.to_int(), Class::IN.to_int()] {
        query.extend(number.to_be_bytes());
    }
    query.push(0);
    query.extend(Rtype::OPT.to_int().to_be_bytes());
    query.extend(ANSWER_BYTES_MAX.to_be_bytes());
    query.extend([0; 6]);
    Some(query)
}
