//! What commands print, and how they fail.
//!
//! Nothing here panics when nobody reads the output or the disk is full: a command that holds a lock must live to
//! release it. SIGPIPE is ignored for the same reason. A command whose reader is gone cleans up and exits silently,
//! with the code that SIGPIPE would have caused.
//!
//! Everything is [escaped](printable), except what goes through [`print_raw`] and [`write()`].

use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::io::{self, Write};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::process::ExitCode;

use quorate_base::text_file;
use serde::Serialize;

use quorate_base::printable;

use crate::exit::{self, Exit};

/// Why a command failed: the message for standard error, and the exit code.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub(crate) struct Failure {
    text: String,
    exit: Exit,
    is_multiline: bool,
}

impl Failure {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self::with_code(text, exit::FAILED)
    }

    /// A failure without a message.
    pub(super) fn silent(exit: Exit) -> Self {
        Self::with_code("", exit)
    }

    /// A failure with an exit code other than 1.
    pub(crate) fn with_code(text: impl Into<String>, exit: Exit) -> Self {
        Self { text: text.into(), exit, is_multiline: false }
    }

    /// Keeps the line breaks in the message.
    pub(crate) fn multiline(self) -> Self {
        Self { is_multiline: true, ..self }
    }

    /// Rewrites the message.
    pub(super) fn reworded(self, change: impl FnOnce(&str) -> String) -> Self {
        Self { text: change(&self.text), ..self }
    }

    /// Prints the message, if there is one, and returns the exit code.
    pub(crate) fn report(&self) -> ExitCode {
        match &*self.text {
            "" => {}
            text if self.is_multiline => note_block(text),
            text => note_block(printable::error(text)),
        }
        ExitCode::from(self.exit.code)
    }

    /// For `map_err`: what failed, followed by the error.
    pub(crate) fn of<E: Display>(what: &str) -> impl FnOnce(E) -> Self {
        move |error| Self::new(format!("{what}: {error}"))
    }
}

pub(crate) fn print(line: impl AsRef<str>) -> Result<(), Failure> {
    print_raw(printable::line(line.as_ref()).as_bytes())
}

/// Prints several lines. Names in them must have gone through [`columns`] or [`printable::line`].
pub(crate) fn print_block(text: impl AsRef<str>) -> Result<(), Failure> {
    print_raw(printable::block(text.as_ref()))
}

/// Prints data for programs, such as a value or JSON, and a line end.
pub(super) fn print_raw(data: impl AsRef<[u8]>) -> Result<(), Failure> {
    write(&[data.as_ref(), b"\n"])
}

/// Prints bytes as they are.
pub(super) fn write(parts: &[&[u8]]) -> Result<(), Failure> {
    let mut output = io::stdout().lock();
    let written = parts.iter().try_for_each(|part| output.write_all(part));
    written.and_then(|()| output.flush()).map_err(|error| match error.kind() {
        io::ErrorKind::BrokenPipe => Failure::silent(exit::PIPE_CLOSED),
        _ => Failure::of("Error writing the output")(error),
    })
}

/// Prints one line to standard error.
pub(crate) fn note(line: impl Display) {
    note_block(printable::line(&line.to_string()));
}

/// Prints several lines to standard error. Write errors are ignored.
pub(super) fn note_block(text: impl AsRef<str>) {
    let _ = writeln!(io::stderr().lock(), "{}", printable::block(text.as_ref()));
}

/// Whether there is somebody to ask.
pub(super) fn can_ask() -> bool {
    std::io::IsTerminal::is_terminal(&std::io::stdin())
}

/// Asks whether to go ahead, and fails unless the answer is yes.
pub(super) fn confirm() -> Result<(), Failure> {
    let mut answer = String::new();
    let asked = std::io::stderr().write_all(b"Go ahead? [y/N] ").and_then(|()| std::io::stdin().read_line(&mut answer));
    let is_confirmed = asked.is_ok() && matches!(&*answer.trim().to_lowercase(), "y" | "yes");
    if is_confirmed { Ok(()) } else { Err(Failure::new("Nothing was changed")) }
}

/// The argument of a command that takes one at most.
pub(super) fn at_most_one(arguments: Vec<OsString>) -> Result<Option<OsString>, Failure> {
    let count = arguments.len();
    if count > 1 {
        return Err(Failure::new(format!("Too many arguments (expected 1, got {count})")));
    }
    Ok(arguments.into_iter().next())
}

/// Refuses arguments to a command that takes none.
pub(super) fn no_arguments<T>(arguments: &[T]) -> Result<(), Failure> {
    if arguments.is_empty() {
        return Ok(());
    }
    Err(Failure::new(format!("Too many arguments (expected 0, got {})", arguments.len())))
}

