//! Points in time in `state.bin`, as nanoseconds since the Unix epoch.
//!
//! Consul 1.8 to 1.13 write the bytes of Go's `Time.MarshalBinary`, all numbers big-endian:
//!
//! ```text
//! version (1)   seconds since the year 1 (8)   nanoseconds (4)   the zone's offset in minutes, -1 for UTC (2)
//! ```
//!
//! Version 2 adds a byte to the offset. MessagePack's own timestamps are read, too.

const NS_PER_SECOND: i64 = 1_000_000_000;
/// The seconds from the year 1 to the Unix epoch.
const EPOCH_SECONDS: i64 = 62_135_596_800;
/// The type of the MessagePack extension for timestamps, which precedes its content.
const TIMESTAMP: u8 = 0xff;
/// In a timestamp of eight bytes, the seconds are this many low bits, and the nanoseconds the rest.
const SECONDS_BITS: u32 = 34;

/// Bytes that are not a time.
#[derive(Debug, PartialEq, Eq)]
pub struct NoTime;

/// The bytes of a time, in UTC.
pub fn bytes(ns: i64) -> Vec<u8> {
    let seconds = ns.div_euclid(NS_PER_SECOND) + EPOCH_SECONDS;
    let fraction = ns.rem_euclid(NS_PER_SECOND) as u32;
    [&[1][..], &seconds.to_be_bytes(), &fraction.to_be_bytes(), &(-1_i16).to_be_bytes()].concat()
}

/// Reads a time; `None` for no bytes and for Go's zero time. Years outside 1678 to 2262 saturate.
pub fn read(bytes: &[u8]) -> Result<Option<i64>, NoTime> {
    let number = |bytes: &[u8]| bytes.iter().fold(0_u64, |number, byte| number << 8 | u64::from(*byte));
    let (seconds, fraction) = match (bytes.first(), bytes.len()) {
        (None, _) => return Ok(None),
        (Some(1), 15) | (Some(2), 16) => {
            ((number(&bytes[1..9]) as i64).saturating_sub(EPOCH_SECONDS), number(&bytes[9..13]))
        }
        (Some(&TIMESTAMP), 5 | 9) => {
            let both = number(&bytes[1..]);
            ((both % (1 << SECONDS_BITS)) as i64, both >> SECONDS_BITS)
        }
        (Some(&TIMESTAMP), 13) => (number(&bytes[5..]) as i64, number(&bytes[1..5])),
        _ => return Err(NoTime),
    };
    let is_zero = (seconds, fraction) == (-EPOCH_SECONDS, 0);
    Ok((!is_zero).then(|| seconds.saturating_mul(NS_PER_SECOND).saturating_add(fraction as i64)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_form_is_read() {
        for ns in [0, -1, 1_795_420_220_700_000_001, i64::MAX] {
            assert_eq!(read(&bytes(ns)), Ok(Some(ns)));
        }
        assert_eq!(read(b"\x01\0\0\0\0\0\0\0\0\0\0\0\0\xff\xff"), Ok(None));
        assert_eq!(read(b"\xff\0\0\0\x02"), Ok(Some(2_000_000_000)));
        assert_eq!(read(b"\xff\0\0\0\x0c\0\0\0\x02"), Ok(Some(2_000_000_003)));
        assert_eq!(read(b"\xff\0\0\0\x03\0\0\0\0\0\0\0\x02"), Ok(Some(2_000_000_003)));
        assert_eq!(read(b"2026-11-23"), Err(NoTime));
    }
}
