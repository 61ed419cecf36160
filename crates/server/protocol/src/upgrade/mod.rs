//! How far an upgrade has come, and what earlier releases wrote differently.
//!
//! A server can't go back to a release that doesn't read the active format. So a format after [`FORMAT_BASELINE`] waits
//! until an operator finalizes the upgrade, or a client writes something that needs it.

pub(crate) mod archive;
mod first_framing;
pub(crate) mod refusals;

use quorate_state::{FORMAT_BASELINE, FORMAT_NEWEST, Format};

/// What needs each format after the baseline, for operators. A new format doesn't compile without its line.
const NEEDED_FOR: [&str; (FORMAT_NEWEST - FORMAT_BASELINE) as usize] = [
    "nothing: dry runs work as soon as all servers read it",
    "joining with tokens",
    "joining of datacenters with tokens, securing a cluster that is in use",
    "the precise HTTP status of a refusal that comes from a different agent",
    "restores and rollbacks, undo, moving folders, and keeping the last large deletion",
    "the doctor's warning about databases that would not fail over",
];

/// The formats of a datacenter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The format that is written.
    pub active: Format,
    /// The name of each server, and the newest format that it reads, if that is known.
    pub servers: Vec<(String, Option<Format>)>,
}

/// How far an upgrade has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum UpgradeStage {
    /// No server reads a newer format.
    Complete,
    /// Some servers read a newer format, but not all are known to.
    Mixed,
    /// All servers read a newer format, which waits until it is finalized or needed.
    Pending,
}

impl Upgrade {
    /// The format that is active once the upgrade is complete.
    pub fn newest(&self) -> Format {
        self.servers.iter().filter_map(|(_, format)| *format).fold(self.active, Format::max)
    }

    /// The servers that are not known to read the newest format.
    pub fn behind(&self) -> impl Iterator<Item = &str> {
        let newest = Some(self.newest());
        self.servers.iter().filter(move |(_, format)| *format < newest).map(|(name, _)| name.as_str())
    }

    /// How far it has come.
    pub fn stage(&self) -> UpgradeStage {
        match self.newest() {
            newest if newest == self.active => UpgradeStage::Complete,
            _ if self.behind().next().is_some() => UpgradeStage::Mixed,
            _ => UpgradeStage::Pending,
        }
    }

    /// The formats that are not active yet, each with what needs it.
    pub fn waiting(&self) -> impl Iterator<Item = (Format, &'static str)> {
        let needed_for = |format: Format| NEEDED_FOR.get(usize::from(format - FORMAT_BASELINE - 1)).copied();
        let formats = (self.active.max(FORMAT_BASELINE)..=self.newest()).skip(1);
        formats.map(move |format| (format, needed_for(format).unwrap_or("features of a release after this agent's")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upgrade(active: Format, formats: [Option<Format>; 2]) -> Upgrade {
        let servers = ["a", "b"].map(str::to_owned).into_iter().zip(formats).collect();
        Upgrade { active, servers }
    }

    #[test]
    fn a_newer_format_is_pending_once_all_servers_read_it() {
        for (active, formats, stage) in [
            (17, [Some(17), None], UpgradeStage::Complete),
            (17, [Some(20), Some(17)], UpgradeStage::Mixed),
            (17, [Some(20), None], UpgradeStage::Mixed),
            (17, [Some(20), Some(20)], UpgradeStage::Pending),
            (20, [Some(20), Some(20)], UpgradeStage::Complete),
        ] {
            assert_eq!(upgrade(active, formats).stage(), stage, "{active} with {formats:?}");
        }
    }

    #[test]
    fn each_format_that_waits_says_what_needs_it() {
        let mixed = upgrade(18, [Some(19), Some(18)]);
        assert_eq!(Vec::from_iter(mixed.waiting()), [(19, "joining with tokens")]);
        assert_eq!(Vec::from_iter(mixed.behind()), ["b"]);
        assert_eq!(upgrade(FORMAT_NEWEST, [Some(FORMAT_NEWEST + 1); 2]).waiting().count(), 1);
    }
}
