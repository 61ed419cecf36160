//! Parses the values of flags as Go's `flag` package does, with its error messages.

use quorate_base::duration::GoDuration;
use quorate_base::strconv::{ConversionError, parse_bool, parse_int, parse_uint};

/// Go's message for a value that it can't parse.
const PARSE_ERROR: &str = "parse error";

/// Go's message for a number that is too large.
const OUT_OF_RANGE: &str = "value out of range";

/// A boolean.
pub(crate) fn go_bool(text: &str) -> Result<bool, &'static str> {
    parse_bool(text).ok_or(PARSE_ERROR)
}

/// A number without a sign. The prefix sets the base (`0x`, `0o`, `0b`, and `0` alone for 8); `_` is allowed between digits and
/// after the prefix.
pub(crate) fn go_uint(text: &str) -> Result<u64, &'static str> {
    parse_uint(text).map_err(message)
}

/// A number that may have a sign.
pub(crate) fn go_int(text: &str) -> Result<i64, &'static str> {
    parse_int(text).map_err(message)
}

fn message(error: ConversionError) -> &'static str {
    match error {
        ConversionError::Syntax => PARSE_ERROR,
        ConversionError::Range => OUT_OF_RANGE,
    }
}

pub(crate) fn go_port(text: &str) -> Result<u16, &'static str> {
    u16::try_from(go_int(text)?).map_err(|_| OUT_OF_RANGE)
}

/// A number of things.
pub(crate) fn go_count(text: &str) -> Result<usize, &'static str> {
    usize::try_from(go_int(text)?).map_err(|_| OUT_OF_RANGE)
}

pub(crate) fn go_duration(text: &str) -> Result<GoDuration, &'static str> {
    GoDuration::parse(text).map_err(|_| PARSE_ERROR)
}

/// A key and a value, separated by `=`.
pub(crate) fn key_value(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned()));
    pair.ok_or_else(|| format!("Missing \"=\" value in argument: {text}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_read_as_go_reads_them() {
        for (text, number) in [
            ("0", 0),
            ("00", 0),
            ("010", 8),
            ("0x1F", 31),
            ("0X_f", 15),
            ("0o17", 15),
            ("0b11", 3),
            ("1_000", 1_000),
            ("0_7", 7),
            ("18446744073709551615", u64::MAX),
        ] {
            assert_eq!(go_uint(text), Ok(number), "{text}");
        }
        for text in ["", "x", "08", "-1", "+1", "0x", "0x_", "_1", "1_", "1__0", "0b2", "1.0", " 1"] {
            assert_eq!(go_uint(text), Err("parse error"), "{text}");
        }
        assert_eq!(go_uint("18446744073709551616"), Err("value out of range"));
        assert_eq!((go_int("-0x10"), go_int("+7"), go_int("--7")), (Ok(-16), Ok(7), Err("parse error")));
        assert_eq!((go_int("-9223372036854775808"), go_int("9223372036854775808")), (Ok(i64::MIN), Err(OUT_OF_RANGE)));
        assert_eq!((go_port("0x50"), go_port("65536"), go_port("-1")), (Ok(80), Err(OUT_OF_RANGE), Err(OUT_OF_RANGE)));
    }

    #[test]
    fn a_pair_has_an_equals_sign() {
        assert_eq!(key_value("a=b=c"), Ok(("a".to_owned(), "b=c".to_owned())));
        assert_eq!(key_value("a="), Ok(("a".to_owned(), String::new())));
        assert_eq!(key_value("novalue"), Err("Missing \"=\" value in argument: novalue".to_owned()));
    }
}
