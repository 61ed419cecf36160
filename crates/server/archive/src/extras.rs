//! What only Quorate has, in an extended header of the tar.
//!
//! Such a header is an entry before a file, with records of the form `LENGTH NAME=VALUE\n`. Readers ignore names that they
//! don't know.
//!
//! | name | value |
//! |---|---|
//! | `QUORATE.history` | the history's settings: `true` if old values are kept, the size in bytes, the age in milliseconds, and each excluded prefix in hex; separated by spaces |
//! | `QUORATE.lock-delay` | the milliseconds for which a key can't be locked yet, a space, and the key |

use quorate_base::hex;
use quorate_state::history::{self, Settings};
use quorate_state::{Key, Record};

const HISTORY: &[u8] = b"QUORATE.history";
const LOCK_DELAY: &[u8] = b"QUORATE.lock-delay";

/// The extended header takes no more lock delays past this size, because Go's reader refuses more than a megabyte. That is room
/// for thousands of lock delays, and those that are left out would have ended within a minute.
pub(crate) const EXTRAS_BYTES_MAX: usize = 512 << 10;

/// Appends the settings of the history. They take 130 KiB at most.
pub(crate) fn put_history(out: &mut Vec<u8>, settings: &Settings) {
    let Settings { keeps_values, bytes_max, age_max_ms, excluded } = settings;
    let excluded = String::from_iter(excluded.iter().map(|prefix| format!(" {}", hex(prefix.as_bytes()))));
    put(out, HISTORY, format!("{keeps_values} {bytes_max} {age_max_ms}{excluded}").as_bytes());
}

fn read_history(value: &[u8]) -> Option<Settings> {
    let mut words = std::str::from_utf8(value).ok()?.split(' ');
    Some(Settings {
        keeps_values: words.next()?.parse().ok()?,
        bytes_max: words.next()?.parse().ok()?,
        age_max_ms: words.next()?.parse().ok()?,
        excluded: words.map(read_prefix).collect::<Option<_>>()?,
    })
}

fn read_prefix(digits: &str) -> Option<Key> {
    let bytes = (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok());
    Some(Key::from(&*bytes.collect::<Option<Vec<u8>>>()?))
}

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
        let value = &record[equals + 1..];
        match &record[..equals] {
            HISTORY => records.push(Record::History(history::Record::Settings(read_history(value)?).into())),
            LOCK_DELAY => {
                let space = value.iter().position(|byte| *byte == b' ')?;
                let left_ms = std::str::from_utf8(&value[..space]).ok()?.parse().ok()?;
                records.push(Record::LockDelay(value[space + 1..].into(), left_ms));
            }
            _ => {}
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
    fn the_settings_of_the_history_are_read_and_written_as_before() {
        const FROZEN: &[u8] = b"51 QUORATE.history=true 2000000 90000  20ff0a 612f\n";
        let excluded = [&b""[..], b" \xff\n", b"a/"].map(Key::from).into();
        let settings = Settings { keeps_values: true, bytes_max: 2_000_000, age_max_ms: 90_000, excluded };
        let mut header = Vec::new();
        put_history(&mut header, &settings);
        assert_eq!(header.escape_ascii().to_string(), FROZEN.escape_ascii().to_string());
        let mut records = Vec::new();
        assert_eq!(read(FROZEN, &mut records), Some(()));
        assert_eq!(records, [Record::History(history::Record::Settings(settings).into())]);
        assert_eq!(read(b"24 QUORATE.history=true\n", &mut records), None);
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
