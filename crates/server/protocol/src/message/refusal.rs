//! The layout of errors.

use quorate_base::account::NoRoom;
use quorate_consensus::{Outcome, ProposeError};
use quorate_state::Refusal as StateRefusal;

use crate::codec::wire::{Malformed, Reader, Wire, Writer, tagged, wire_enum, wire_field, wire_struct};
use crate::error::{Busy, Denial, RateLimited, ReadError, Refusal, TooManyWatches};

// Older formats have the kinds from 14 on, and those of a denial, only as text: see `upgrade::refusals`.
wire_enum!(Refusal {
    1 = NoPath,
    2 = NotWritten(error),
    3 = NotRead(error),
    4 = Filter(text),
    5 = TooCostly(text),
    6 = Rejected(text),
    7 = NoRoom(error),
    8 = Busy(error),
    9 = Denied(denial),
    10 = AclsDisabled,
    11 = Remote(text),
    12 = NotPrimary,
    13 = LinkBusy(text),
    14 = ConnectDisabled since 21,
    15 = NeedsNewerFormat(text) since 21,
    16 = NeedsOwnServers(text) since 21,
    17 = NothingToRemove(text) since 21,
    18 = Unsendable(text) since 21,
    19 = RateLimited(advice) since 21,
    20 = Invalid(text) since 21,
    21 = NotFound(text) since 21,
    22 = Conflict(text) since 21,
    23 = UnknownField(name) since 21,
    24 = Failed(text) since 21,
});
wire_enum!(Denial { 1 = UnknownToken, 2 = UnconfirmedToken(text), 3 = Other(text) });
wire_enum!(RateLimited { 1 = RetryElsewhere, 2 = RetryLater, 3 = AtAgent });
wire_enum!(NoRoom { 1 = InTotal { bytes, limit }, 2 = InShare { bytes, limit } });
wire_enum!(ReadError { 1 = NoLeader, 2 = NotLeader { leader }, 3 = TooManyWatches(error), 4 = Stopped(reason) });
wire_struct!(TooManyWatches { limit });
wire_struct!(Busy { limit });
wire_enum!(Outcome { 1 = Unchanged, 2 = Unknown });

wire_enum!(StateRefusal {
    1 = InvalidSession(id),
    2 = Invalid(reason),
    3 = NotPrimary,
    4 = Fenced,
    5 = Outdated since 19,
});

impl Wire for ProposeError {
    fn put(&self, out: &mut Writer<'_>) {
        match self {
            Self::NotLeader { leader } => tagged(1, leader, out),
            Self::Overloaded { limit, unit } => tagged(if *unit == BYTES { 3 } else { 2 }, limit, out),
            Self::TooLarge { bytes, limit } => {
                tagged(4, bytes, out);
                limit.put(out);
            }
            Self::DiskFull { reason } => tagged(5, reason, out),
            Self::LeadershipLost => out.push(6),
            Self::Timeout { waited_ms } => tagged(7, waited_ms, out),
            Self::Stopped { reason, outcome } => {
                tagged(8, reason, out);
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
