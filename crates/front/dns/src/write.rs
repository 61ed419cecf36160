//! Writes an answer: converts records to bytes, as many as the client accepts.
//!
//! Nearly all names in an answer are already in the message: as the question, as the end of the question, or as the
//! target of an answer. So names can be compressed without a table to search. The targets of SRV records are not
//! compressed, as RFC 2782 demands.
//!
//! Each SRV record comes with the address of its target, even if several have the same target: some clients (HAProxy)
//! use each address only once. An answer that is too large first loses its texts, and then the repeated addresses.
//! After that, a datagram loses answers from the end, each together with its addresses: a client needs both, or asks
//! again. Over a connection there is no larger message to ask for, so addresses are dropped before answers. If nothing
//! of what was asked for is left, the message is marked as truncated.

use std::net::IpAddr;

use domain::base::iana::{Class, OptRcode, Rcode, Rtype};

use crate::name::Target;
use crate::query::{CLIENT_SUBNET, Edns, HEADER_BYTES, Head, Query};
use crate::record::{Answer, Data, Owner, Record};
use crate::wire_name::WireName;
use crate::zone::{Domain, Zone};

/// The largest offset that a pointer can express, RFC 1035.
const POINTER_MAX: usize = 0x3fff;
/// The position of the number of questions.
const QUESTIONS: std::ops::Range<usize> = 4..6;
/// What marks a pointer.
const POINTER: u16 = 0xc000;
/// The size of UDP answers that every client accepts, RFC 1035.
pub(crate) const PLAIN_UDP_BYTES_MAX: usize = 512;
/// The largest message over TCP: its length is a 16-bit number.
pub(crate) const TCP_BYTES_MAX: usize = 65_535;
/// The largest payload of an IPv4 datagram.
const DATAGRAM_BYTES_MAX: usize = 65_507;

/// The code and the length of an EDNS option.
const OPTION_HEAD_BYTES: usize = 4;

/// Which additional records to write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AdditionalRecords {
    All,
    /// All but texts.
    Addresses,
    /// Each address once.
    Once,
    /// As many of them as fit.
    Fitting,
}

impl AdditionalRecords {
    fn takes(self, record: &Record<'_>) -> bool {
        match self {
            Self::All => true,
            Self::Addresses => !matches!(record.data, Data::Txt(_)),
            Self::Once | Self::Fitting => {
                !matches!(record.data, Data::Txt(_)) && !matches!(record.owner, Owner::TargetAgain(_))
            }
        }
    }
}

/// The context in which an answer is written.
pub(crate) struct Frame<'a> {
    pub(crate) zone: &'a Zone,
    /// The name of the zone that the question used.
    pub(crate) domain: &'a Domain,
    pub(crate) query: &'a Query<'a>,
    /// The zone's serial number.
    pub(crate) serial: u32,
    pub(crate) is_udp: bool,
}

