//! The lease of the database beside this agent.

use std::time::Duration;

use quorate_base::duration::GoDuration;
use quorate_failover::Lease;
use quorate_mysql::Naming;

use super::super::resolver::seconds;
use super::block::Block;

/// It outlasts an election of Quorate's leader with the default timing.
const TTL: GoDuration = seconds(10);
/// What a client agent reads of the block, besides `lease`: how to reach its database.
const CLIENT_KEYS: [&str; 9] =
    ["accounts", "user", "password", "credentials_file", "tls", "ca_file", "cert_file", "key_file", "action_timeout"];

/// A lease, and the way to its database. `Debug` shows no password.
#[derive(Clone, Debug)]
pub struct LeaseSettings {
    /// Which database, and for how long.
    pub lease: Lease,
    /// How to connect to the database.
    pub database: quorate_mysql::Settings,
}

/// Whether a client agent has a use for the key with this full path.
pub(super) fn is_for_clients(path: &str) -> bool {
    path.starts_with("failover.lease.")
        || path.strip_prefix("failover.database.").is_some_and(|key| CLIENT_KEYS.contains(&key))
}

impl Block<'_, '_> {
    /// `None` if no database is named.
    pub(super) fn lease(self, database: &quorate_mysql::Settings) -> Option<LeaseSettings> {
        const DATABASE: &str = "lease.database";
        const TTL_KEY: &str = "lease.ttl";
        let Some(name) = self.text(DATABASE) else {
            if self.has(DATABASE) || self.has(TTL_KEY) || !self.0.is_server() {
                self.report(DATABASE, "it is missing: the host and port of the database beside this agent");
            }
            return None;
        };
        let bounds = GoDuration::SECOND..=GoDuration::from_ms(Lease::TTL_MAX.as_millis() as u64);
        let ttl = Duration::from_millis(self.milliseconds(TTL_KEY, TTL.as_ms(), bounds));
        // The agent only needs to know whether its database is read-only.
        let naming = Naming::None;
        let labels = Default::default();
        let heartbeat_table = None;
        Some(LeaseSettings {
            lease: Lease { database: self.parsed(DATABASE, name, str::parse)?, ttl },
            database: quorate_mysql::Settings { naming, labels, heartbeat_table, ..database.clone() },
        })
    }
}
