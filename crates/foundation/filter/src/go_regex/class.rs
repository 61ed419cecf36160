//! Character classes: `[...]`, and their shorthands.

use super::{Translated, escaped_character, push_literal, refused};

/// Go's named classes, as in `[[:alpha:]]`. The crate has the same ones.
const NAMED: [&str; 14] = [
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space", "upper", "word",
    "xdigit",
];

/// Translates a class in brackets, and returns the rest.
pub(crate) fn class<'a>(text: &'a str, output: &mut String) -> Translated<&'a str> {
    let mut rest = &text[1..];
    output.push('[');
    if let Some(after) = rest.strip_prefix('^') {
        output.push('^');
        rest = after;
    }
    // A closing bracket that comes first is literal.
    let mut first = true;
    while first || !rest.starts_with(']') {
        first = false;
        rest = match item(rest, output)? {
            Some(after) => after,
            None => range(text, rest, output)?,
        };
    }
    output.push(']');
    Ok(&rest[1..])
}

/// Translates a named class within a class; `None` if there is none.
fn item<'a>(text: &'a str, output: &mut String) -> Translated<Option<&'a str>> {
    if let Some((name, after)) = text.strip_prefix("[:").and_then(|inner| inner.split_once(":]")) {
        if !NAMED.contains(&name.strip_prefix('^').unwrap_or(name)) {
            return refused("invalid character class range", format!("[:{name}:]"));
        }
        output.push_str(&format!("[:{name}:]"));
        return Ok(Some(after));
    }
    shorthand(text, output)
}

/// Translates one character or a range.
fn range<'a>(whole: &str, text: &'a str, output: &mut String) -> Translated<&'a str> {
    let (low, mut rest) = class_character(whole, text)?;
    push_literal(output, low);
    if rest.len() >= 2 && rest.starts_with('-') && !rest.starts_with("-]") {
        let (high, after) = class_character(whole, &rest[1..])?;
        if high < low {
            return refused("invalid character class range", &text[..text.len() - after.len()]);
        }
        output.push('-');
        push_literal(output, high);
        rest = after;
    }
    Ok(rest)
}

fn class_character<'a>(whole: &str, text: &'a str) -> Translated<(char, &'a str)> {
    let mut characters = text.chars();
    match characters.next() {
        None => refused("missing closing ]", whole),
        Some('\\') => escaped_character(text),
        Some(character) => Ok((character, characters.as_str())),
    }
}

/// Translates `\d` and the like, or a Unicode class, to a class of its own, and returns the rest. `None` if the text
/// begins with something else.
pub(crate) fn shorthand<'a>(text: &'a str, output: &mut String) -> Translated<Option<&'a str>> {
    let Some(rest) = text.strip_prefix('\\') else { return Ok(None) };
    output.push_str(match rest.as_bytes().first() {
        Some(b'd') => "[0-9]",
        Some(b'D') => "[^0-9]",
        Some(b's') => r"[\t\n\f\r ]",
        Some(b'S') => r"[^\t\n\f\r ]",
        Some(b'w') => "[0-9A-Za-z_]",
        Some(b'W') => "[^0-9A-Za-z_]",
        Some(b'p' | b'P') => return unicode_class(text, output),
        _ => return Ok(None),
    });
    Ok(Some(&rest[1..]))
}

/// `\pL`, `\p{Greek}`, `\P{Greek}` or `\p{^Greek}`.
fn unicode_class<'a>(text: &'a str, output: &mut String) -> Translated<Option<&'a str>> {
    let unknown = |fragment: &str| refused("invalid character class range", fragment);
    let Some(initial) = text[2..].chars().next() else {
        return unknown(text);
    };
    let (name, length) = match (initial, text.find('}')) {
        ('{', None) => return unknown(text),
        ('{', Some(close)) => (&text[3..close], close + 1),
        _ => (&text[2..2 + initial.len_utf8()], 2 + initial.len_utf8()),
    };
    let (name, inverted) = name.strip_prefix('^').map_or((name, false), |rest| (rest, true));
    let letter = if (text.as_bytes()[1] == b'P') == inverted { 'p' } else { 'P' };
    let well_formed = !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphanumeric() || b"_- ".contains(&b));
    let written = format!("\\{letter}{{{name}}}");
    // The crate knows the names, and this is how to ask it about a single one.
    if !well_formed || regex::Regex::new(&written).is_err() {
        return unknown(&text[..length]);
    }
    output.push_str(&written);
    Ok(Some(&text[length..]))
}
