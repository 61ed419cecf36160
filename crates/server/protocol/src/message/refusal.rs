//! The layout of errors.

use quorate_base::account::NoRoom;
use quorate_consensus::{Outcome, ProposeError};

use crate::codec::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};
use crate::error::{Busy, ReadError, Refusal, TooManyWatches};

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
wire_enum!(Outcome { 1 = Unchanged, 2 = Unknown });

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
