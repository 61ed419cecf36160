//! All tests of this crate from outside. They are one program, because each program takes time to compile and link.

mod migration;
mod properties;
mod records;
mod repeated;
mod transcripts;

/// A part with this value. The state only compares its text.
#[expect(clippy::disallowed_methods, reason = "the reader of parts depends on this crate")]
fn part<T: std::fmt::Debug>(value: T) -> quorate_state::Part<T> {
    let stored = format!("{value:?}").into();
    quorate_state::Part::new(quorate_state::PartContent { value, stored, shown: None, problem: None })
}
