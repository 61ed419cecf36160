//! Strings: in quotes and as heredocs in HCL, in quotes in JSON.

use crate::cursor::Cursor;
use crate::error::{Error, Problem};

/// Takes an HCL string, starting at its opening quote. Between `${` and `}` everything is kept as it is, even quotes, line
/// breaks and escapes, but the escapes must be valid.
pub(crate) fn hcl(cursor: &mut Cursor<'_>) -> Result<String, Error> {
    let start = *cursor;
    cursor.next();
    let mut bytes = Vec::new();
    let mut braces = 0;
    loop {
        let before = *cursor;
        match cursor.next() {
            None | Some('\0') => return start.error(Problem::QuoteEnd),
            Some('\n') if braces == 0 => return start.error(Problem::QuoteEnd),
            Some('"') if braces == 0 => break,
            Some('$') if braces == 0 && cursor.eat("{") => braces = 1,
            Some('{') if braces > 0 => braces += 1,
            Some('}') if braces > 0 => braces -= 1,
            Some('\\') => {
                let escaped = escape(cursor, &before)?;
                if braces == 0 {
                    bytes.extend(escaped);
                    continue;
                }
            }
            Some(_) => {}
        }
        bytes.extend_from_slice(cursor.since(&before).as_bytes());
    }
    String::from_utf8(bytes).or_else(|_| start.error(Problem::Utf8))
}

/// Takes the rest of an escape whose backslash is at `start`, and returns its bytes.
fn escape(cursor: &mut Cursor<'_>, start: &Cursor<'_>) -> Result<Vec<u8>, Error> {
    let byte = |value: u32| Some(vec![u8::try_from(value).ok()?]);
    let utf8 = |code| character(code).to_string().into_bytes();
    let escaped = match cursor.next() {
        Some('a') => Some(vec![7]),
        Some('b') => Some(vec![8]),
        Some('f') => Some(vec![12]),
        Some('n') => Some(vec![b'\n']),
        Some('r') => Some(vec![b'\r']),
        Some('t') => Some(vec![b'\t']),
        Some('v') => Some(vec![11]),
        Some('\\') => Some(vec![b'\\']),
        Some('"') => Some(vec![b'"']),
        Some(first @ '0'..='7') => digits(cursor, 2, 8).and_then(|rest| byte(first.to_digit(8)? * 64 + rest)),
        Some('x') => digits(cursor, 2, 16).and_then(byte),
        Some('u') => digits(cursor, 4, 16).map(utf8),
        Some('U') => digits(cursor, 8, 16).filter(|code| *code <= 0x0010_FFFF).map(utf8),
        _ => None,
    };
    escaped.ok_or_else(|| start.place.error(Problem::Escape(cursor.since(start).to_owned())))
}

/// The character with this code. As in Go, half of a surrogate pair becomes U+FFFD.
fn character(code: u32) -> char {
    char::from_u32(code).unwrap_or(char::REPLACEMENT_CHARACTER)
}

/// Takes exactly `count` digits.
fn digits(cursor: &mut Cursor<'_>, count: usize, radix: u32) -> Option<u32> {
    let mut value = 0;
    for _ in 0..count {
        let digit = cursor.peek()?.to_digit(radix)?;
        cursor.next();
        value = value * radix + digit;
    }
    Some(value)
}

/// Takes a heredoc. `<<END` keeps its lines as they are. `<<-END` removes the indentation of the last line from all lines, if
/// all of them have it.
pub(crate) fn heredoc(cursor: &mut Cursor<'_>) -> Result<String, Error> {
    let start = *cursor;
    let is_opened = cursor.eat("<<");
    let is_indented = is_opened && cursor.eat("-");
    let anchor = cursor.take(|c| c == '_' || c.is_alphabetic() || c.is_numeric());
    if !is_opened || anchor.is_empty() || !cursor.eat("\n") {
        return start.error(Problem::HeredocStart);
    }
    let content = *cursor;
    loop {
        let before = *cursor;
        let Some(line) = cursor.line() else { return start.error(Problem::HeredocEnd(anchor.to_owned())) };
        let is_last =
            line.trim_start_matches(is_space).strip_prefix(anchor).is_some_and(|rest| rest.chars().all(|c| c == '\r'));
        if is_last {
            let space = &line[..line.len() - line.trim_start_matches(is_space).len()];
            let lines = before.since(&content);
            return Ok(if is_indented { unindented(lines, space) } else { format!("{lines}{space}") });
        }
    }
}

/// What `[[:space:]]` matches within a line.
fn is_space(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\r' | '\x0b' | '\x0c')
}

fn unindented(lines: &str, space: &str) -> String {
    let all: Option<Vec<&str>> = lines.split_inclusive('\n').map(|line| line.strip_prefix(space)).collect();
    all.map_or_else(|| lines.to_owned(), |lines| lines.concat())
}

/// Takes a JSON string, starting at its opening quote.
pub(crate) fn json(cursor: &mut Cursor<'_>) -> Result<String, Error> {
    let start = *cursor;
    cursor.next();
    let mut text = String::new();
    loop {
        let before = *cursor;
        match cursor.next() {
            None => return start.error(Problem::QuoteEnd),
            Some('"') => return Ok(text),
            Some('\\') => text.push(json_escape(cursor, &before)?),
            Some(control) if control < ' ' => return before.error(Problem::Control),
            Some(other) => text.push(other),
        }
    }
}

fn json_escape(cursor: &mut Cursor<'_>, start: &Cursor<'_>) -> Result<char, Error> {
    let escaped = match cursor.next() {
        Some(same @ ('"' | '\\' | '/')) => Some(same),
        Some('b') => Some('\x08'),
        Some('f') => Some('\x0c'),
        Some('n') => Some('\n'),
        Some('r') => Some('\r'),
        Some('t') => Some('\t'),
        Some('u') => digits(cursor, 4, 16).map(|unit| paired(cursor, unit)),
        _ => None,
    };
    escaped.ok_or_else(|| start.place.error(Problem::Escape(cursor.since(start).to_owned())))
}

/// The character of a UTF-16 unit, and of the unit that follows if they are a pair.
fn paired(cursor: &mut Cursor<'_>, unit: u32) -> char {
    let mut ahead = *cursor;
    if (0xD800..0xDC00).contains(&unit)
        && ahead.eat("\\u")
        && let Some(low @ 0xDC00..=0xDFFF) = digits(&mut ahead, 4, 16)
    {
        *cursor = ahead;
        return character(0x1_0000 + ((unit - 0xD800) << 10) + (low - 0xDC00));
    }
    character(unit)
}
