//! Regular expressions in Go's syntax (RE2), run by the `regex` crate.
//!
//! Both engines find the same matches in linear time, but their syntax differs in details. So a pattern is parsed by
//! Go's rules and rewritten in the crate's syntax, token by token, with each literal character in an unambiguous form.
//! The differences:
//!
//! - In Go, `\d`, `\s`, `\w` and `\b` are about ASCII, and `\s` does not include the vertical tab.
//! - `{`, `}`, `]`, `&&`, `--`, `~~` and `[` in a class are literal where they have no other meaning, and so is any
//!   ASCII punctuation after a backslash (`\<`).
//! - `\Q...\E`, octal escapes, `\p{^Greek}` and repeated flags exist. A repetition after flags applies to what precedes
//!   them.
//! - What Go refuses is refused with Go's error text: double repetition (`a**`), counts above 1000 (also as a product
//!   of nested counts), look-around, backreferences, unknown escapes and flags.
//!
//! Two differences remain. The Unicode classes include some that only the crate knows (`\p{Alphabetic}`). And patterns
//! are refused if all those of a filter together take more than [`COMPILED_BYTES_MAX`](crate::COMPILED_BYTES_MAX), or
//! if one exceeds [`GROUP_DEPTH_MAX`], [`PATTERN_BYTES_MAX`] or [`UNICODE_CLASSES_MAX`], where
//! Go allows 128 MB and a depth of 1000.

use regex::bytes::{Regex, RegexBuilder};

pub(crate) use class::check_names_of_go;
use class::class;

use crate::budget::{Budget, OverBudget};

mod class;
#[cfg(test)]
mod tests;

/// The highest count in a repetition; the limit is Go's.
const COUNT_MAX: u32 = 1000;

/// How deeply groups may be nested in a pattern. Go allows 1000, but here each level takes some of the compiler's
/// stack.
const GROUP_DEPTH_MAX: u32 = 100;

/// The longest pattern. Parsing it takes time and memory before the size of the result is known.
const PATTERN_BYTES_MAX: usize = 64 << 10;
/// The most Unicode classes in a pattern. Each takes kilobytes, and that too is known only afterwards.
const UNICODE_CLASSES_MAX: usize = 64;

/// Whether the groups of a pattern capture. The engine's memory grows with their number times the pattern's size.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Groups {
    Captured,
    Ignored,
}

/// Why a pattern is invalid, in Go's words.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("error parsing regexp: {what}: `{fragment}`")]
pub(crate) struct PatternError {
    what: &'static str,
    fragment: String,
}

type Translated<T> = Result<T, PatternError>;

fn refused<T>(what: &'static str, fragment: impl Into<String>) -> Translated<T> {
    Err(PatternError { what, fragment: fragment.into() })
}

/// A compiled pattern.
#[derive(Clone, Debug)]
pub(crate) struct Pattern {
    pub(crate) regex: Regex,
    /// The smallest of [`SIZES`] that it fits in.
    pub(crate) compiled_bytes: usize,
}

/// The size limits that are tried in turn, since the library does not report the size of a compiled pattern.
const SIZES: [usize; 5] = [4 << 10, 16 << 10, 64 << 10, 256 << 10, 1 << 20];

/// What the engines keep per thread for a small pattern.
const CACHE_BYTES: usize = 16 << 10;

impl Pattern {
    /// Whether it matches anywhere in a text.
    pub(crate) fn matches(&self, text: &[u8], budget: &mut Budget) -> Result<bool, OverBudget> {
        budget.take(self.steps(text))?;
        Ok(self.regex.is_match(text))
    }

    /// The number of steps for searching a text. A small pattern becomes an automaton that takes one step per byte. A
    /// large one has too many states for that, and each byte is checked against all active states.
    fn steps(&self, text: &[u8]) -> u64 {
        let size = (self.compiled_bytes / SIZES[0]) as u64;
        (text.len() as u64 + 1).saturating_mul(size * size)
    }

    /// Roughly how many bytes it takes, including the cache of one thread.
    pub(crate) fn weight_bytes(&self) -> usize {
        2 * self.compiled_bytes + CACHE_BYTES
    }
}

/// Compiles a pattern in Go's syntax, unless it takes more than this many bytes.
pub(crate) fn compile(pattern: &[u8], bytes_max: usize) -> Translated<Pattern> {
    compile_with(Groups::Ignored, pattern, bytes_max)
}