impl Frame<'_> {
    /// Whether recursors may be asked for this client: there are some, and the client wants recursion (the RD bit). A
    /// resolver that walks the tree of names itself does not want it.
    pub(crate) fn may_ask_recursors(&self) -> bool {
        self.zone.has_recursors() && self.query.head.is_recursion_desired
    }

    /// How large the message may be.
    pub(crate) fn bytes_max(&self) -> usize {
        if !self.is_udp {
            return TCP_BYTES_MAX;
        }
        let taken = self.query.edns.map_or(0, |edns| usize::from(edns.size));
        taken.clamp(PLAIN_UDP_BYTES_MAX, DATAGRAM_BYTES_MAX)
    }

    /// The most answers that are worth finding: as many as are allowed, or as could fit.
    pub(crate) fn answers_max(&self) -> usize {
        /// A pointer to the name, the record's other fields, and an address.
        const RECORD_BYTES_MIN: usize = 16;
        match self.zone.settings.udp_answer_limit {
            limit @ 1.. if self.is_udp && self.bytes_max() == PLAIN_UDP_BYTES_MAX => limit,
            _ => self.bytes_max() / RECORD_BYTES_MIN,
        }
    }

    /// Replaces `out` by the message.
    pub(crate) fn write(&self, answer: &Answer<'_>, out: &mut Vec<u8>) {
        let bytes_max = self.bytes_max();
        let wanted = self.wanted(answer);
        for selection in [AdditionalRecords::All, AdditionalRecords::Addresses, AdditionalRecords::Once] {
            self.write_part(answer, wanted, selection, out);
            if out.len() <= bytes_max {
                return;
            }
        }
        let selection = if self.is_udp { AdditionalRecords::Once } else { AdditionalRecords::Fitting };
        // The largest number of answers that fits is in `fitting..too_many`.
        let mut fitting = 0;
        let mut too_many = wanted + usize::from(!self.is_udp);
        while too_many - fitting > 1 {
            let middle = fitting.midpoint(too_many);
            self.write_part(answer, middle, selection, out);
            if out.len() <= bytes_max { fitting = middle } else { too_many = middle }
        }
        if fitting > 0 {
            return self.write_part(answer, fitting, selection, out);
        }
        self.write_part(answer, wanted.min(1), AdditionalRecords::Fitting, out);
        if out.len() > bytes_max {
            self.write_cut_without_answers(answer, AdditionalRecords::Fitting, out);
        }
    }

    /// How many answers may be written. The aliases that lead to them don't count.
    fn wanted(&self, answer: &Answer<'_>) -> usize {
        let names = answer.answers.iter().take_while(|record| record.is_cname()).count();
        answer.answers.len().min(names.saturating_add(self.answers_max()))
    }

    /// Whether the message with the first `answers` answers is marked as truncated: if that is enabled, and always if
    /// only aliases are left.
    fn is_cut(&self, answer: &Answer<'_>, answers: usize) -> bool {
        let (kept, left) = answer.answers.split_at(answers);
        let has_nothing = || !left.is_empty() && kept.iter().all(Record::is_cname);
        (!left.is_empty() || answer.is_partial) && self.zone.settings.enable_truncate || has_nothing()
    }

    fn write_part(&self, answer: &Answer<'_>, answers: usize, selection: AdditionalRecords, out: &mut Vec<u8>) {
        self.write_sections(answer, answers, selection, self.is_cut(answer, answers), out);
    }

    fn write_cut_without_answers(&self, answer: &Answer<'_>, selection: AdditionalRecords, out: &mut Vec<u8>) {
        self.write_sections(answer, 0, selection, true, out);
    }

    /// Writes the message with the first `answers` answers.
    fn write_sections(
        &self,
        answer: &Answer<'_>,
        answers: usize,
        selection: AdditionalRecords,
        is_cut: bool,
        out: &mut Vec<u8>,
    ) {
        let mut writer = Writer::new(self, out);
        writer.head(answer, is_cut);
        let mut counts = [0; 3];
        for record in &answer.answers[..answers] {
            let place = writer.record(record);
            counts[0] += u16::from(place.is_some());
            writer.targets.push(place);
        }
        for record in &answer.authority {
            let place = writer.record(record);
            counts[1] += u16::from(place.is_some());
            writer.name_servers.push(place);
        }
        let room = self.bytes_max().saturating_sub(self.edns_bytes());
        for record in &answer.additional {
            if !selection.takes(record) {
                continue;
            }
            let start = writer.out.len();
            // An address without its answer would be useless; `record` skips it, since it can't refer to the answer.
            let place = writer.record(record);
            if selection == AdditionalRecords::Fitting && writer.out.len() > room {
                writer.out.truncate(start);
                break;
            }
            counts[2] = counts[2].saturating_add(place.is_some().into());
        }
        if let Some(edns) = self.query.edns {
            writer.edns(edns, 0, if answer.is_for_client { edns.prefix_bits() } else { 0 });
            counts[2] += 1;
        }
        writer.counts(counts);
    }

    /// Writes a truncated message without records.
    pub(crate) fn write_cut(&self, out: &mut Vec<u8>) {
        self.write_cut_without_answers(&Answer::code(Rcode::NOERROR), AdditionalRecords::All, out);
    }

    /// The size of the EDNS record at the end of the message.
    fn edns_bytes(&self) -> usize {
        /// An empty name, type, size, code, version, flags and length.
        const RECORD_BYTES: usize = 11;
        let option_bytes = |edns: Edns<'_>| edns.subnet.map_or(0, |subnet| OPTION_HEAD_BYTES + subnet.len());
        self.query.edns.map_or(0, |edns| RECORD_BYTES + option_bytes(edns))
    }

    /// Writes the answer to an unsupported version of EDNS.
    pub(crate) fn write_bad_version(&self, edns: Edns<'_>, out: &mut Vec<u8>) {
        let mut writer = Writer::new(self, out);
        writer.head(&Answer::code(Rcode::NOERROR), false);
        writer.edns(edns, (OptRcode::BADVERS.to_int() >> 4) as u8, 0);
        writer.counts([0, 0, 1]);
    }
}

/// Answers an unreadable message with a header and an error code.
pub(crate) fn write_refusal(head: Head, code: u8, out: &mut Vec<u8>) {
    out.clear();
    header(head, HeaderBits { rcode: code, ..HeaderBits::default() }, out);
}