/// Fails with this message if a value is empty.
pub(super) fn require(value: &str, message: &str) -> Result<(), Failure> {
    if value.is_empty() { Err(Failure::new(message)) } else { Ok(()) }
}

/// Replaces a field with the value of a flag, if that is given.
pub(super) fn replace_if_given(field: &mut String, flag: &Option<String>) {
    if let Some(flag) = flag {
        flag.clone_into(field);
    }
}

/// An argument that must be text.
pub(super) fn text(argument: OsString) -> Result<String, Failure> {
    argument.into_string().map_err(|argument| Failure::new(format!("Error! {argument:?} is not UTF-8")))
}

/// The data that an argument stands for: itself, the content of a file (`@FILE`), or standard input (`-`).
pub(super) fn data(argument: OsString) -> Result<Vec<u8>, Failure> {
    load(argument).map_err(|problem| Failure::new(format!("Error! {problem}")))
}

/// The [`data`] that an argument stands for, decoded as text.
pub(super) fn text_data(argument: OsString) -> Result<String, Failure> {
    text_file::decode(&data(argument)?).map_err(Failure::of("Error! Cannot read the data"))
}

/// Loads the text that an argument stands for. The error has no prefix, so the caller can add its own context.
pub(super) fn load_text(argument: &str) -> Result<String, String> {
    text_file::decode(&load(argument.into())?).map_err(|error| format!("{argument}: {error}"))
}

fn load(argument: OsString) -> Result<Vec<u8>, String> {
    let bytes = argument.into_encoded_bytes();
    match bytes.split_first() {
        Some((b'@', path)) => {
            let path = Path::new(OsStr::from_bytes(path));
            std::fs::read(path).map_err(|error| format!("Failed to read file: open {}: {error}", path.display()))
        }
        Some((b'-', [])) => {
            let mut data = Vec::new();
            let read = std::io::Read::read_to_end(&mut std::io::stdin().lock(), &mut data);
            read.map(|_| data).map_err(|error| format!("Failed to read stdin: {error}"))
        }
        _ => Ok(bytes),
    }
}

/// Indented JSON, as Go writes it.
pub(super) fn go_json(value: &impl Serialize, indent: &str) -> Result<String, serde_json::Error> {
    let mut json = Vec::new();
    let formatter = serde_json::ser::PrettyFormatter::with_indent(indent.as_bytes());
    value.serialize(&mut serde_json::Serializer::with_formatter(&mut json, formatter))?;
    Ok(escape_like_go(&json))
}

/// This is separate from [`go_json`] so that it compiles once, not for each type.
fn escape_like_go(json: &[u8]) -> String {
    let mut json = String::from_utf8_lossy(json).into_owned();
    // Go escapes these in strings, and they occur only in strings.
    for (character, escape) in
        [('<', "\\u003c"), ('>', "\\u003e"), ('&', "\\u0026"), ('\u{2028}', "\\u2028"), ('\u{2029}', "\\u2029")]
    {
        json = json.replace(character, escape);
    }
    json
}

/// How far a column is padded. One very long cell would otherwise widen every row, and the formatter panics beyond 65,535.
const COLUMN_WIDTH_MAX: usize = 4_096;

/// Aligns rows under a heading, two spaces apart.
pub(super) fn table(heading: &[&str], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let heading: Vec<String> = heading.iter().map(|name| (*name).to_owned()).collect();
    let rows: Vec<Vec<String>> = std::iter::once(heading).chain(rows).collect();
    columns(&rows, "", 2)
}

/// Aligns rows in columns, `gap` spaces apart. The last column is not padded.
pub(super) fn columns(rows: &[Vec<String>], indent: &str, gap: usize) -> String {
    let rows: Vec<Vec<_>> = rows.iter().map(|row| row.iter().map(|cell| printable::line(cell)).collect()).collect();
    let widths: Vec<usize> = (0..rows.iter().map(Vec::len).max().unwrap_or(0))
        .map(|column| rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count()).max().unwrap_or(0))
        .collect();
    let lines = rows.iter().map(|row| {
        let mut line = indent.to_owned();
        for (column, cell) in row.iter().enumerate() {
            let is_last = column + 1 == row.len();
            let width = if is_last { 0 } else { (widths[column] + gap).min(COLUMN_WIDTH_MAX) };
            line.push_str(&format!("{cell:width$}"));
        }
        line
    });
    lines.collect::<Vec<_>>().join("\n")
}
