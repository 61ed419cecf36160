//! Parses queries. They come from anybody, so nothing is trusted without a check.

use std::net::IpAddr;

use domain::base::iana::{Class, Opcode, Rcode, Rtype};
use domain::base::message::Message;
use domain::base::name::{ToLabelIter as _, ToName as _};
use domain::base::rdata::UnknownRecordData;

/// The length of a message's header, after which the question starts.
pub(crate) const HEADER_BYTES: usize = 12;
/// The bit in the OPT record's time-to-live that asks for signatures, RFC 3225.
const DNSSEC_OK: u32 = 0x8000;
/// The code of the option with a client's subnet, RFC 7871.
pub(crate) const CLIENT_SUBNET: u16 = 8;

/// A query with a single question.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Query<'a> {
    pub(crate) head: Head,
    /// The requested name as it arrived, uncompressed and with its end.
    pub(crate) name: &'a [u8],
    pub(crate) kind: Rtype,
    pub(crate) class: Class,
    pub(crate) edns: Option<Edns<'a>>,
}

/// The parts of a query's header that the answer repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Head {
    pub(crate) id: u16,
    pub(crate) opcode: Opcode,
    pub(crate) is_recursion_desired: bool,
    pub(crate) is_checking_disabled: bool,
}

/// What the client says with EDNS, RFC 6891.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Edns<'a> {
    /// The largest answer that the client accepts, as it arrived.
    pub(crate) size: u16,
    pub(crate) version: u8,
    /// Whether the client wants signatures (the DO bit). The answer repeats the bit, although there are none (RFC
    /// 3225).
    pub(crate) wants_signatures: bool,
    /// The subnet that the question is asked for, as the data of the option.
    pub(crate) subnet: Option<&'a [u8]>,
}

impl Edns<'_> {
    /// The length of the subnet's prefix; 0 without a subnet.
    pub(crate) fn prefix_bits(self) -> u8 {
        self.subnet.and_then(|subnet| subnet.get(2).copied()).unwrap_or(0)
    }

    /// The first address of the subnet.
    pub(crate) fn address(self) -> Option<IpAddr> {
        fn padded<const BYTES: usize>(prefix: &[u8]) -> [u8; BYTES] {
            std::array::from_fn(|place| prefix.get(place).copied().unwrap_or(0))
        }
        match self.subnet? {
            [0, 1, _, _, prefix @ ..] => Some(padded::<4>(prefix).into()),
            [0, 2, _, _, prefix @ ..] => Some(padded::<16>(prefix).into()),
            _ => None,
        }
    }
}

/// Why a message is not a usable query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unreadable {
    /// It is too short to answer, or is an answer itself; answering that might never end.
    Ignored,
    /// It is answered with an error code only.
    Refused(Head, Rcode),
}

impl<'a> Query<'a> {
    /// Parses a message.
    pub(crate) fn read(bytes: &'a [u8]) -> Result<Self, Unreadable> {
        let message = Message::from_slice(bytes).map_err(|_| Unreadable::Ignored)?;
        let header = message.header();
        if header.qr() {
            return Err(Unreadable::Ignored);
        }
        let head = Head {
            id: header.id(),
            opcode: header.opcode(),
            is_recursion_desired: header.rd(),
            is_checking_disabled: header.cd(),
        };
        let code = if head.opcode == Opcode::QUERY { Rcode::FORMERR } else { Rcode::NOTIMP };
        Self::read_body(message, bytes, head).ok_or(Unreadable::Refused(head, code))
    }

    /// Whether it is a question, and not a different kind of message, such as an update.
    pub(crate) fn is_question(&self) -> bool {
        self.head.opcode == Opcode::QUERY
    }

    /// Parses a message after its header; `None` if it is malformed.
    fn read_body(message: &'a Message<[u8]>, bytes: &'a [u8], head: Head) -> Option<Self> {
        let question = message.sole_question().ok()?;
        let length = usize::from(question.qname().compose_len());
        let name = bytes.get(HEADER_BYTES..HEADER_BYTES + length)?;
        // In the first name, a pointer could lead only into the header.
        if question.qname().as_flat_slice() != Some(name) {
            return None;
        }
        let mut edns = None;
        if message.header_counts().arcount() > 0 {
            for record in message.additional().ok()? {
                let record = record.ok()?;
                if record.rtype() == Rtype::OPT {
                    if edns.is_some() {
                        return None;
                    }
                    let record = record.into_record::<UnknownRecordData<&'a [u8]>>().ok()??;
                    let bits = record.ttl().as_secs();
                    edns = Some(Edns {
                        size: record.class().to_int(),
                        version: (bits >> 16) as u8,
                        wants_signatures: bits & DNSSEC_OK != 0,
                        subnet: subnet(record.data().data())?,
                    });
                }
            }
        }
        Some(Self { head, name, kind: question.qtype(), class: question.qclass(), edns })
    }
}

/// The client's subnet in the options: `Some(None)` if there is none, `None` if the options are malformed.
fn subnet(mut rest: &[u8]) -> Option<Option<&[u8]>> {
    while let [code_high, code_low, length_high, length_low, after @ ..] = rest {
        let length = usize::from(u16::from_be_bytes([*length_high, *length_low]));
        let (data, next) = after.split_at_checked(length)?;
        if u16::from_be_bytes([*code_high, *code_low]) == CLIENT_SUBNET {
            return is_subnet(data).then_some(Some(data));
        }
        rest = next;
    }
    rest.is_empty().then_some(None)
}

/// Whether these bytes are a valid subnet: exactly as many address bytes as the prefix needs, and no bits set after it.
fn is_subnet(data: &[u8]) -> bool {
    let &[family_high, family_low, prefix, _scope, ref address @ ..] = data else { return false };
    let bits_max = match u16::from_be_bytes([family_high, family_low]) {
        1 => 32,
        2 => 128,
        // This is how a client asks not to pass on its subnet.
        0 => 0,
        _ => return false,
    };
    let bits_beyond = match prefix % 8 {
        0 => 0,
        inside => address.last().map_or(0, |last| last << inside),
    };
    prefix <= bits_max && address.len() == usize::from(prefix).div_ceil(8) && bits_beyond == 0
}
