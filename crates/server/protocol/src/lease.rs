//! Where the leases of databases are kept.

/// The prefix of the keys of database leases. Reading one is not limited: without its lease, a database stops writing.
pub const LEASE_PREFIX: &str = "quorate/leases/";
