//! How far a subscriber has come.

use std::fmt;
use std::str::FromStr;

use quorate_state::{Index, State};

/// The state whose rows a subscriber has. As text it is `INDEX-SECOND-SCOPE`, or just an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Cursor {
    /// The index of that state.
    pub index: Index,
    /// `None` if the subscriber gave only an index, and so vouches for the rest itself.
    pub(crate) provenance: Option<Provenance>,
}

/// What must match before a server continues at a cursor's index. Nothing here grants access: a made-up cursor gets only
/// rows that its caller may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Provenance {
    /// The state's clock, which tells two histories of one cluster apart, as after a recovery from old disks.
    pub(crate) second: u64,
    /// A digest of the cluster's id, the datacenter, the lists and the caller's rules.
    pub(crate) scope: u64,
}

/// A text that is no cursor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected an index, or the id of an event")]
pub struct BadCursor;

impl Cursor {
    pub(crate) fn new(state: &State, scope: u64) -> Self {
        Self { index: state.index(), provenance: Some(Provenance { second: state.clock_seconds(), scope }) }
    }

    /// The position of a state, for no subscription in particular.
    pub fn of(state: &State) -> Self {
        Self::new(state, 0)
    }

    /// The cursor at a later position where the rows are the same.
    pub fn moved_to(self, later: Self) -> Self {
        let provenance = self.provenance.zip(later.provenance).map(|(own, it)| Provenance { scope: own.scope, ..it });
        Self { provenance, ..later }
    }

    /// Whether the subscriber may have seen more than this state has.
    pub fn is_ahead_of(self, state: &State) -> bool {
        self.index > state.index() || self.provenance.is_some_and(|it| it.second > state.clock_seconds())
    }

    /// Whether both are for the same lists and permissions.
    pub fn has_scope_of(self, other: Self) -> bool {
        self.provenance.map(|it| it.scope) == other.provenance.map(|it| it.scope)
    }

    /// Whether this state comes after the cursor's, and shows the subscriber the same part of the data.
    pub(crate) fn is_valid_on(self, state: &State, scope: u64) -> bool {
        self.is_known_to(state) && self.provenance.is_none_or(|it| it.scope == scope)
    }

    /// Whether this state is known to come after the cursor's.
    pub fn is_known_to(self, state: &State) -> bool {
        (state.restored()..=state.index()).contains(&self.index)
            && self.provenance.is_none_or(|it| state.had_reached(self.index, it.second))
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.provenance {
            Some(Provenance { second, scope }) => write!(f, "{}-{second:x}-{scope:x}", self.index),
            None => write!(f, "{}", self.index),
        }
    }
}

impl FromStr for Cursor {
    type Err = BadCursor;

    fn from_str(text: &str) -> Result<Self, BadCursor> {
        let number = |digits, radix| u64::from_str_radix(digits, radix).map_err(|_| BadCursor);
        let Some((index, rest)) = text.split_once('-') else {
            return Ok(Self { index: number(text, 10)?, provenance: None });
        };
        let (second, scope) = rest.split_once('-').ok_or(BadCursor)?;
        let provenance = Provenance { second: number(second, 16)?, scope: number(scope, 16)? };
        Ok(Self { index: number(index, 10)?, provenance: Some(provenance) })
    }
}
