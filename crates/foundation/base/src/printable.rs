//! Escapes text for logs and terminals. Names, descriptions and errors come from other machines and their users, so
//! they must neither pass for lines of their own nor control a terminal.

use std::borrow::Cow;

/// Whether a character ends a line, controls a terminal, or changes the direction of the text around it.
pub fn needs_escape(character: char) -> bool {
    (character.is_control() && character != '\t')
        || matches!(character, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// A text as one line: a line break becomes `\n`, and an escape character `\u{1b}`.
pub fn line(text: &str) -> Cow<'_, str> {
    if !text.contains(needs_escape) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if needs_escape(character) {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped.into()
}

/// Escapes each line of a text so that it is safe to print. Its line ends stay, also those of Windows.
pub fn block(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for whole in text.split_inclusive('\n') {
        let content = whole.strip_suffix("\r\n").or(whole.strip_suffix('\n')).unwrap_or(whole);
        escaped.push_str(&line(content));
        escaped.push_str(&whole[content.len()..]);
    }
    escaped
}

/// Escapes an error so that it is safe to print. Servers report several errors as a list, so a line break stays if an
/// item or an empty line follows.
pub fn error(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (position, content) in text.split('\n').enumerate() {
        if position > 0 {
            let is_of_list = content.is_empty() || content.trim_start_matches('\t').starts_with("* ");
            escaped.push_str(if is_of_list { "\n" } else { "\\n" });
        }
        escaped.push_str(&line(content));
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_control_characters_are_escaped() {
        assert_eq!(line("é\t\\ \"😀\""), "é\t\\ \"😀\"");
        assert_eq!(line("a\r\n\u{1b}[2K\u{9b}\u{2028}\u{202e}\0"), r"a\r\n\u{1b}[2K\u{9b}\u{2028}\u{202e}\u{0}");
        assert_eq!(block("a\r\n\nb\rc\u{1b}\nd\r"), "a\r\n\nb\\rc\\u{1b}\nd\\r");
        assert_eq!(error("2 errors:\n\n* a\nSuccess!\n\t* b\r"), "2 errors:\n\n* a\\nSuccess!\n\t* b\\r");
    }
}
