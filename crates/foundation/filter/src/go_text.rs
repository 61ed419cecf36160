//! Go's conventions for text, where clients can see them: string literals, numbers and booleans.

use quorate_base::strconv::{self, ConversionError};

/// The contents of a double-quoted Go string literal; `None` if Go reports a syntax error.
pub(crate) fn unquote(inner: &str) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(inner.len());
    let mut characters = inner.chars();
    while let Some(character) = characters.next() {
        match character {
            '\n' | '"' => return None,
            '\\' => bytes.extend(strconv::unescape(&mut characters)?),
            _ => bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    Some(bytes)
}

/// Go's `strconv.ParseBool`.
pub(crate) fn parse_bool(text: &[u8]) -> Result<bool, ConversionError> {
    std::str::from_utf8(text).ok().and_then(strconv::parse_bool).ok_or(ConversionError::Syntax)
}

/// Go's `strconv.ParseInt` with base 0 and 64 bits.
pub(crate) fn parse_int(text: &[u8]) -> Result<i64, ConversionError> {
    strconv::parse_int(std::str::from_utf8(text).map_err(|_| ConversionError::Syntax)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unquotes_as_go_does() {
        assert_eq!(unquote(r"a\x41\101\u0041\U0001F600\\\t").unwrap(), "aAAA😀\\\t".as_bytes());
        assert_eq!(unquote(r"\xff\377").unwrap(), [0xff, 0xff]);
        for bad in [r"\q", r"\'", r"\x4", r"\400", r"\u004", r"\ud800", r"\U00110000", "\\", "a\nb", r"\+123", r"\x+1"]
        {
            assert_eq!(unquote(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn reads_integers_as_go_does() {
        for (text, value) in [
            ("0", 0),
            ("-12", -12),
            ("+7", 7),
            ("0x1F", 31),
            ("0b101", 5),
            ("0o17", 15),
            ("017", 15),
            ("1_000", 1000),
            ("0_7", 7),
            ("0x_1", 1),
            ("-9223372036854775808", i64::MIN),
        ] {
            assert_eq!(parse_int(text.as_bytes()), Ok(value), "{text}");
        }
        for text in ["", "-", "_1", "1_", "1__0", "0x", "08", "1.5", "a", "0x_", "１"] {
            assert_eq!(parse_int(text.as_bytes()), Err(ConversionError::Syntax), "{text}");
        }
        let too_large = ["9223372036854775808", "-9223372036854775809", "99999999999999999999", "0xfffffffffffffffff"];
        for text in too_large.into_iter().chain(["99999999999999999999x", "_99999999999999999999"]) {
            assert_eq!(parse_int(text.as_bytes()), Err(ConversionError::Range), "{text}");
        }
    }
}
