//! The layout of the standard types that only messages contain.

use std::net::IpAddr;
use std::time::Duration;

use crate::codec::wire::{Malformed, Reader, Wire, Writer, tagged};

/// A placeholder tag for values that never leave the agent. It is never decoded.
pub(super) const NEVER_SENT: u8 = 255;

impl Wire for IpAddr {
    fn put(&self, out: &mut Writer<'_>) {
        match self {
            Self::V4(address) => {
                out.push(4);
                address.octets().into_iter().for_each(|byte| out.push(byte));
            }
            Self::V6(address) => {
                out.push(6);
                address.octets().into_iter().for_each(|byte| out.push(byte));
            }
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        match from.byte()? {
            4 => Ok(octets::<4>(from)?.into()),
            6 => Ok(octets::<16>(from)?.into()),
            tag => Err(Malformed::Tag(tag)),
        }
    }
}

fn octets<const COUNT: usize>(from: &mut Reader<'_>) -> Result<[u8; COUNT], Malformed> {
    from.bytes(COUNT)?.try_into().map_err(|_| Malformed::Short)
}

impl Wire for Duration {
    /// In microseconds.
    fn put(&self, out: &mut Writer<'_>) {
        u64::try_from(self.as_micros()).unwrap_or(u64::MAX).put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        u64::take(from).map(Self::from_micros)
    }
}

impl<A: Wire, B: Wire> Wire for (A, B) {
    fn put(&self, out: &mut Writer<'_>) {
        self.0.put(out);
        self.1.put(out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok((Wire::take(from)?, Wire::take(from)?))
    }
}

impl<T: Wire, E: Wire> Wire for Result<T, E> {
    fn put(&self, out: &mut Writer<'_>) {
        match self {
            Ok(value) => tagged(1, value, out),
            Err(error) => tagged(2, error, out),
        }
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match from.byte()? {
            1 => Ok(Wire::take(from)?),
            2 => Err(Wire::take(from)?),
            tag => return Err(Malformed::Tag(tag)),
        })
    }
}
