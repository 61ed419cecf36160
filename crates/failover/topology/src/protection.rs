//! The record of whether a failover could get every commit that a primary has acknowledged.
//!
//! ```text
//!            commits wait            a replica has the backlog
//!   Off ───────────────────▶ Begun ───────────────────────────▶ Full
//!    ▲                         │                                  │
//!    └──────── Ending ◀────────┴──────────────────────────────────┘
//!   commits no longer wait          no replica acknowledges
//! ```
//!
//! **Invariants**
//! - A primary is told to stop waiting only after `Ending` is committed. Any later leader then promotes nobody.
//! - `Ending` lasts until the primary is seen not to wait. Otherwise that order could arrive after the next `Begun`.

use serde::{Deserialize, Serialize};

use crate::{Gtids, Instance, Position};

/// Whether a failover could get every acknowledged commit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Protection {
    /// The primary may acknowledge commits that no replica has.
    #[default]
    Off,
    /// Its commits wait for a replica, but none was seen yet with the backlog: all those that did not.
    Begun(Watermark),
    /// Some replica has each acknowledged commit.
    Full,
    /// The primary is about to go on alone.
    Ending,
}

/// What a primary had at some time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Watermark {
    Gtids(Gtids),
    /// The end of its binary log, if it has no GTIDs.
    Position(Position),
}

impl Protection {
    /// That of a primary whose commits wait from now on. `Off` if it doesn't show what it has.
    pub(crate) fn begun_on(primary: &Instance) -> Self {
        Watermark::of(primary).filter(|_| primary.semi_sync.is_in_force()).map_or(Self::Off, Self::Begun)
    }

    /// Whether commits wait for a replica.
    pub fn is_on(&self) -> bool {
        matches!(self, Self::Begun(_) | Self::Full)
    }
}

impl Watermark {
    /// All that a primary has. `None` if it doesn't show that.
    pub(crate) fn of(primary: &Instance) -> Option<Self> {
        match primary.binlog.as_ref()? {
            _ if primary.has_gtids => Some(Self::Gtids(primary.passable())),
            binlog => (!binlog.position.file.is_empty()).then(|| Self::Position(binlog.position.clone())),
        }
    }

    /// Whether a primary still has it all, as far as it shows.
    pub(crate) fn is_within_source(&self, primary: &Instance) -> bool {
        let end = primary.binlog.as_ref().map(|binlog| &binlog.position).filter(|end| !end.file.is_empty());
        match self {
            Self::Gtids(gtids) => gtids.beyond(&primary.executed) == 0,
            Self::Position(position) => end.is_none_or(|end| end >= position),
        }
    }

    /// Whether one of the primary's replicas has received it all.
    pub(crate) fn is_received_by(&self, replica: &Instance) -> bool {
        match self {
            Self::Gtids(gtids) => gtids.beyond(&replica.received()) == 0,
            Self::Position(end) => replica.channel().is_some_and(|channel| channel.received_position >= *end),
        }
    }
}
