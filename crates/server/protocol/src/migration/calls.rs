//! What nodes ask Quorate's servers about a migration. These calls are never forwarded, held or sent to Consul, so they
//! are not a [`Request`](crate::Request). Each message starts with its format.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_state::{FORMAT_BASELINE, MigrationStatus};

use super::operator::Report;
use crate::codec::decode_with_format;
use crate::codec::wire::{Malformed, Reader, Wire, Writer, wire_enum, wire_field, wire_struct};

/// A call to one server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MigrationRequest {
    /// A client agent asks for the migration status.
    Follow {
        /// The epoch of the last answer. The next answer waits a while for a different one.
        seen: Option<u64>,
        /// What the agent says about itself.
        report: Report,
    },
    /// A server asks what agents have said there lately.
    Reports,
    /// A server asks which calls of Consul were refused there as unknown.
    Unsupported,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MigrationReply {
    /// The migration status, as the leader has just confirmed it.
    Status(MigrationStatus),
    /// The reports, by the agent's name.
    Reports(BTreeMap<String, Report>),
    /// Sent instead of a status: Quorate's servers have the data for good.
    Finished,
    /// The number of refused calls, by their method or field.
    Unsupported(BTreeMap<String, u64>),
}

wire_enum!(MigrationRequest { 1 = Follow { seen, report }, 2 = Reports, 3 = Unsupported });
wire_enum!(MigrationReply {
    1 = Status(status),
    2 = Reports(reports),
    3 = Finished,
    4 = Unsupported(counts),
});
wire_struct!(Report { epoch, is_drained, consul_servers });

impl MigrationRequest {
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Reads those.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        decode_with_format(bytes)
    }
}

impl MigrationReply {
    pub fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Reads those.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        decode_with_format(bytes)
    }
}

fn encode(message: &impl Wire) -> Bytes {
    let mut bytes = vec![FORMAT_BASELINE];
    message.put(&mut Writer::new(&mut bytes, FORMAT_BASELINE));
    bytes.into()
}
