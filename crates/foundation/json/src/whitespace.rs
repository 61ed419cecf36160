//! Reformats JSON without decoding it, so that fields keep their order.

/// Removes the whitespace between tokens.
pub fn compact(json: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(json.len());
    for token in tokens(json) {
        if !matches!(token, b" " | b"\n" | b"\r" | b"\t") {
            out.extend_from_slice(token);
        }
    }
    out
}

/// Indents [`compact`] JSON by four spaces per level, as Go does. Values deeper than `levels_max` stay on one line.
pub fn indented(json: &[u8], levels_max: usize) -> Vec<u8> {
    let new_line = |out: &mut Vec<u8>, depth: usize| {
        out.push(b'\n');
        out.resize(out.len() + 4 * depth, b' ');
    };
    let mut out = Vec::with_capacity(2 * json.len());
    let mut depth = 0;
    for token in tokens(json) {
        depth += usize::from(matches!(token, b"{" | b"["));
        let is_indented = depth <= levels_max;
        if matches!(token, b"}" | b"]") {
            depth = depth.saturating_sub(1);
            if is_indented {
                new_line(&mut out, depth);
            }
        }
        out.extend_from_slice(token);
        match token {
            b"{" | b"[" | b"," if is_indented => new_line(&mut out, depth),
            b":" if is_indented => out.push(b' '),
            _ => {}
        }
    }
    out
}

fn tokens(mut json: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = token_length(json);
        json.split_off(..length)
    })
}

/// The length of the string, empty list or empty object at the start. Anything else is taken byte by byte.
fn token_length(json: &[u8]) -> usize {
    match json {
        [b'"', text @ ..] => {
            let mut is_escaped = false;
            let end = text.iter().position(|byte| {
                let ends = *byte == b'"' && !is_escaped;
                is_escaped = *byte == b'\\' && !is_escaped;
                ends
            });
            end.map_or(json.len(), |at| at + 2)
        }
        [b'[', b']', ..] | [b'{', b'}', ..] => 2,
        _ => 1,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whitespace_outside_of_strings_changes() {
        let json = b"[ {\"a b\\\" [,\": 1, \"c\":[ ]},{ } ]";
        assert_eq!(compact(json), b"[{\"a b\\\" [,\":1,\"c\":[]},{}]");
        let expected = b"[\n    {\n        \"a b\\\" [,\": 1,\n        \"c\": []\n    },\n    {}\n]";
        assert_eq!(indented(&compact(json), usize::MAX), expected);
        assert_eq!(compact(expected), compact(json));
    }
}
