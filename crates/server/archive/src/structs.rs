//! Consul's structs one by one. Its calls carry the same ones as its archives.

pub use crate::acl::{acl_fields, acl_hash, read_policy, read_role, read_rule, read_token};
pub use crate::audit::{dropped_field, is_set};
pub use crate::config::read_old_intentions;
pub use crate::entry::read_key;
pub use crate::json::{field, given, put, to_json};
pub use crate::service_ca::{put_root, read_ca_config};
pub use crate::tables::{node_fields, read_coordinate, read_query, read_session, session_id};
pub use crate::time::{NoTime, bytes as time_bytes, read as read_time};
pub use crate::wire::{Struct, Wire};