/// Like [`compile`], with a choice about groups.
pub(crate) fn compile_with(groups: Groups, pattern: &[u8], bytes_max: usize) -> Translated<Pattern> {
    let pattern = std::str::from_utf8(pattern)
        .or_else(|error| refused("invalid UTF-8", String::from_utf8_lossy(&pattern[error.valid_up_to()..])))?;
    let unicode_classes = pattern.matches("\\p").count() + pattern.matches("\\P").count();
    if pattern.len() > PATTERN_BYTES_MAX || unicode_classes > UNICODE_CLASSES_MAX {
        return refused("expression too large", pattern);
    }
    let translated = translate(pattern, groups)?;
    for size in SIZES.into_iter().filter(|size| *size <= bytes_max) {
        let built = RegexBuilder::new(&translated)
            .size_limit(size)
            .dfa_size_limit(size.max(CACHE_BYTES))
            // A group can contain an alternation of sequences of repetitions, with a class at the bottom.
            .nest_limit(4 * GROUP_DEPTH_MAX + 8)
            .build();
        match built {
            Ok(regex) => return Ok(Pattern { regex, compiled_bytes: size }),
            Err(regex::Error::CompiledTooBig(_)) => {}
            Err(_) => return refused("invalid or unsupported Perl syntax", pattern),
        }
    }
    refused("expression too large", pattern)
}

/// A pattern on its way to the syntax of the `regex` crate.
fn translate(pattern: &str, groups: Groups) -> Translated<String> {
    let mut translator = Translator {
        whole: pattern,
        opening: if groups == Groups::Captured { "(" } else { "(?:" },
        rest: pattern,
        counts: 1,
        operand_counts: 1,
        ..Translator::default()
    };
    while !translator.rest.is_empty() {
        translator.token()?;
    }
    if !translator.groups.is_empty() { refused("missing closing )", pattern) } else { Ok(translator.output) }
}

#[derive(Default)]
struct Translator<'a> {
    whole: &'a str,
    /// How a group starts in the output.
    opening: &'static str,
    /// The unread rest.
    rest: &'a str,
    /// The output so far.
    output: String,
    /// The open groups, each with the [`Self::counts`] of its surroundings.
    groups: Vec<u32>,
    /// The largest product of nested repetition counts so far, in the innermost open group.
    counts: u32,
    /// Flags that apply to the next thing that is not a repetition.
    flags: String,
    /// Whether there is something to repeat.
    operand: bool,
    /// The product of counts within that.
    operand_counts: u32,
    /// The last repetition, with everything after it.
    repetition: Option<&'a str>,
}

impl<'a> Translator<'a> {
    fn token(&mut self) -> Translated<()> {
        let before = self.repetition.take();
        let Some(first) = self.rest.chars().next() else { return Ok(()) };
        match (first, self.rest) {
            ('*' | '+' | '?', _) => self.repeat(1, 1, before),
            ('{', text) => match count_bounds(text) {
                None => self.literal('{', 1),
                Some(Count { length, times: Some(times) }) => self.repeat(length, times, before),
                Some(Count { length, times: None }) => refused("invalid repeat count", &text[..length]),
            },
            ('(', text) if text.starts_with("(?P<") || text.starts_with("(?<") => self.open_named_group(),
            ('(', text) if text.starts_with("(?") => self.flags(),
            ('(', text) => self.open_group(&text[1..]),
            (')', _) => {
                let Some(outside) = self.groups.pop() else { return refused("unexpected )", self.whole) };
                let inside = std::mem::replace(&mut self.counts, outside);
                self.copy(1, true)?;
                self.counts = outside.max(inside);
                self.operand_counts = inside;
                Ok(())
            }
            ('|', _) => self.copy(1, false),
            ('^' | '$' | '.', _) => self.copy(1, true),
            ('[', text) => {
                let mut written = String::new();
                let after = class(text, &mut written)?;
                self.write(&written, after)
            }
            ('\\', _) => self.escape(),
            _ => self.literal(first, first.len_utf8()),
        }
    }

    /// Writes something that can be repeated, and continues with `after`.
    fn write(&mut self, written: &str, after: &'a str) -> Translated<()> {
        self.output.push_str(&std::mem::take(&mut self.flags));
        self.output.push_str(written);
        self.rest = after;
        self.operand = true;
        self.operand_counts = 1;
        Ok(())
    }

    /// Copies the next bytes. `operand` says whether they can be repeated.
    fn copy(&mut self, length: usize, operand: bool) -> Translated<()> {
        let (taken, after) = self.rest.split_at(length);
        self.write(taken, after)?;
        self.operand = operand;
        Ok(())
    }

    fn literal(&mut self, character: char, length: usize) -> Translated<()> {
        let mut written = String::new();
        push_literal(&mut written, character);
        self.write(&written, &self.rest[length..])
    }

