//! Renders the pages for the book, and checks that every command has what its page needs.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::Path;

use clap::Command;

use super::{Block, Page, command, pages, spans};
use crate::flags;

const NOTICE: &str = "<!-- Generated. To change it, edit crates/program/cli/src/flags, and run: \
    UPDATE=1 cargo test -p quorate-cli --features consul manual:: -->";

fn file_name(name: &str) -> String {
    format!("{}.md", name.strip_prefix("quorate ").unwrap_or("index"))
}

fn render(page: &Page) -> String {
    let head = [format!("# {}", page.name), NOTICE.to_owned(), escaped(&page.summary)];
    head.into_iter().chain(page.blocks.iter().map(block)).collect::<Vec<_>>().join("\n\n") + "\n"
}

fn block(block: &Block) -> String {
    match block {
        Block::Heading(text) => format!("## {text}"),
        Block::Text(text) => escaped(text),
        Block::Example(lines) => format!("```sh\n{lines}\n```"),
        Block::Verbatim(lines) => format!("```text\n{lines}\n```"),
        Block::Terms(kind, terms) => table(kind, terms, |term| format!("`{term}`")),
        Block::Pages(pages) => table("command", pages, |name| format!("[`{name}`]({})", file_name(name))),
        Block::SharedFlags(names) => {
            let links: Vec<_> = names.iter().map(|name| format!("[{name}](index.md#{name}-flags)")).collect();
            format!("It takes the {} flags.", links.join(" and "))
        }
    }
}

fn table(kind: &str, rows: &[(String, String)], term: impl Fn(&str) -> String) -> String {
    let cell = |text: String| text.replace('|', "\\|");
    let rows = rows.iter().map(|(name, meaning)| format!("\n| {} | {} |", cell(term(name)), cell(escaped(meaning))));
    format!("| {kind} | meaning |\n|---|---|{}", rows.collect::<String>())
}

fn escaped(text: &str) -> String {
    let plain = |span: &str| span.replace('*', "\\*").replace('<', "\\<").replace('[', "\\[");
    spans(text).map(|(span, is_code)| if is_code { format!("`{span}`") } else { plain(span) }).collect()
}

#[test]
fn the_book_has_these_pages_and_no_others() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/commands");
    let mut written = BTreeSet::new();
    for page in pages() {
        let name = file_name(&page.name);
        quorate_transcript::settle(&directory.join(&name), &render(&page));
        written.insert(OsString::from(name));
    }
    let present: BTreeSet<_> = std::fs::read_dir(directory).unwrap().map(|file| file.unwrap().file_name()).collect();
    assert_eq!(present, written);
}

#[test]
fn every_command_is_described_and_has_examples_that_parse() {
    let root = flags::tree();
    // What a shell passes as one word: a quotation, or the output of a command.
    let one_word = regex::Regex::new(r"'[^']*'|\$\([^)]*\)").unwrap();
    let mut commands: Vec<&Command> = root.get_subcommands().collect();
    while let Some(command) = commands.pop() {
        commands.extend(command.get_subcommands());
        let name = command.get_bin_name().unwrap();
        assert!(command.get_about().is_some(), "{name} has no summary");
        for argument in command.get_arguments().filter(|argument| !argument.is_hide_set()) {
            assert!(argument.get_help().is_some(), "{name}: {} has no help", argument.get_id());
        }
        let (examples, _) = command::after_help(command);
        assert!(!examples.is_empty(), "{name} has no example");
        for example in examples {
            let (_, rest) = example.split_once(name).unwrap_or_else(|| panic!("{example} is not about {name}"));
            let rest = one_word.replace_all(rest, "word");
            let words =
                name.split(' ').skip(1).chain(rest.split_whitespace().take_while(|word| !word.starts_with(['>', '|'])));
            let parsed = flags::parse(words.map(OsString::from));
            assert!(parsed.is_ok(), "{example}: {:?}", parsed.err());
        }
    }
}
