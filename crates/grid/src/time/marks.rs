//! What watermarks mean to the verbs that follow them.
//!
//! [`Timed`](super::Timed) can't get new variants, and hosts of earlier releases must still read it. So three notices
//! travel as watermarks that lie before all times. Whoever does not know them ignores them, like any that goes back.

use std::ops::Range;

use super::{Reason, Time};

/// The last watermark of a stream. It closes all windows and fires all timers.
pub const END: Time = Time::MAX;

/// A watermark that takes back all earlier ones, because they came of a wrong timestamp.
pub const REWIND: Time = Time::MIN + 1;

/// A watermark that says that a source is back after a pause. The idle streams that it is
/// [merged](crate::Contact::merge_timed) with may have gained a backlog too, so they are awaited again: until they have
/// had an event or a watermark, or have said twice that they are still idle.
///
/// A pipeline sends it by itself. A feeder of your own sends it as a [heartbeat](super::Progress::Heartbeat).
pub const RESUMED: Time = Time::MIN + 2;

/// A watermark that ends the wait after [`RESUMED`], even for a stream that has said nothing since.
pub const SETTLED: Time = Time::MIN + 3;

/// The years 1973 to 5138. In microseconds or nanoseconds, all of them lie after this range.
pub(super) const DATES: Range<Time> = 100_000_000_000..100_000_000_000_000;

/// The watermark of a verb after it has had the `next` one.
#[inline]
pub(super) fn follow(watermark: Time, next: Time) -> Time {
    match next {
        REWIND if watermark != END => Time::MIN,
        ..=SETTLED => watermark,
        _ => watermark.max(next),
    }
}

/// Refuses a time in the wrong unit. What it opened would never close, and would take the room of real events.
#[inline]
pub(super) fn check_unit(time: Time, watermark: Time) -> Result<(), Reason> {
    if time >= DATES.end && DATES.contains(&watermark) { Err(Reason::OutOfRange) } else { Ok(()) }
}
