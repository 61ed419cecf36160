//! The layout of a server's placement. Older formats leave it out, so that older agents still get the servers' health.

use crate::codec::wire::{Malformed, Reader, Wire, Writer};
use crate::placement::{FORMAT_OF_ZONES, Placement};

impl Wire for Placement {
    fn put(&self, out: &mut Writer<'_>) {
        if !out.knows(FORMAT_OF_ZONES) {
            return;
        }
        let is_read_replica = *self == Self::ReadReplica;
        is_read_replica.put(out);
        if !is_read_replica {
            self.zone().map(str::to_owned).put(out);
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        if !from.knows(FORMAT_OF_ZONES) {
            return Ok(Self::Voter);
        }
        if <bool as Wire>::take(from)? {
            return Ok(Self::ReadReplica);
        }
        Ok(<Option<String> as Wire>::take(from)?.map_or(Self::Voter, Self::Zone))
    }
}
