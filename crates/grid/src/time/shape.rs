//! Which windows a time is in.

use serde::{Deserialize, Serialize};

use super::Time;

/// Valid [`Windows`](super::Windows). A gap is positive.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shape {
    Fixed(Fixed),
    Session { gap: Time },
}

/// Tumbling or sliding windows: `0 <= offset < step <= size`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fixed {
    pub(super) size: Time,
    pub(super) step: Time,
    pub(super) offset: Time,
}

/// They sort by their end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Bounds {
    pub(super) end: Time,
    pub(super) start: Time,
}

/// The ends of the first and the last of some windows in a row.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ends {
    pub(super) first: Time,
    pub(super) last: Time,
}

/// Times that are in the same windows. Most events are in the pane of the one before, which saves three divisions.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pane {
    pub(super) start: Time,
    pub(super) end: Time,
    pub(super) windows: Ends,
}

impl Shape {
    /// `None` for sessions.
    #[inline]
    pub(super) fn fixed(self) -> Option<Fixed> {
        if let Self::Fixed(fixed) = self { Some(fixed) } else { None }
    }
}

impl Fixed {
    /// The windows of a time. `None` if the bounds of any overflow.
    #[inline]
    pub(super) fn windows(self, time: Time, last: &mut Option<Pane>) -> Option<Ends> {
        if last.is_none_or(|pane| !(pane.start..pane.end).contains(&time)) {
            *last = self.pane(time);
        }
        last.map(|pane| pane.windows)
    }

    fn pane(self, time: Time) -> Option<Pane> {
        let Self { size, step, offset } = self;
        let into_last = (time.rem_euclid(step) - offset).rem_euclid(step);
        let last_start = time.checked_sub(into_last)?;
        let shift = (size - into_last - 1) / step * step;
        last_start.checked_sub(shift)?;
        let last = last_start.checked_add(size)?;
        let first = last - shift;
        // If the size is no multiple of the step, windows end between two starts.
        let start = last_start.max(first.saturating_sub(step));
        let end = first.min(last_start + step);
        Some(Pane { start, end, windows: Ends { first, last } })
    }

    /// Those that end after this time.
    #[inline]
    pub(super) fn after(self, ends: Ends, time: Time) -> Option<Ends> {
        if time < ends.first {
            return Some(ends);
        }
        (time < ends.last).then(|| Ends { first: ends.last - (ends.last - time - 1) / self.step * self.step, ..ends })
    }

    pub(super) fn count(self, ends: Ends) -> usize {
        ((ends.last - ends.first) / self.step) as usize + 1
    }

    pub(super) fn each(self, ends: Ends) -> impl Iterator<Item = Bounds> {
        (0..self.count(ends) as Time).map(move |steps| self.ending(ends.first + steps * self.step))
    }

    #[inline]
    pub(super) fn ending(self, end: Time) -> Bounds {
        Bounds { end, start: end - self.size }
    }

    pub(super) fn has(self, Bounds { end, start }: Bounds) -> bool {
        end.checked_sub(start) == Some(self.size) && start.rem_euclid(self.step) == self.offset
    }
}

impl Bounds {
    pub(super) fn union(self, other: Self) -> Self {
        Self { start: self.start.min(other.start), end: self.end.max(other.end) }
    }
}
