//! Request paths as Go's server sees them: which are refused, which are redirected, and what they decode to.
//!
//! As in Go, a path is checked in its raw (percent-encoded) form and used in its decoded form: `/v1/kv/a//b` is
//! redirected to `/v1/kv/a/b`, while `/v1/kv/a%2F%2Fb` names the key `a//b`.

pub use quorate_base::percent::{BrokenEscape, decode};

/// Whether all characters of a decoded path are printable in the sense of Go's `unicode.IsPrint`. Invalid UTF-8 is: Go
/// reads each such byte as U+FFFD.
pub(crate) fn is_printable(path: &[u8]) -> bool {
    if path.iter().all(|byte| matches!(byte, b' '..=b'~')) {
        return true;
    }
    path.utf8_chunks().flat_map(|chunk| chunk.valid().chars()).all(quorate_base::quote::is_printable)
}

/// The clean form of a raw path that is not clean: without empty, `.` and `..` parts, but with its trailing slash.
pub fn cleaned(path: &str) -> Option<String> {
    if path.starts_with('/') && !has_unclean_part(path) {
        return None;
    }
    let mut parts: Vec<&str> = Vec::new();
    for part in path.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            _ => parts.push(part),
        }
    }
    let mut clean = String::with_capacity(path.len() + 1);
    for part in &parts {
        clean.push('/');
        clean.push_str(part);
    }
    if clean.is_empty() || path.ends_with('/') {
        clean.push('/');
    }
    (clean != path).then_some(clean)
}

/// Whether cleaning changed only what precedes the name in a path: both forms have the same end, from the last part of
/// the route's pattern on. The pattern takes the first `pattern_bytes` of the clean form.
pub(crate) fn has_same_name(path: &str, clean: &str, pattern_bytes: usize) -> bool {
    let pattern = clean[..pattern_bytes].trim_end_matches('/');
    let end = &clean[pattern.rfind('/').unwrap_or(0)..];
    // `/v1/kv/a/../../kv/b` ends like `/v1/kv/b`, but its name is `a/../../kv/b`.
    path.strip_suffix(end).is_some_and(|before| !before.contains(".."))
}

fn has_unclean_part(path: &str) -> bool {
    // The first part of any path is empty, and so is the last one after a trailing slash.
    let bytes = path.as_bytes();
    bytes.windows(2).any(|pair| pair[0] == b'/' && matches!(pair[1], b'/' | b'.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_decode_once() {
        for (raw, decoded) in
            [("a+b", &b"a+b"[..]), ("a%2Fb", b"a/b"), ("%252f", b"%2f"), ("%ff%00", b"\xff\0"), ("", b"")]
        {
            assert_eq!(decode(raw.as_bytes()).unwrap(), decoded, "{raw}");
        }
        for raw in ["%", "%2", "%zz", "a%2", "%%41"] {
            assert_eq!(decode(raw.as_bytes()), Err(BrokenEscape), "{raw}");
        }
    }

    #[test]
    fn printable_is_what_go_prints() {
        for text in ["/v1/kv/a b", "/é", "/日本", "/e\u{301}", "/€", "/😀", "/\"'\\"] {
            assert!(is_printable(text.as_bytes()), "{text:?}");
        }
        assert!(is_printable(b"/\xff"));
        for text in ["/\0", "/\t", "/\n", "/\u{7f}", "/\u{a0}", "/\u{200b}", "/\u{feff}", "/\u{2028}", "/\u{e000}"] {
            assert!(!is_printable(text.as_bytes()), "{text:?}");
        }
    }

    #[test]
    fn cleaning_changes_the_name_or_only_what_precedes_it() {
        let kv = "/v1/kv/".len();
        for (path, clean, pattern_bytes, is_same) in [
            ("//v1/kv/a/b", "/v1/kv/a/b", kv, true),
            ("/v1/./kv/a", "/v1/kv/a", kv, true),
            ("/v1//kv", "/v1/kv", kv - 1, true),
            ("/v1//session/create", "/v1/session/create", "/v1/session/create".len(), true),
            ("/v1/kv//a", "/v1/kv/a", kv, false),
            ("/v1/kv/a//b", "/v1/kv/a/b", kv, false),
            ("/v1/kv/a//", "/v1/kv/a/", kv, false),
            ("/v1/kv/a/..", "/v1/kv", kv - 1, false),
            ("/v1/kv/a/../../kv/b", "/v1/kv/b", kv, false),
        ] {
            assert_eq!(cleaned(path).as_deref(), Some(clean));
            assert_eq!(has_same_name(path, clean, pattern_bytes), is_same, "{path}");
        }
    }

    #[test]
    fn unclean_paths_have_a_clean_form() {
        for (path, clean) in [
            ("//v1/kv/a", "/v1/kv/a"),
            ("/v1/./kv/../kv/a", "/v1/kv/a"),
            ("/v1/kv/a//", "/v1/kv/a/"),
            ("/..", "/"),
            ("/v1/kv/a/..", "/v1/kv"),
            ("", "/"),
            ("v1", "/v1"),
        ] {
            assert_eq!(cleaned(path).as_deref(), Some(clean), "{path}");
        }
        for path in ["/", "/v1/kv/a", "/v1/kv/", "/v1/kv/.hidden", "/v1/kv/...", "/v1/kv/a%2F%2Fb"] {
            assert_eq!(cleaned(path), None, "{path}");
        }
    }
}
