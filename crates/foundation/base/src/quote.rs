//! Quotes text as Go's `%q` does, for the error texts that clients know.

use std::fmt::Write as _;

use unicode_properties::{GeneralCategoryGroup, UnicodeGeneralCategory as _};

/// Go's `%q`: the text in double quotes, with unprintable characters escaped.
pub fn quote(bytes: impl AsRef<[u8]>) -> String {
    quote_with(bytes.as_ref(), "\\\"")
}

/// Like [`quote`], but `quote_mark` replaces a double quote in the text.
pub fn quote_with(bytes: &[u8], quote_mark: &str) -> String {
    let mut quoted = String::with_capacity(bytes.len() + 2);
    quoted.push('"');
    for chunk in bytes.utf8_chunks() {
        for character in chunk.valid().chars() {
            push_escaped(&mut quoted, character, quote_mark);
        }
        for byte in chunk.invalid() {
            let _ = write!(quoted, "\\x{byte:02x}");
        }
    }
    quoted.push('"');
    quoted
}

/// Appends one character of a quoted text.
pub fn push_escaped(quoted: &mut String, character: char, quote_mark: &str) {
    let code = u32::from(character);
    let _ = match character {
        '"' => quoted.write_str(quote_mark),
        '\\' => quoted.write_str("\\\\"),
        '\x07' => quoted.write_str("\\a"),
        '\x08' => quoted.write_str("\\b"),
        '\x0c' => quoted.write_str("\\f"),
        '\n' => quoted.write_str("\\n"),
        '\r' => quoted.write_str("\\r"),
        '\t' => quoted.write_str("\\t"),
        '\x0b' => quoted.write_str("\\v"),
        _ if is_printable(character) => quoted.write_char(character),
        _ if code < 0x80 => write!(quoted, "\\x{code:02x}"),
        _ if code < 0x1_0000 => write!(quoted, "\\u{code:04x}"),
        _ => write!(quoted, "\\U{code:08x}"),
    };
}

/// Whether Go prints the character as it is: letters, marks, numbers, punctuation, symbols and the ASCII space.
pub fn is_printable(character: char) -> bool {
    match character {
        ' '..='~' => true,
        _ => {
            !matches!(character.general_category_group(), GeneralCategoryGroup::Separator | GeneralCategoryGroup::Other)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::quote;

    #[test]
    fn quotes_as_go_does() {
        assert_eq!(quote("plain/key's"), r#""plain/key's""#);
        assert_eq!(quote("a\"b\\c\n\t\0\x7f"), r#""a\"b\\c\n\t\x00\x7f""#);
        assert_eq!(quote(b"\xffok\xc3"), r#""\xffok\xc3""#);
        assert_eq!(quote("é日\u{200b}\u{e000}"), "\"é日\\u200b\\ue000\"");
        assert_eq!(quote(b"a \"b\"\\\n\x00\x7f"), r#""a \"b\"\\\n\x00\x7f""#);
        assert_eq!(
            quote("é\u{301}\u{a0}\u{200b}\u{e0001}\u{fffd}".as_bytes()),
            "\"é\u{301}\\u00a0\\u200b\\U000e0001\u{fffd}\""
        );
        assert_eq!(quote(b"a\xff\xc3"), r#""a\xff\xc3""#);
        assert_eq!(quote("a\"\\\n\u{1}é\u{200b}\u{7f}"), r#""a\"\\\n\x01é\u200b\x7f""#);
    }
}