    /// Translates a repetition of `length` bytes, possibly followed by the mark that makes it lazy, with a count of
    /// `times`.
    fn repeat(&mut self, count_length: usize, times: u32, before: Option<&'a str>) -> Translated<()> {
        let length = count_length + usize::from(self.rest[count_length..].starts_with('?'));
        let here = self.rest;
        if let Some(doubled) = before {
            return refused("invalid nested repetition operator", &doubled[..doubled.len() - here.len() + length]);
        }
        if !self.operand {
            return refused("missing argument to repetition operator", &here[..length]);
        }
        let counts = self.operand_counts.saturating_mul(times.max(1));
        if times > 1 && counts > COUNT_MAX {
            return refused("invalid repeat count", &here[..count_length]);
        }
        self.counts = self.counts.max(counts);
        // Directly to the output, so that it comes before pending flags.
        self.output.push_str(&here[..length]);
        self.rest = &here[length..];
        self.repetition = Some(here);
        Ok(())
    }

    fn open(&mut self) -> Translated<()> {
        self.groups.push(std::mem::replace(&mut self.counts, 1));
        if self.groups.len() > GROUP_DEPTH_MAX as usize {
            refused("expression nests too deeply", self.whole)
        } else {
            Ok(())
        }
    }

    /// Filters don't use the names of groups, so they are dropped.
    fn open_named_group(&mut self) -> Translated<()> {
        let Some(end) = self.rest.find('>') else {
            return refused("invalid named capture", self.rest);
        };
        let name = self.rest[..end].split_once('<').map_or("", |(_, name)| name);
        if name.is_empty() || !name.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'_') {
            return refused("invalid named capture", &self.rest[..=end]);
        }
        self.open_group(&self.rest[end + 1..])
    }

    fn open_group(&mut self, after: &'a str) -> Translated<()> {
        self.open()?;
        self.write(self.opening, after)?;
        self.operand = false;
        Ok(())
    }

    /// Translates `(?flags)`, `(?flags-flags:` and so on. Each flag is written once, with its last value.
    fn flags(&mut self) -> Translated<()> {
        const FLAGS: [char; 4] = ['i', 'm', 's', 'U'];
        let mut settings: [Option<bool>; 4] = [None; 4];
        let mut turn = true;
        let mut turned = false;
        for (index, character) in self.rest.char_indices().skip(2) {
            let after = index + character.len_utf8();
            match (character, FLAGS.iter().position(|flag| *flag == character)) {
                (_, Some(flag)) => (settings[flag], turned) = (Some(turn), true),
                ('-', _) if turn => (turn, turned) = (false, false),
                (':' | ')', _) if turn || turned => {
                    let named = |on: bool| -> String {
                        FLAGS
                            .iter()
                            .zip(settings)
                            .filter(|(_, setting)| *setting == Some(on))
                            .map(|(flag, _)| flag)
                            .collect()
                    };
                    return self.set_flags(&named(true), &named(false), character, &self.rest[after..]);
                }
                _ => return refused("invalid or unsupported Perl syntax", &self.rest[..after]),
            }
        }
        refused("invalid or unsupported Perl syntax", self.rest)
    }

    fn set_flags(&mut self, on: &str, off: &str, terminator: char, after: &'a str) -> Translated<()> {
        let dash = if off.is_empty() { "" } else { "-" };
        if terminator == ':' {
            self.open()?;
            self.write(&format!("(?{on}{dash}{off}:"), after)?;
            self.operand = false;
            return Ok(());
        }
        if !(on.is_empty() && off.is_empty()) {
            self.flags.push_str(&format!("(?{on}{dash}{off})"));
        }
        self.rest = after;
        Ok(())
    }

    fn escape(&mut self) -> Translated<()> {
        let text = self.rest;
        match text.as_bytes().get(1) {
            Some(b'A') => self.write(r"\A", &text[2..]),
            Some(b'z') => self.write(r"\z", &text[2..]),
            Some(b'b') => self.write(r"(?-u:\b)", &text[2..]),
            Some(b'B') => self.write(r"(?-u:\B)", &text[2..]),
            Some(b'Q') => {
                let (quoted, after) = text[2..].split_once(r"\E").unwrap_or((&text[2..], ""));
                if !quoted.is_empty() {
                    let mut written = String::new();
                    quoted.chars().for_each(|character| push_literal(&mut written, character));
                    self.write(&written, after)?;
                }
                self.rest = after;
                Ok(())
            }
            _ => {
                let mut written = String::new();
                if let Some(after) = class::shorthand(text, &mut written)? {
                    return self.write(&written, after);
                }
                let (character, after) = escaped_character(text)?;
                self.literal(character, text.len() - after.len())
            }
        }
    }
}