/// The bits of a header that depend on the answer.
#[derive(Clone, Copy, Debug, Default)]
struct HeaderBits {
    is_authoritative: bool,
    is_cut: bool,
    is_recursion_available: bool,
    rcode: u8,
}

/// Writes the header of an answer without records.
fn header(head: Head, bits: HeaderBits, out: &mut Vec<u8>) {
    let bit = |is_set: bool, place: u8| u8::from(is_set) << place;
    let first = bit(true, 7)
        | head.opcode.to_int() << 3
        | bit(bits.is_authoritative, 2)
        | bit(bits.is_cut, 1)
        | bit(head.is_recursion_desired, 0);
    let second = bit(bits.is_recursion_available, 7) | bit(head.is_checking_disabled, 4) | (bits.rcode & 15);
    out.extend_from_slice(&head.id.to_be_bytes());
    out.extend_from_slice(&[first, second]);
    out.resize(HEADER_BYTES, 0);
}

struct Writer<'w> {
    frame: &'w Frame<'w>,
    out: &'w mut Vec<u8>,
    /// The positions of the names in the data of the answers, by index.
    targets: Vec<Option<usize>>,
    /// The positions of the names in the data of the authority section, by index.
    name_servers: Vec<Option<usize>>,
}

impl<'w> Writer<'w> {
    fn new(frame: &'w Frame<'w>, out: &'w mut Vec<u8>) -> Self {
        out.clear();
        Self { frame, out, targets: Vec::new(), name_servers: Vec::new() }
    }

    /// Writes the header and repeats the question.
    fn head(&mut self, answer: &Answer<'_>, is_cut: bool) {
        let query = self.frame.query;
        let bits = HeaderBits {
            is_authoritative: answer.is_authoritative,
            is_cut,
            is_recursion_available: self.frame.zone.has_recursors(),
            rcode: answer.rcode.to_int(),
        };
        header(query.head, bits, self.out);
        self.out[QUESTIONS].copy_from_slice(&1u16.to_be_bytes());
        self.out.extend_from_slice(query.name);
        self.number(query.kind.to_int());
        self.number(query.class.to_int());
    }

    /// Writes the numbers of records in the three sections.
    fn counts(&mut self, counts: [u16; 3]) {
        for (section, count) in counts.into_iter().enumerate() {
            self.out[6 + 2 * section..8 + 2 * section].copy_from_slice(&count.to_be_bytes());
        }
    }

    fn number(&mut self, number: u16) {
        self.out.extend_from_slice(&number.to_be_bytes());
    }

    /// Writes a record and returns the position of the name in its data; `None` if a name is not valid in DNS.
    fn record(&mut self, record: &Record<'_>) -> Option<usize> {
        let start = self.out.len();
        let written = self.try_record(record);
        if written.is_none() {
            self.out.truncate(start);
        }
        written
    }

    fn try_record(&mut self, record: &Record<'_>) -> Option<usize> {
        self.owner(record.owner)?;
        self.number(kind_of(&record.data).to_int());
        self.number(Class::IN.to_int());
        self.out.extend_from_slice(&record.ttl.to_be_bytes());
        self.number(0);
        let start = self.out.len();
        let name_place = self.data(&record.data)?;
        let length = u16::try_from(self.out.len() - start).ok()?;
        self.out[start - 2..start].copy_from_slice(&length.to_be_bytes());
        Some(name_place)
    }

    fn owner(&mut self, owner: Owner<'_>) -> Option<()> {
        match owner {
            Owner::Question => self.name_at(HEADER_BYTES),
            Owner::Zone => self.name(self.frame.domain.wire()),
            Owner::Target(place) | Owner::TargetAgain(place) => self.name_at((*self.targets.get(place)?)?),
            Owner::NameServer(place) => self.name_at((*self.name_servers.get(place)?)?),
            Owner::Wire(name) => self.name(name),
        }
        Some(())
    }

    /// Writes the data of a record and returns the position of the name in it.
    fn data(&mut self, data: &Data<'_>) -> Option<usize> {
        let start = self.out.len();
        match data {
            Data::Address(IpAddr::V4(address)) => self.out.extend_from_slice(&address.octets()),
            Data::Address(IpAddr::V6(address)) => self.out.extend_from_slice(&address.octets()),
            Data::Cname(target) | Data::Ns(target) | Data::Ptr(target) => {
                let name = self.wire(*target)?;
                self.name(name.as_bytes());
            }
            Data::Srv { weight, port, target } => {
                /// All instances have the same priority and differ only in their weights.
                const PRIORITY: u16 = 1;
                let name = self.wire(*target)?;
                [PRIORITY, *weight, *port].into_iter().for_each(|number| self.number(number));
                self.out.extend_from_slice(name.as_bytes());
                return Some(start + 6);
            }
            Data::Txt(text) => self.texts(text.as_bytes()),
            Data::Soa => {
                let soa = self.frame.zone.settings.soa;
                for label in ["ns", "hostmaster"] {
                    let name = self.wire(Target::InZone(label))?;
                    self.name(name.as_bytes());
                }
                for number in [self.frame.serial, soa.refresh, soa.retry, soa.expire, soa.min_ttl] {
                    self.out.extend_from_slice(&number.to_be_bytes());
                }
            }
            Data::Foreign(_, bytes) => self.out.extend_from_slice(bytes),
        }
        Some(start)
    }

