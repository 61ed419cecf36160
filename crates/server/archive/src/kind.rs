//! The kinds of entries in `state.bin`.

/// The kind of an entry. The numbers are Consul's. So are the names, which its `snapshot inspect` prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Kind(u8);

/// What happens to an entry here.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Use {
    Restored,
    /// It is Consul's internal bookkeeping, which nobody would miss.
    Bookkeeping,
    /// Quorate has no place for it yet.
    LeftOut,
}

use Use::{Bookkeeping, LeftOut, Restored};

/// The description of all other kinds.
const UNKNOWN: &str = "entries that only newer or Enterprise releases of Consul write";

/// The number, Consul's name, a description and the use of each kind that Consul 1.8 to 1.13 writes.
const KINDS: &[(u8, &str, &str, Use)] = &[
    (0, "Register", "nodes, services and checks", Restored),
    (2, "KVS", "keys", Restored),
    (3, "Session", "sessions", Restored),
    (4, "ACL", "tokens of the old ACL system", LeftOut),
    (5, "Tombstone", "deleted keys", Restored),
    (6, "CoordinateBatchUpdate", "network coordinates", Restored),
    (7, "PreparedQuery", "prepared queries", Restored),
    (9, "Autopilot", "autopilot configurations", Restored),
    (11, "ACLBootstrap", "marks that ACLs were bootstrapped", Restored),
    (12, "Intention", "intentions", Restored),
    (13, "ConnectCA", "root certificates of the mesh", Restored),
    (14, "ConnectCAProviderState", "states of the mesh's certificate authority", Restored),
    (15, "ConnectCAConfig", "configurations of the mesh's certificate authority", Restored),
    (16, "Index", "last changes of tables", Bookkeeping),
    (17, "ACLToken", "ACL tokens", Restored),
    (19, "ACLPolicy", "ACL policies", Restored),
    (22, "ConfigEntry", "config entries", Restored),
    (23, "ACLRole", "ACL roles", Restored),
    (25, "ACLBindingRule", "ACL binding rules", Restored),
    (27, "ACLAuthMethod", "ACL auth methods", Restored),
    (29, "ChunkingState", "unfinished writes", Bookkeeping),
    (30, "FederationState", "marks of datacenters", Bookkeeping),
    (31, "SystemMetadata", "marks of upgrades", Bookkeeping),
    (32, "ServiceVirtualIP", "virtual addresses of services", Restored),
    (33, "FreeVirtualIP", "free virtual addresses", Restored),
    (34, "KindServiceNames", "names of services by kind", Bookkeeping),
    (35, "PeeringWrite", "peerings", LeftOut),
    (38, "PeeringTrustBundleWrite", "trust bundles of peerings", LeftOut),
    (40, "PeeringSecretsWrite", "secrets of peerings", LeftOut),
];

impl Kind {
    /// A node, alone or with one of its services or checks.
    pub const REGISTRATION: Self = Self(0);
    pub const KEY: Self = Self(2);
    pub const SESSION: Self = Self(3);
    /// A key that was deleted.
    pub const TOMBSTONE: Self = Self(5);
    /// Network coordinates of nodes.
    pub const COORDINATES: Self = Self(6);
    /// A prepared query.
    pub const QUERY: Self = Self(7);
    /// How autopilot looks after the servers.
    pub const AUTOPILOT: Self = Self(9);
    /// That ACLs were bootstrapped, as Consul said it before 1.4.
    pub const OLD_BOOTSTRAP: Self = Self(11);
    /// An intention, as Consul stored it before 1.9.
    pub const OLD_INTENTION: Self = Self(12);
    /// A root of the services' CA.
    pub const CA_ROOT: Self = Self(13);
    /// A key of that CA, with its certificates.
    pub const CA_KEY: Self = Self(14);
    pub const CA_CONFIG: Self = Self(15);
    /// When a table last changed, or when ACLs were bootstrapped.
    pub const INDEX: Self = Self(16);
    /// An ACL token.
    pub const TOKEN: Self = Self(17);
    /// An ACL policy.
    pub const POLICY: Self = Self(19);
    pub const CONFIG_ENTRY: Self = Self(22);
    /// An ACL role.
    pub const ROLE: Self = Self(23);
    pub const BINDING_RULE: Self = Self(25);
    pub const AUTH_METHOD: Self = Self(27);
    /// A mark that Consul has finished a migration.
    pub const SYSTEM_METADATA: Self = Self(31);
    /// The virtual IP of a service.
    pub const VIRTUAL_IP: Self = Self(32);
    /// The virtual IP that was given out last, or one that was released.
    pub const FREE_VIRTUAL_IP: Self = Self(33);

    pub(crate) fn from_number(number: u8) -> Self {
        Self(number)
    }

    pub(crate) fn number(self) -> u8 {
        self.0
    }

    fn row(self) -> Option<&'static (u8, &'static str, &'static str, Use)> {
        KINDS.iter().find(|(number, ..)| *number == self.0)
    }

    /// Consul's name for it.
    pub fn name(self) -> &'static str {
        self.row().map_or("Unknown", |(_, name, ..)| name)
    }

    /// A description of it, if Quorate has no place for it yet.
    pub fn left_out(self) -> Option<&'static str> {
        self.row().map_or(Some(UNKNOWN), |(_, _, what, used)| (*used == LeftOut).then_some(*what))
    }
}
