//! Converts between records of the state and the entries of `state.bin`.
//!
//! Each entry is one of Consul's structs in MessagePack, with the field names of Go. Readers ignore unknown fields, so fields
//! that only newer releases have are written, too.

mod autopilot;
mod catalog;
mod coordinate;
mod key;
mod part;
mod read;
mod session;
mod stamp;
mod virtual_ip;
mod write;

pub use self::autopilot::{autopilot_fields, read_autopilot};
pub use self::catalog::{
    check_fields, node_fields, read_check, read_node, read_service, read_service_fields, service_fields,
};
pub use self::coordinate::{coordinate_fields, read_coordinate};
pub use self::key::read_key;
pub(crate) use self::read::EntryReader;
pub use self::session::{read_session, session_fields, session_id};
pub(crate) use self::write::write;