    /// Writes a text, split into pieces of the maximum length.
    fn texts(&mut self, text: &[u8]) {
        const PIECE_BYTES_MAX: usize = 255;
        if text.is_empty() {
            self.out.push(0);
        }
        for piece in text.chunks(PIECE_BYTES_MAX) {
            self.out.push(piece.len() as u8);
            self.out.extend_from_slice(piece);
        }
    }

    fn wire(&self, target: Target<'_>) -> Option<WireName> {
        WireName::of(target, self.frame.zone, self.frame.domain)
    }

    /// Writes a name that is already in the message.
    fn name_at(&mut self, place: usize) {
        if !self.frame.zone.settings.disable_compression && place <= POINTER_MAX {
            return self.number(POINTER | place as u16);
        }
        let mut place = place;
        loop {
            let length = self.out[place];
            if length >= (POINTER >> 8) as u8 {
                place = usize::from(u16::from_be_bytes([length, self.out[place + 1]]) & !POINTER);
                continue;
            }
            let end = place + 1 + usize::from(length);
            self.out.extend_from_within(place..end);
            if length == 0 {
                return;
            }
            place = end;
        }
    }

    /// Writes a name, using a pointer for the end that it shares with the question.
    fn name(&mut self, name: &[u8]) {
        let (own, pointer) = match self.frame.zone.settings.disable_compression {
            true => (name.len(), None),
            false => common_end(name, self.frame.query.name),
        };
        self.out.extend_from_slice(&name[..own]);
        if let Some(place) = pointer {
            self.number(POINTER | (HEADER_BYTES + place) as u16);
        }
    }

    /// Writes the EDNS record: it repeats the client's size and subnet. A scope of 0 says that the subnet had no
    /// influence on the answer.
    fn edns(&mut self, edns: Edns<'_>, code_high: u8, scope_bits: u8) {
        self.out.push(0);
        self.number(Rtype::OPT.to_int());
        self.number(edns.size);
        self.out.extend_from_slice(&[code_high, 0, u8::from(edns.wants_signatures) << 7, 0]);
        match edns.subnet {
            Some(subnet) => {
                self.number((OPTION_HEAD_BYTES + subnet.len()) as u16);
                self.number(CLIENT_SUBNET);
                self.number(subnet.len() as u16);
                self.out.extend_from_slice(subnet);
                let scope = self.out.len() - subnet.len() + 3;
                self.out[scope] = scope_bits;
            }
            None => self.number(0),
        }
    }
}

/// The length of `name` before the end that it shares with `other`, and the position of that end in `other`. Both are
/// in wire format, and a shared end starts with a label.
fn common_end(name: &[u8], other: &[u8]) -> (usize, Option<usize>) {
    let mut start = 0;
    while name[start] != 0 {
        let end = &name[start..];
        let place = other.len().wrapping_sub(end.len());
        if other.get(place..).is_some_and(|other_end| other_end.eq_ignore_ascii_case(end)) && is_label(other, place) {
            return (start, Some(place));
        }
        start += 1 + usize::from(name[start]);
    }
    (name.len(), None)
}

/// Whether a label starts at this position in a name.
fn is_label(name: &[u8], place: usize) -> bool {
    let mut start = 0;
    while start < place {
        start += 1 + usize::from(name[start]);
    }
    start == place
}

fn kind_of(data: &Data<'_>) -> Rtype {
    match data {
        Data::Address(IpAddr::V4(_)) => Rtype::A,
        Data::Address(IpAddr::V6(_)) => Rtype::AAAA,
        Data::Cname(_) => Rtype::CNAME,
        Data::Ns(_) => Rtype::NS,
        Data::Ptr(_) => Rtype::PTR,
        Data::Srv { .. } => Rtype::SRV,
        Data::Txt(_) => Rtype::TXT,
        Data::Soa => Rtype::SOA,
        Data::Foreign(kind, _) => Rtype::from_int(*kind),
    }
}
