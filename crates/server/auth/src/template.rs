//! Fills in the `${variable}` of a bind name or a claim assertion. The rest of Consul's language (HIL) is refused.

use crate::error::Error;

/// The most bytes that are filled in. Names have at most 256.
const FILLED_BYTES_MAX: usize = 64 * 1024;

/// The text with each `${variable}` replaced by its value in lower case. `$$` stands for `$`.
///
/// Only ASCII is lowered. Otherwise a name with the Kelvin sign would turn into somebody else's name with a `k`.
pub fn interpolate<'v>(text: &str, value_of: impl Fn(&str) -> Option<&'v str>) -> Result<String, Error> {
    fill_in(text, |name| value_of(name).map(str::to_ascii_lowercase))
}

/// Replaces each `${variable}` in the text with its value, without changing the case. `$$` stands for `$`.
pub fn fill_in(text: &str, value_of: impl Fn(&str) -> Option<String>) -> Result<String, Error> {
    if !text.contains("${") {
        return Ok(text.to_owned());
    }
    let mut filled = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        filled.push_str(before);
        let Some(inside) = after.strip_prefix('{') else {
            filled.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
            continue;
        };
        let column = text[..text.len() - inside.trim_start().len()].chars().count() + 1;
        if inside.trim().is_empty() {
            return Err(format!("parse error at 1:{column}: expected expression but found end of string").into());
        }
        let (name, after) = inside.split_once('}').map_or(("", ""), |(name, after)| (name.trim(), after));
        if name.is_empty() || !name.chars().all(|next| next.is_alphanumeric() || matches!(next, '.' | '_' | '-')) {
            return Err(format!("parse error at 1:{column}: expected the name of a variable and \"}}\"").into());
        }
        let value = value_of(name).ok_or_else(|| format!("1:{column}: unknown variable accessed: {name}"))?;
        if filled.len() + value.len() > FILLED_BYTES_MAX {
            return Err(format!("more than {FILLED_BYTES_MAX} bytes would be filled in").into());
        }
        filled.push_str(&value);
        rest = after;
    }
    Ok(filled + rest)
}
