//! Refusals in the formats before [`FORMAT_OF_REFUSAL_KINDS`](quorate_state::FORMAT_OF_REFUSAL_KINDS). Release 0.1.3
//! sends and expects some kinds as mere text, and recognizes them by their words.

use crate::codec::wire::{Malformed, Reader, Wire, Writer, tagged};
use crate::error::{Denial, RateLimited, Refusal};

/// The tag of a refusal that is only text.
const TEXT: u8 = 6;
/// The tag of a denial, whose kind is in its text.
const DENIAL: u8 = 9;

/// What release 0.1.3 says for [`Refusal::no_change_feed`].
const NO_CHANGE_FEED: &str = "this needs format 13: Consul's servers have no change feed";

pub(crate) fn put(refusal: &Refusal, out: &mut Writer<'_>) {
    match refusal {
        Refusal::NoPath
        | Refusal::NotWritten(_)
        | Refusal::NotRead(_)
        | Refusal::Filter(_)
        | Refusal::TooCostly(_)
        | Refusal::NoRoom(_)
        | Refusal::Busy(_)
        | Refusal::AclsDisabled
        | Refusal::Remote(_)
        | Refusal::NotPrimary
        | Refusal::LinkBusy(_) => refusal.put(out),
        Refusal::Denied(denial) => tagged(DENIAL, &denial.to_string(), out),
        _ if *refusal == Refusal::no_change_feed() => tagged(TEXT, &NO_CHANGE_FEED.to_owned(), out),
        _ => tagged(TEXT, &refusal.to_string(), out),
    }
}

pub(crate) fn take(mut from: Reader<'_>) -> Result<Refusal, Malformed> {
    let of_text = match from.peek() {
        Some(TEXT) => recognize,
        Some(DENIAL) => |text| Refusal::Denied(Denial::from_text(text)),
        _ => return from.last(),
    };
    from.byte()?;
    from.last().map(of_text)
}

fn recognize(text: String) -> Refusal {
    let limits = [RateLimited::RetryElsewhere, RateLimited::RetryLater].map(Refusal::RateLimited);
    let is_unknown_entry = ["Unknown service ", "Unknown check "].iter().any(|start| text.starts_with(start));
    match limits.into_iter().chain([Refusal::ConnectDisabled]).find(|refusal| refusal.to_string() == text) {
        Some(refusal) => refusal,
        None if text == NO_CHANGE_FEED => Refusal::no_change_feed(),
        None if text.starts_with("this needs format ") => Refusal::NeedsNewerFormat(text),
        // The registration of a check for an unknown service fails with the same first words.
        None if is_unknown_entry && !text.contains("' for check ") => Refusal::NothingToRemove(text),
        None if text.starts_with("the leader's answer can't be sent ") => Refusal::Unsendable(text),
        None => Refusal::Rejected(text),
    }
}
