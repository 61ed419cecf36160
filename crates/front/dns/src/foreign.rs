//! What recursors said about names outside the zone that an answer leads to.

use std::collections::{BTreeMap, HashSet};

use domain::base::ParsedRecord;
use domain::base::iana::{Rcode, Rtype};
use domain::base::message::Message;
use domain::base::name::{ParsedName, ToName as _};
use domain::base::rdata::UnknownRecordData;
use domain::rdata::Cname;

use crate::name::Text;

/// The most records that are kept for one name. No message has more.
const RECORDS_MAX: usize = 4_096;
/// The longest chain of aliases.
const CHAIN_MAX: usize = 16;

/// What recursors answered, by the name in question.
#[derive(Clone, Debug, Default)]
pub struct Foreign(BTreeMap<String, RecursorAnswer>);

/// What recursors answered about one name.
#[derive(Clone, Debug, Default)]
struct RecursorAnswer {
    records: Vec<ForeignRecord>,
    /// The worst response code that matters to the client; `None` if there was no response.
    rcode: Option<Rcode>,
}

/// A record from outside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ForeignRecord {
    /// Its owner in wire format, uncompressed.
    pub(crate) owner: Vec<u8>,
    pub(crate) ttl: u32,
    pub(crate) kind: u16,
    /// Its data, with uncompressed names.
    pub(crate) data: Vec<u8>,
    /// The target of a CNAME in lower case, joined by dots, unless a label contains a dot.
    target: Option<String>,
}

impl ForeignRecord {
    fn is_cname(&self) -> bool {
        self.kind == Rtype::CNAME.to_int()
    }
}

/// Where a name outside the zone leads.
pub(crate) struct Chain<'f> {
    /// The aliases on the way, and the records of the requested type at the end.
    pub(crate) records: Vec<&'f ForeignRecord>,
    /// The last name of the chain, as text and in wire format, if it is not the first.
    pub(crate) end: Option<(&'f str, &'f [u8])>,
    /// The response code; `SERVFAIL` if there was no response.
    pub(crate) rcode: Rcode,
}

impl Foreign {
    /// Where a name in wire format leads; `None` if no recursor was asked. Records of unrelated names are ignored: a
    /// recursor has no authority over them.
    pub(crate) fn chain(&self, name: &str, wire: &[u8], kind: Rtype) -> Option<Chain<'_>> {
        let answer = self.0.get(name)?;
        let mut chain = Chain { records: Vec::new(), end: None, rcode: answer.rcode.unwrap_or(Rcode::SERVFAIL) };
        let mut owner = wire;
        let of = |owner: &[u8], record: &&ForeignRecord| record.owner.eq_ignore_ascii_case(owner);
        while chain.records.len() < CHAIN_MAX
            && let Some(cname) = answer.records.iter().find(|record| record.is_cname() && of(owner, record))
        {
            owner = &cname.data;
            chain.records.push(cname);
            chain.end = cname.target.as_deref().map(|text| (text, cname.data.as_slice()));
        }
        let is_asked = |record: &&ForeignRecord| kind == Rtype::ANY || record.kind == kind.to_int();
        let at_end = answer.records.iter().filter(|record| !record.is_cname() && of(owner, record));
        chain.records.extend(at_end.filter(is_asked));
        Some(chain)
    }

    /// Notes that recursors were asked about a name, even if none answers.
    pub fn note_asked(&mut self, name: &str) {
        self.0.entry(name.to_owned()).or_default();
    }

    /// Keeps the addresses in a recursor's answer, and the aliases that lead to them. Unreadable records are left out.
    pub fn note(&mut self, name: &str, message: &[u8]) {
        let answer = self.0.entry(name.to_owned()).or_default();
        let Ok(message) = Message::from_slice(message) else { return };
        if answer.rcode.is_none_or(|rcode| rcode == Rcode::NOERROR) {
            answer.rcode = Some(message.header().rcode());
        }
        let Ok(section) = message.answer() else { return };
        let known: HashSet<_> =
            answer.records.iter().map(|record| (record.owner.clone(), record.kind, record.data.clone())).collect();
        let room = RECORDS_MAX.saturating_sub(answer.records.len());
        // The aliases come with the addresses of both families.
        let is_new = |record: &ForeignRecord| {
            known.is_empty() || !known.contains(&(record.owner.clone(), record.kind, record.data.clone()))
        };
        answer.records.extend(section.flatten().filter_map(read).filter(is_new).take(room));
    }
}

/// A record, if it is an address or an alias.
fn read(record: ParsedRecord<'_, [u8]>) -> Option<ForeignRecord> {
    let owner = record.owner().to_vec().into_octets();
    let ttl = record.ttl().as_secs();
    let kind = record.rtype();
    let mut target = None;
    let data = match kind {
        Rtype::A | Rtype::AAAA => {
            let address_bytes = if kind == Rtype::A { 4 } else { 16 };
            let record = record.into_record::<UnknownRecordData<&[u8]>>().ok()??;
            Some(record.data().data().to_vec()).filter(|data| data.len() == address_bytes)?
        }
        Rtype::CNAME => {
            let record = record.into_record::<Cname<ParsedName<&[u8]>>>().ok()??;
            let data = record.data().cname().to_vec().into_octets();
            target = Text::of_wire(&data).plain().map(str::to_owned);
            data
        }
        _ => return None,
    };
    Some(ForeignRecord { owner, ttl, kind: kind.to_int(), data, target })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_of_the_wrong_length_is_left_out() {
        let header = b"\0\x01\x81\x80\0\0\0\x02\0\0\0\0";
        let short = b"\x01a\0\0\x01\0\x01\0\0\0\x05\0\0";
        let whole = b"\x01a\0\0\x01\0\x01\0\0\0\x05\0\x04\xc0\0\x02\x01";
        let mut foreign = Foreign::default();
        foreign.note("a", &[&header[..], short, whole].concat());
        let count = |name| foreign.chain(name, b"\x01A\0", Rtype::A).map(|chain| chain.records.len());
        assert_eq!((count("a"), count("b")), (Some(1), None));
    }
}
