//! Keeps `String` from being an error type in the server's crates. A caller can only match on its text, and it loses its cause.

use proc_macro2::{TokenStream, TokenTree};

use super::source::{Modules, after_item, is_for_tests, is_punct};
use super::{crates, workspace};

const FOLDERS: [&str; 5] = ["cluster", "server", "front", "failover", "consul"];

/// Fields of stored or wire data, where the text of an error is all there is.
const DATA: [(&str, &str); 2] = [
    ("protocol/src/pool.rs", "pub report: Result<KeyReport, String>,"),
    ("topology/src/registry/rebuilds.rs", "pub outcome: Option<Result<(), String>>,"),
];

#[test]
fn no_error_is_a_string() {
    let folders = FOLDERS.map(|folder| workspace().join("crates").join(folder));
    let mut problems = String::new();
    let mut data_fields = 0;
    for folder in crates().iter().filter(|it| folders.iter().any(|folder| it.starts_with(folder))) {
        for module in Modules::below(&folder.join("src/lib.rs")).by_path.values() {
            let text = std::fs::read_to_string(&module.file).unwrap();
            for number in string_errors(text.parse().unwrap()) {
                let line = text.lines().nth(number - 1).unwrap().trim();
                if DATA.iter().any(|(file, field)| module.file.ends_with(file) && line == *field) {
                    data_fields += 1;
                } else {
                    problems += &format!("{}:{number}: {line}\n", module.file.display());
                }
            }
        }
    }
    assert!(problems.is_empty(), "give these errors a type:\n{problems}");
    assert_eq!(data_fields, DATA.len(), "DATA lists a field that is gone");
}

#[test]
fn string_errors_are_found_in_any_form() {
    let count = |code: &str| string_errors(code.parse().unwrap()).len();
    assert_eq!(count("fn f() -> Box<Result<Map<u8, fn() -> u8>,\nString,\n>> { g::<Result<_, String>>() }"), 2);
    assert_eq!(count("impl FromStr for A { type Err = String; }"), 1);
    assert_eq!(count("fn f(_: io::Result<String>) -> Result<Map<u8, String>, Vec<String>> {}"), 0);
    assert_eq!(count("#[cfg(test)] mod tests { type A = Result<(), String>; }"), 0);
}

/// The lines that name `String` as an error, outside of tests.
fn string_errors(tokens: TokenStream) -> Vec<usize> {
    let tokens: Vec<TokenTree> = tokens.into_iter().collect();
    let mut lines = Vec::new();
    let mut rest = tokens.as_slice();
    while let Some((first, after)) = rest.split_first() {
        rest = after;
        let is_found = match (first, after) {
            (_, [TokenTree::Group(attribute), item @ ..])
                if is_punct(first, '#') && is_for_tests(&attribute.stream()) =>
            {
                rest = after_item(item);
                false
            }
            (TokenTree::Group(group), _) => {
                lines.extend(string_errors(group.stream()));
                false
            }
            (_, [name, _, value, ..]) if is_word(first, "type") => {
                (is_word(name, "Err") || is_word(name, "Error")) && is_word(value, "String")
            }
            _ => is_word(first, "Result") && has_string_error(after),
        };
        lines.extend(is_found.then(|| first.span().start().line));
    }
    lines
}

/// Whether these tokens begin with generic arguments of which the second is `String`.
fn has_string_error(tokens: &[TokenTree]) -> bool {
    let mut depth = 0;
    let mut commas = 0;
    let mut is_after_dash = false;
    for token in tokens.iter().filter(|token| !is_punct(token, ':')) {
        match token {
            _ if is_punct(token, '<') => depth += 1,
            _ if is_punct(token, '>') && !is_after_dash => depth -= 1,
            _ if depth == 1 && is_punct(token, ',') => commas += 1,
            _ if depth == 1 && commas == 1 && is_word(token, "String") => return true,
            _ => {}
        }
        if depth <= 0 {
            break;
        }
        is_after_dash = is_punct(token, '-');
    }
    false
}

fn is_word(token: &TokenTree, expected: &str) -> bool {
    matches!(token, TokenTree::Ident(word) if word == expected)
}