/// Writes a literal character, inside or outside a class.
fn push_literal(output: &mut String, character: char) {
    if character.is_ascii() && !character.is_ascii_alphanumeric() {
        output.push_str(&format!("\\x{:02X}", u32::from(character)));
    } else {
        output.push(character);
    }
}

/// A counted repetition.
struct Count {
    /// Its length in bytes.
    length: usize,
    /// The upper limit, or the lower one if there is no upper limit. `None` if the counts are not allowed.
    times: Option<u32>,
}

/// Parses `{n}`, `{n,}` or `{n,m}`; `None` if it is something else.
fn count_bounds(text: &str) -> Option<Count> {
    let close = text.find('}')?;
    let inner = &text[1..close];
    let count = |digits: &str| -> Option<u32> {
        let plain = !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit());
        let well_formed = plain && (digits.len() == 1 || !digits.starts_with('0'));
        // A number with too many digits is also far above the limit.
        well_formed.then(|| digits.parse().unwrap_or(u32::MAX))
    };
    let (least, most) = match inner.split_once(',') {
        None => (count(inner)?, None),
        Some((least, "")) => (count(least)?, None),
        Some((least, most)) => (count(least)?, Some(count(most)?)),
    };
    let in_bounds = least <= COUNT_MAX && most.is_none_or(|most| most <= COUNT_MAX && least <= most);
    Some(Count { length: close + 1, times: in_bounds.then_some(most.unwrap_or(least)) })
}

/// Parses a backslash and the character that it stands for; returns that and the rest.
fn escaped_character(text: &str) -> Translated<(char, &str)> {
    let mut characters = text[1..].chars();
    let Some(first) = characters.next() else {
        return refused("trailing backslash at end of expression", "");
    };
    let after = characters.as_str();
    let next_is_octal = matches!(after.as_bytes().first(), Some(b'0'..=b'7'));
    match first {
        'a' => Ok(('\x07', after)),
        'f' => Ok(('\x0c', after)),
        'n' => Ok(('\n', after)),
        'r' => Ok(('\r', after)),
        't' => Ok(('\t', after)),
        'v' => Ok(('\x0b', after)),
        'x' => hexadecimal(text),
        // A single digit other than 0 would be a backreference.
        '0' => octal(text),
        '1'..='7' if next_is_octal => octal(text),
        _ if first.is_ascii() && !first.is_ascii_alphanumeric() => Ok((first, after)),
        _ => refused("invalid escape sequence", &text[..1 + first.len_utf8()]),
    }
}

fn octal(text: &str) -> Translated<(char, &str)> {
    let length = text[1..].bytes().take(3).take_while(|b| (b'0'..=b'7').contains(b)).count();
    let code = u32::from_str_radix(&text[1..1 + length], 8).ok().and_then(char::from_u32);
    match code {
        Some(character) => Ok((character, &text[1 + length..])),
        None => refused("invalid escape sequence", &text[..1 + length]),
    }
}

/// Parses `\x7F` or `\x{10FFFF}`. Errors contain everything up to the point where the error was noticed.
fn hexadecimal(text: &str) -> Translated<(char, &str)> {
    let mut code = 0;
    let braced = text.as_bytes().get(2) == Some(&b'{');
    let digits_at = if braced { 3 } else { 2 };
    for (count, (index, character)) in text[digits_at..].char_indices().enumerate() {
        let end = digits_at + index + character.len_utf8();
        if braced && character == '}' && count > 0 {
            return match char::from_u32(code) {
                Some(character) => Ok((character, &text[end..])),
                // Go accepts surrogates, which no text contains; they can't be expressed here.
                None => refused("invalid escape sequence", &text[..end]),
            };
        }
        let digit = character.to_digit(16);
        // Without braces there are two digits, and Go reads both before it complains.
        if !braced && digit.is_none() {
            let shown = if count == 0 { text[end..].chars().next().map_or(end, |c| end + c.len_utf8()) } else { end };
            return refused("invalid escape sequence", &text[..shown]);
        }
        match digit.map(|digit| code * 16 + digit) {
            Some(value) if value <= 0x10_FFFF => code = value,
            _ => return refused("invalid escape sequence", &text[..end]),
        }
        if !braced && count == 1 {
            let character = char::from_u32(code).unwrap_or_default();
            return Ok((character, &text[end..]));
        }
    }
    refused("invalid escape sequence", text)
}
