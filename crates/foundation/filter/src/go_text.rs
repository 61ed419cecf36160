//! Go's conventions for text, where clients can see them: string literals, numbers and booleans.

use quorate_base::strconv;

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

/// Why a text is not the number or boolean that a field needs, in the words of Go's strconv.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ConversionError {
    #[error("invalid syntax")]
    Syntax,
    #[error("value out of range")]
    Range,
}

/// Go's `strconv.ParseBool`.
pub(crate) fn parse_bool(text: &[u8]) -> Result<bool, ConversionError> {
    std::str::from_utf8(text).ok().and_then(strconv::parse_bool).ok_or(ConversionError::Syntax)
}

/// Go's `strconv.ParseInt` with base 0 and 64 bits: the prefix determines the base, and underscores may separate
/// digits.
pub(crate) fn parse_int(text: &[u8]) -> Result<i64, ConversionError> {
    let text = std::str::from_utf8(text).map_err(|_| ConversionError::Syntax)?;
    let (negative, magnitude) = match text.as_bytes().first() {
        Some(b'-') => (true, &text[1..]),
        Some(b'+') => (false, &text[1..]),
        _ => (false, text),
    };
    let magnitude = parse_magnitude(magnitude)?;
    let signed = i128::from(magnitude) * if negative { -1 } else { 1 };
    i64::try_from(signed).map_err(|_| ConversionError::Range)
}

fn parse_magnitude(text: &str) -> Result<u64, ConversionError> {
    let prefix = text.get(..2).map(str::to_ascii_lowercase);
    let (radix, digits, prefixed) = match prefix.as_deref() {
        Some("0x") => (16, &text[2..], true),
        Some("0b") => (2, &text[2..], true),
        Some("0o") => (8, &text[2..], true),
        // The leading zero counts as a digit here: 0_7 is valid.
        _ if text.len() > 1 && text.starts_with('0') => (8, &text[1..], true),
        _ => (10, text, false),
    };
    // An underscore must be between two digits, or between the prefix and a digit. Go checks this last: a number that
    // is too large is reported as such.
    let mut value: u64 = 0;
    let mut after_digit = prefixed;
    let mut underscores_fit = true;
    for character in digits.chars() {
        match (character, character.to_digit(radix)) {
            ('_', _) => {
                underscores_fit &= after_digit;
                after_digit = false;
            }
            (_, Some(digit)) => {
                after_digit = true;
                let grown = value.checked_mul(u64::from(radix)).and_then(|v| v.checked_add(u64::from(digit)));
                value = grown.ok_or(ConversionError::Range)?;
            }
            _ => return Err(ConversionError::Syntax),
        }
    }
    let well_formed = !digits.is_empty() && after_digit && underscores_fit;
    if well_formed { Ok(value) } else { Err(ConversionError::Syntax) }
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
