//! Records and answers before they are written as bytes.

use std::borrow::Cow;
use std::net::IpAddr;

use domain::base::iana::{Rcode, Rtype};

use crate::name::Target;

/// A resource record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record<'a> {
    pub(crate) owner: Owner<'a>,
    pub(crate) ttl: u32,
    pub(crate) data: Data<'a>,
}

impl Record<'_> {
    /// Whether it is an alias.
    pub(crate) fn is_cname(&self) -> bool {
        match self.data {
            Data::Cname(_) => true,
            Data::Foreign(kind, _) => kind == Rtype::CNAME.to_int(),
            _ => false,
        }
    }
}

/// The owner of a record. A name that is already in the message is referred to by its position, which takes two bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner<'a> {
    /// The requested name.
    Question,
    Zone,
    /// The target of the answer with this index.
    Target(usize),
    /// The target of the answer with this index, when a different answer with that target already has this record.
    TargetAgain(usize),
    /// The target of the record with this index in the authority section.
    NameServer(usize),
    /// A name in wire format.
    Wire(&'a [u8]),
}

/// The data of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Data<'a> {
    /// An `A` or an `AAAA` record.
    Address(IpAddr),
    Cname(Target<'a>),
    Ns(Target<'a>),
    Ptr(Target<'a>),
    Srv {
        weight: u16,
        port: u16,
        target: Target<'a>,
    },
    Txt(Cow<'a, str>),
    /// The zone's SOA.
    Soa,
    /// A record from a recursor: its type, and its data with uncompressed names.
    Foreign(u16, &'a [u8]),
}

/// The records of an answer.
#[derive(Clone, Debug)]
pub(crate) struct Answer<'a> {
    pub(crate) rcode: Rcode,
    /// Whether the answer is authoritative.
    pub(crate) is_authoritative: bool,
    pub(crate) answers: Vec<Record<'a>>,
    /// Whether more answers exist, which were left out because no message could hold them.
    pub(crate) is_partial: bool,
    /// Whether a client in a different subnet might get a different answer.
    pub(crate) is_for_client: bool,
    pub(crate) authority: Vec<Record<'a>>,
    pub(crate) additional: Vec<Record<'a>>,
}

impl Answer<'_> {
    /// An authoritative answer without records.
    pub(crate) fn empty() -> Self {
        Self {
            rcode: Rcode::NOERROR,
            is_authoritative: true,
            answers: Vec::new(),
            is_partial: false,
            is_for_client: false,
            authority: Vec::new(),
            additional: Vec::new(),
        }
    }

    /// An answer that is only a response code, and not authoritative.
    pub(crate) fn code(rcode: Rcode) -> Self {
        Self { rcode, is_authoritative: false, ..Self::empty() }
    }
}
