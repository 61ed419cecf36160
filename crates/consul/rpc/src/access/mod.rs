//! Who may do what, by Consul's servers: ACLs, config entries with intentions, and certificates.

mod acl;
mod certificates;
mod mesh;
mod results;

pub(crate) use self::acl::{AclKind, ask_acl, change_acl, log_in, log_out, replication, resolve, resolve_for};
pub use self::certificates::{Registrar, saved_auto_config};
pub(crate) use self::certificates::{agent_ca, ask_roots, auto_config, config_fields, service_ca};
pub(crate) use self::mesh::{ask_config, configure, read_entries};
