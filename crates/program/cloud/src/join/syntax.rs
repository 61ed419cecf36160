//! `key=value key="a value"`: the syntax of go-discover. Quoted text has Go's escapes.
//!
//! Errors count the options and quote nothing: after a missing quote, any word may be part of a secret.

use std::str::Chars;

use quorate_base::strconv::unescape;

/// More options than any provider has.
const OPTIONS_MAX: usize = 64;
const NEEDS_QUOTES: &str = "a value needs double quotes if it is empty, or has a space or an equals sign";

pub(super) fn pairs(text: &str) -> Result<Vec<(String, String)>, String> {
    let mut rest = text.trim();
    let mut pairs = Vec::<(String, String)>::new();
    while !rest.is_empty() {
        let number = pairs.len() + 1;
        let (key, value) = pair(&mut rest).map_err(|problem| format!("option {number} of the entry: {problem}"))?;
        if pairs.iter().any(|(earlier, _)| *earlier == key) {
            return Err(format!("option {number} of the entry repeats an earlier one"));
        }
        if number > OPTIONS_MAX {
            return Err(format!("the entry has more than {OPTIONS_MAX} options"));
        }
        pairs.push((key, value));
    }
    Ok(pairs)
}

fn pair(rest: &mut &str) -> Result<(String, String), &'static str> {
    let key = word(rest)?;
    *rest = rest.strip_prefix('=').ok_or("it must be key=value; check the quotes")?.trim_start();
    let value = word(rest)?;
    if rest.starts_with('=') { Err(NEEDS_QUOTES) } else { Ok((key, value)) }
}

/// Takes a word and the spaces after it.
fn word(rest: &mut &str) -> Result<String, &'static str> {
    if let Some(inside) = rest.strip_prefix('"') {
        let mut characters = inside.chars();
        let word = quoted(&mut characters)?;
        *rest = characters.as_str().trim_start();
        return Ok(word);
    }
    let (word, after) = rest.split_at(rest.find(|it: char| it == '=' || it.is_whitespace()).unwrap_or(rest.len()));
    *rest = after.trim_start();
    if word.is_empty() { Err(NEEDS_QUOTES) } else { Ok(word.to_owned()) }
}

fn quoted(characters: &mut Chars<'_>) -> Result<String, &'static str> {
    let mut bytes = Vec::new();
    loop {
        match characters.next().ok_or("a quote is not closed")? {
            '"' => return String::from_utf8(bytes).map_err(|_| "its escapes are not UTF-8"),
            '\\' => bytes.extend(unescape(characters).ok_or(r"an escape is invalid; a backslash is \\")?),
            other => bytes.extend(other.encode_utf8(&mut [0; 4]).bytes()),
        }
    }
}
