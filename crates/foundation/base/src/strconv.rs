//! Reads booleans and escapes as Go's `strconv` does.

use std::str::Chars;

/// Parses a boolean like Go's `strconv.ParseBool`.
pub fn parse_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "TRUE" | "true" | "True" => Some(true),
        "0" | "f" | "F" | "FALSE" | "false" | "False" => Some(false),
        _ => None,
    }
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
