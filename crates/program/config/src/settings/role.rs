//! What kind of agent it is, and where its data is.

use std::path::Path;

use super::{Mode, Resolver};
use crate::{Finding, Purpose};

impl Resolver<'_> {
    /// Whether services that no file defines may have been registered through the API: with the running agent, or with
    /// an earlier one that saved them in the data directory.
    pub(super) fn may_have_registered(&self, purpose: Purpose) -> bool {
        // The second is Consul's.
        let kept = || self.has_stored("agent") || self.has_stored("services");
        purpose == Purpose::Reload || (!self.is_dev && !self.is_read("data_dir")) || kept()
    }

    pub(super) fn data_dir(&self) -> Option<&str> {
        self.text("data_dir").filter(|path| !path.is_empty())
    }

    /// Whether the data directory has this file or directory.
    pub(super) fn has_stored(&self, name: &str) -> bool {
        self.data_dir().is_some_and(|path| Path::new(path).join(name).exists())
    }

    pub(super) fn is_in_memory(&self) -> bool {
        self.is_dev && self.data_dir().is_none()
    }

    /// Whether it is a server, as with `-dev` it always is.
    pub(super) fn is_server(&self) -> bool {
        self.is_dev || self.is_on("server")
    }

    /// Whether it is a server that may be a cluster of its own: it starts one alone, or may have done so earlier.
    pub(super) fn may_be_alone(&self) -> bool {
        let starts_alone = match self.entry("bootstrap_expect").and_then(|entry| entry.value.as_i64()) {
            None | Some(0) => self.is_on("bootstrap") || self.has_stored("formed"),
            Some(expected) => expected == 1,
        };
        self.is_dev || (self.is_server() && starts_alone && !self.is_joined)
    }

    /// Whether it is an agent that gets its certificate from the servers.
    pub(super) fn enrols(&self) -> bool {
        self.is_joined || !self.is_server() && (self.is_on("auto_encrypt.tls") || self.is_on("auto_config.enabled"))
    }

    /// How many new servers form a cluster together.
    pub(super) fn servers_expected(&self) -> usize {
        let is_bootstrap = self.is_on("bootstrap");
        let expected = self.number("bootstrap_expect", 0, 0..=i64::from(u32::MAX)) as usize;
        if self.is_dev {
            if expected > 1 {
                self.report("bootstrap_expect", "with -dev there is only one server");
            }
            return 1;
        }
        if self.is_joined {
            if expected > 1 {
                self.report(
                    "bootstrap_expect",
                    "the first server makes the cluster alone, and the others join; remove it",
                );
            }
            return 0;
        }
        if !self.is_server() && self.is_read("server") && (is_bootstrap || expected > 0) {
            const PROBLEM: &str = "only a server can start a cluster; add -server (or \"server\" = true)";
            self.report(if is_bootstrap { "bootstrap" } else { "bootstrap_expect" }, PROBLEM);
        }
        match (is_bootstrap, expected) {
            (true, 0 | 1) => return 1,
            (true, _) => {
                self.report("bootstrap", "it starts a cluster of one server, but bootstrap_expect waits for more")
            }
            (false, 2) => {
                self.warn("bootstrap_expect", "a cluster of 2 servers stops when either of them fails; use 3")
            }
            (false, even) if even > 0 && even % 2 == 0 => {
                let problem = format_args!("{even} servers survive no more failures than {}", even - 1);
                self.warn("bootstrap_expect", problem);
            }
            _ => {}
        }
        expected
    }

    /// Where the data is.
    pub(super) fn mode(&self) -> Mode {
        if self.is_in_memory() {
            return Mode::Dev;
        }
        let Some(path) = self.data_dir() else {
            const MISSING: &str = "-data-dir (or \"data_dir\") is missing: the directory for the data";
            self.add_error(Finding::new(MISSING));
            return Mode::Dev;
        };
        Mode::Disk(path.into())
    }
}
