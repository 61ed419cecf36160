//! The layout of a server's placement.

use crate::codec::wire::{Malformed, Reader, Wire, Writer};
use crate::placement::Placement;

impl Wire for Placement {
    fn put(&self, out: &mut Writer<'_>) {
        let is_read_replica = *self == Self::ReadReplica;
        is_read_replica.put(out);
        if !is_read_replica {
            self.zone().map(str::to_owned).put(out);
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        if <bool as Wire>::take(from)? {
            return Ok(Self::ReadReplica);
        }
        Ok(<Option<String> as Wire>::take(from)?.map_or(Self::Voter, Self::Zone))
    }
}
