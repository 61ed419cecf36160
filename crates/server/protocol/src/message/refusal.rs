//! The layout of errors.
//!
//! Some kinds of [`Refusal`] have no tag of their own, because released nodes expect them as plain text. This is the
//! one place that recognizes them by their words.

use quorate_base::account::NoRoom;
use quorate_consensus::{Outcome, ProposeError};
use quorate_state::Refusal as StateRefusal;

use crate::codec::wire::{Malformed, Reader, Wire, Writer, tagged, wire_enum, wire_field, wire_struct};
use crate::error::{Busy, Denial, RateLimited, ReadError, Refusal, TooManyWatches};
use crate::permissions::UNCONFIRMED;

/// How [`Refusal::Unsendable`] begins.
pub(super) const UNSENDABLE: &str = "the leader's answer can't be sent to the server that asked";

impl Refusal {
    /// The refusal that another node, or a Consul server, has sent as text.
    pub fn from_text(text: String) -> Self {
        let fixed = [
            Self::ConnectDisabled,
            Self::RateLimited(RateLimited::RetryElsewhere),
            Self::RateLimited(RateLimited::RetryLater),
        ];
        match fixed.into_iter().find(|refusal| refusal.to_string() == text) {
            Some(refusal) => refusal,
            None if text.starts_with("this needs format ") => Self::NeedsNewerFormat(text),
            None if text.starts_with("Unknown ") => Self::NothingToRemove(text),
            None if text.starts_with(UNSENDABLE) => Self::Unsendable(text),
            None => Self::Other(text),
        }
    }
}

impl Denial {
    /// The denial that another node, or a Consul server, has sent as text.
    pub fn from_text(text: String) -> Self {
        if text == Self::UnknownToken.to_string() {
            Self::UnknownToken
        } else if text.contains(&format!("AccessorID '{UNCONFIRMED}'")) {
            Self::UnconfirmedToken(text)
        } else {
            Self::Other(text)
        }
    }
}

impl Wire for Refusal {
    fn put(&self, out: &mut Writer<'_>) {
        match self {
            Self::NoPath => out.push(1),
            Self::NotWritten(error) => tagged(2, error, out),
            Self::NotRead(error) => tagged(3, error, out),
            Self::Filter(text) => tagged(4, text, out),
            Self::TooCostly(text) => tagged(5, text, out),
            Self::ConnectDisabled
            | Self::NeedsNewerFormat(_)
            | Self::NeedsOwnServers(_)
            | Self::NothingToRemove(_)
            | Self::Unsendable(_)
            | Self::RateLimited(_)
            | Self::Other(_) => tagged(6, &self.to_string(), out),
            Self::NoRoom(error) => tagged(7, error, out),
            Self::Busy(error) => tagged(8, error, out),
            Self::Denied(denial) => tagged(9, &denial.to_string(), out),
            Self::AclsDisabled => out.push(10),
            Self::Remote(text) => tagged(11, text, out),
            Self::NotPrimary => out.push(12),
            Self::LinkBusy(text) => tagged(13, text, out),
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match from.byte()? {
            1 => Self::NoPath,
            2 => Self::NotWritten(Wire::take(from)?),
            3 => Self::NotRead(Wire::take(from)?),
            4 => Self::Filter(Wire::take(from)?),
            5 => Self::TooCostly(Wire::take(from)?),
            6 => Self::from_text(Wire::take(from)?),
            7 => Self::NoRoom(Wire::take(from)?),
            8 => Self::Busy(Wire::take(from)?),
            9 => Self::Denied(Denial::from_text(Wire::take(from)?)),
            10 => Self::AclsDisabled,
            11 => Self::Remote(Wire::take(from)?),
            12 => Self::NotPrimary,
            13 => Self::LinkBusy(Wire::take(from)?),
            tag => return Err(Malformed::Tag(tag)),
        })
    }
}

wire_enum!(NoRoom { 1 = InTotal { bytes, limit }, 2 = InShare { bytes, limit } });
wire_enum!(ReadError { 1 = NoLeader, 2 = NotLeader { leader }, 3 = TooManyWatches(error), 4 = Stopped(reason) });
wire_struct!(TooManyWatches { limit });
wire_struct!(Busy { limit });
wire_enum!(Outcome { 1 = Unchanged, 2 = Unknown });

wire_enum!(StateRefusal { 1 = InvalidSession(id), 2 = Invalid(reason), 3 = NotPrimary, 4 = Fenced, 5 = Outdated since 19 });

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
