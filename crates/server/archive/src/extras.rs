//! What only Quorate has, in an extended header of the tar.
//!
//! Such a header is an entry before a file, with records of the form `LENGTH NAME=VALUE\n`. Readers ignore names that they
//! don't know. The only name so far is `QUORATE.lock-delay`. Its value is the milliseconds for which a key can't be locked
//! yet, a space, and the key.

use quorate_state::{Key, Record};

const LOCK_DELAY: &[u8] = b"QUORATE.lock-delay";

/// The extended header takes no more records past this size, because Go's reader refuses more than a megabyte. That is room
/// for thousands of lock delays, and those that are left out would have ended within a minute.
pub(crate) const EXTRAS_BYTES_MAX: usize = 512 << 10;

/// Appends a key that can't be locked for this long.
pub(crate) fn put_lock_delay(out: &mut Vec<u8>, key: &Key, left_ms: u64) {
    let mut value = format!("{left_ms} ").into_bytes();
    value.extend_from_slice(key.as_bytes());
    put(out, LOCK_DELAY, &value);
}

/// Appends a record. Its length includes the digits of the length itself.
fn put(out: &mut Vec<u8>, name: &[u8], value: &[u8]) {
    let rest = name.len() + value.len() + " =\n".len();
    let mut length = rest;
    while length != rest + length.to_string().len() {
        length = rest + length.to_string().len();
    }
    out.extend_from_slice(format!("{length} ").as_bytes());
    for part in [name, b"=", value, b"\n"] {
        out.extend_from_slice(part);
    }
}

/// Reads the records of the state from an extended header; `None` if it is malformed.
pub(crate) fn read(mut header: &[u8], records: &mut Vec<Record>) -> Option<()> {
    while !header.is_empty() {
        let space = header.iter().position(|byte| *byte == b' ')?;
        let length: usize = std::str::from_utf8(&header[..space]).ok()?.parse().ok()?;
        let (record, rest) = header.split_at_checked(length)?;
        header = rest;
        let record = record.get(space + 1..)?.strip_suffix(b"\n")?;
        let equals = record.iter().position(|byte| *byte == b'=')?;
        if &record[..equals] == LOCK_DELAY {
            let value = &record[equals + 1..];
            let space = value.iter().position(|byte| *byte == b' ')?;
            let left_ms = std::str::from_utf8(&value[..space]).ok()?.parse().ok()?;
            records.push(Record::LockDelay(value[space + 1..].into(), left_ms));
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_delays_read_back_whatever_the_key() {
        let keys: Vec<Key> =
            ["a", "with = and\nnewline", &"long".repeat(30), ""].iter().map(|key| Key::from(*key)).collect();
        let mut header = Vec::new();
        put(&mut header, b"mtime", b"1.5");
        for (key, left_ms) in keys.iter().zip(0..) {
            put_lock_delay(&mut header, key, left_ms * 1_000);
        }
        assert!(header.starts_with(b"13 mtime=1.5\n"), "{}", String::from_utf8_lossy(&header));
        let mut records = Vec::new();
        assert_eq!(read(&header, &mut records), Some(()));
        let expected = keys.into_iter().zip(0..).map(|(key, left_ms)| Record::LockDelay(key, left_ms * 1_000));
        assert_eq!(records, expected.collect::<Vec<_>>());
        assert_eq!(read(b"99 short=\n", &mut Vec::new()), None);
        assert_eq!(read(b"1 ", &mut Vec::new()), None);
    }

    #[test]
    fn a_length_counts_its_own_digits() {
        for length in 90..110 {
            let mut header = Vec::new();
            put(&mut header, b"n", &vec![b'x'; length]);
            let text = String::from_utf8(header.clone()).expect("it is text");
            assert_eq!(text.split(' ').next(), Some(&*header.len().to_string()));
        }
    }
}
