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
    /// Its commits wait for a replica, but none was seen yet with all those that did not.
    Begun(Backlog),
    /// Some replica has each acknowledged commit.
    Full,
    /// The primary is about to go on alone.
    Ending,
}

/// What a primary had when its commits began to wait.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Backlog {
    Gtids(Gtids),
    /// The end of its binary log, if it has no GTIDs.
    Position(Position),
}

impl Protection {
    /// That of a primary whose commits wait from now on. `Off` if it doesn't show what it has.
    pub(crate) fn begun_on(primary: &Instance) -> Self {
        let backlog = match primary.binlog.as_ref().filter(|_| primary.semi_sync.is_in_force()) {
            Some(_) if primary.has_gtids => Backlog::Gtids(primary.passable()),
            Some(binlog) if !binlog.position.file.is_empty() => Backlog::Position(binlog.position.clone()),
            _ => return Self::Off,
        };
        Self::Begun(backlog)
    }

    /// Whether commits wait for a replica.
    pub fn is_on(&self) -> bool {
        matches!(self, Self::Begun(_) | Self::Full)
    }
}

impl Backlog {
    /// Whether a server has it all, given its transactions and how far it has got in the primary's binary log.
    pub(crate) fn is_within(&self, transactions: &Gtids, position: &Position) -> bool {
        match self {
            Self::Gtids(backlog) => backlog.beyond(transactions) == 0,
            Self::Position(end) => position >= end,
        }
    }
}
