//! When a newer format becomes active, and how far an upgrade has come.
//!
//! A server can't go back to a release that doesn't read the active format. So a format after [`FORMAT_AUTOMATIC_MAX`]
//! waits until an operator finalizes the upgrade, or a client writes something that needs it.

use quorate_state::{FORMAT_NEWEST, FORMAT_OF_CHANGE_FEED, FORMAT_OF_DOCTOR, Format};

/// The last format that is activated as soon as all servers read it. It never grows: releases up to 090f572 did that
/// with all their formats, and what they offer must need no manual step.
pub const FORMAT_AUTOMATIC_MAX: Format = 12;

/// What needs each format from 2 on, for operators. A new format doesn't compile without its line.
const NEEDED_FOR: [&str; FORMAT_NEWEST as usize - 1] = [
    "limits on the size of what is stored",
    "network coordinates, autopilot's configuration",
    "prepared queries",
    "ACLs, certificates for client agents",
    "database failover",
    "federation",
    "searching keys, listing locks, explaining permissions",
    "config entries, intentions, certificates for services, redundancy zones",
    "names of tokens, checks that follow sessions",
    "migrating from Consul",
    "finishing a migration from Consul",
    "nothing: the change feed works as soon as all servers read it",
    "nothing: the doctor examines each server that reads it",
    "virtual IPs, transparent proxies",
    "history and undo",
    "some of the times in the web UI of client agents",
    "nothing: dry runs work as soon as all servers read it",
    "joining with tokens",
    "joining of datacenters with tokens, securing a cluster that is in use",
];

/// The newest format up to this one that is worth activating. Those of the change feed and the doctor only add
/// requests, which are sent on demand. Activating them would do nothing but keep older releases out.
pub(crate) fn worth_activating(format: Format) -> Format {
    if (FORMAT_OF_CHANGE_FEED..=FORMAT_OF_DOCTOR).contains(&format) { FORMAT_OF_CHANGE_FEED - 1 } else { format }
}

/// The formats of a datacenter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// The format that is written.
    pub active: Format,
    /// See [`FORMAT_AUTOMATIC_MAX`].
    pub automatic_max: Format,
    /// The name of each server, and the newest format that it reads, if that is known.
    pub servers: Vec<(String, Option<Format>)>,
}

/// How far an upgrade has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum UpgradeStage {
    /// No server reads a newer format that is worth activating.
    Complete,
    /// Some servers read a newer format, but not all are known to.
    Mixed,
    /// All servers read a newer format, which needs no approval.
    Activating,
    /// All servers read a newer format, which waits until it is finalized or needed.
    Pending,
}

impl Upgrade {
    /// The format that is active once the upgrade is complete.
    pub fn newest(&self) -> Format {
        self.servers.iter().filter_map(|(_, format)| *format).map(worth_activating).fold(self.active, Format::max)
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
            newest if newest <= self.automatic_max => UpgradeStage::Activating,
            _ => UpgradeStage::Pending,
        }
    }

    /// The formats that are not active yet, each with what needs it.
    pub fn waiting(&self) -> impl Iterator<Item = (Format, &'static str)> {
        let needed_for = |format: Format| NEEDED_FOR.get(usize::from(format).checked_sub(2)?).copied();
        let formats = (self.active..=self.newest()).skip(1);
        formats.map(move |format| (format, needed_for(format).unwrap_or("features of a release after this agent's")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upgrade(active: Format, formats: [Option<Format>; 2]) -> Upgrade {
        let servers = ["a", "b"].map(str::to_owned).into_iter().zip(formats).collect();
        Upgrade { active, automatic_max: FORMAT_AUTOMATIC_MAX, servers }
    }

    #[test]
    fn only_formats_after_those_of_090f572_wait() {
        for (active, formats, stage) in [
            (12, [Some(12), None], UpgradeStage::Complete),
            (6, [Some(12), Some(6)], UpgradeStage::Mixed),
            (12, [Some(15), None], UpgradeStage::Mixed),
            (6, [Some(12), Some(12)], UpgradeStage::Activating),
            (12, [Some(15), Some(15)], UpgradeStage::Pending),
            (15, [Some(15), Some(15)], UpgradeStage::Complete),
        ] {
            assert_eq!(upgrade(active, formats).stage(), stage, "{active} with {formats:?}");
        }
    }

    #[test]
    fn formats_that_only_add_requests_leave_nothing_to_finalize() {
        for formats in [[Some(13); 2], [Some(14); 2], [Some(14), Some(13)], [Some(14), Some(12)], [Some(14), None]] {
            let upgrade = upgrade(12, formats);
            assert_eq!((upgrade.stage(), upgrade.newest(), upgrade.waiting().count()), (UpgradeStage::Complete, 12, 0));
        }
        assert_eq!(upgrade(6, [Some(13); 2]).stage(), UpgradeStage::Activating);
    }

    #[test]
    fn each_format_that_waits_says_what_needs_it() {
        let mixed = upgrade(3, [Some(4), Some(3)]);
        assert_eq!(Vec::from_iter(mixed.waiting()), [(4, "prepared queries")]);
        assert_eq!(Vec::from_iter(mixed.behind()), ["b"]);
        assert_eq!(upgrade(FORMAT_NEWEST, [Some(FORMAT_NEWEST + 1); 2]).waiting().count(), 1);
    }
}
