//! Reads booleans, integers and escapes as Go's `strconv` does.

use std::str::Chars;

/// Why a text is not a number or a boolean, in the words of Go's strconv.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConversionError {
    /// It is malformed.
    #[error("invalid syntax")]
    Syntax,
    /// It does not fit in 64 bits.
    #[error("value out of range")]
    Range,
}

/// Parses a boolean like Go's `strconv.ParseBool`.
pub fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Some(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Some(false),
        _ => None,
    }
}

/// Go's `strconv.ParseInt` with base 0 and 64 bits: an optional sign, then what [`parse_uint`] reads.
pub fn parse_int(text: &str) -> Result<i64, ConversionError> {
    if let Some(digits) = text.strip_prefix('-') {
        return 0_i64.checked_sub_unsigned(parse_uint(digits)?).ok_or(ConversionError::Range);
    }
    i64::try_from(parse_uint(text.strip_prefix('+').unwrap_or(text))?).map_err(|_| ConversionError::Range)
}

/// Go's `strconv.ParseUint` with base 0 and 64 bits: the prefix sets the base, and underscores may separate digits.
pub fn parse_uint(text: &str) -> Result<u64, ConversionError> {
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

/// Takes what follows a backslash in a double-quoted string, and returns its bytes; `None` if Go has no such escape.
pub fn unescape(characters: &mut Chars<'_>) -> Option<Vec<u8>> {
    let kind = characters.next()?;
    let mut number = |first: u32, digits: usize, radix: u32| {
        (0..digits).try_fold(first, |sum, _| Some(sum * radix + characters.next()?.to_digit(radix)?))
    };
    Some(match kind {
        'x' => vec![number(0, 2, 16)? as u8],
        '0'..='3' => vec![number(kind.to_digit(8)?, 2, 8)? as u8],
        'u' => char::from_u32(number(0, 4, 16)?)?.to_string().into_bytes(),
        'U' => char::from_u32(number(0, 8, 16)?)?.to_string().into_bytes(),
        _ => vec![b"\x07\x08\x0c\n\r\t\x0b\\\""["abfnrtv\\\"".find(kind)?]],
    })
}
