//! A link that fails on some signals after it has changed its state.

use std::panic::resume_unwind;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorate_grid::{Contact, State};

use crate::hash::mix;

/// What the link does with one signal in 23.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Poison {
    None,
    Panics,
    /// The next link panics, so the change is not undone.
    PanicsLater,
    /// It gives an error and changes nothing, which is what setting a signal aside must come to.
    Refuses,
    /// It gives a different result each time.
    Fickle,
}

const QUOTE: &str = "the signal is ";

impl Poison {
    pub(crate) fn panics(self) -> bool {
        matches!(self, Self::Panics | Self::PanicsLater)
    }

    /// That of the reference runner.
    pub(crate) fn reference(self) -> Self {
        if self.panics() { Self::Refuses } else { self }
    }

    pub(crate) fn mix<'b>(self, numbers: Contact<'b, u64>, state: State<'b, u64>) -> Contact<'b, u64> {
        static CHANCE: AtomicU64 = AtomicU64::new(0);
        // Unlike `panic!`, this prints nothing.
        let panic = || resume_unwind(Box::new("poison"));
        let is_poison = |number: u64| number.is_multiple_of(23);
        let mixed = numbers.map_with(state, move |state, number| {
            match if is_poison(number) { self } else { Self::None } {
                Self::None => return mix(state, number) / 23 * 23 + 1,
                Self::Fickle => return CHANCE.fetch_add(23, Relaxed) + 1,
                Self::Refuses => {}
                Self::Panics | Self::PanicsLater => _ = mix(state, number),
            }
            if self == Self::Panics { panic() } else { number }
        });
        mixed.try_map(move |number| match is_poison(number) {
            true if self.panics() => Ok(panic()),
            true => Err(format!("{QUOTE}{number}")),
            false => Ok(number),
        })
    }
}

/// An output without what differs between a signal that was set aside and one that was refused.
pub(crate) fn plain(output: String) -> String {
    output.split_once(QUOTE).map(|(_, signal)| format!("poison {signal}")).unwrap_or(output)
}
