//! Compares a value with its copy by what `Serialize` does not show: discriminants, `PartialEq` and `Debug`.
//!
//! Generic code can read only the discriminant of the whole value. `#[derive(Protocol)]` knows the types of the fields,
//! so its code also uses the two traits where they exist. The items are public for that code.

use std::any::type_name;
use std::collections::BTreeMap;
use std::fmt::{self, Debug, Write};
use std::mem::discriminant;

/// `Debug` also shows skipped fields, which may be huge or cyclic. It is cut off at so many pieces or levels.
const PIECES_MAX: u32 = 100_000;
const LEVELS_MAX: u32 = 256;

/// What a comparison has found. For several fields, the greatest counts.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Likeness {
    /// No sign of a wrong variant.
    Alike,
    /// One variant has taken the place of another, as the text says.
    Swapped(String),
}

pub type Compare<T> = fn(&T, &T) -> Likeness;

/// A value and its copy.
pub struct Pair<'a, T>(pub &'a T, pub &'a T);

/// Stands in for the methods of a [`Pair`] whose type lacks their trait.
pub trait Fallback {
    fn is_equal(&self) -> bool {
        false
    }

    fn as_debug(&self) -> Option<[&dyn Debug; 2]> {
        None
    }
}

impl<T> Fallback for Pair<'_, T> {}

impl<T: PartialEq> Pair<'_, T> {
    pub fn is_equal(&self) -> bool {
        self.0 == self.1
    }
}

impl<T: Debug> Pair<'_, T> {
    pub fn as_debug(&self) -> Option<[&dyn Debug; 2]> {
        Some([self.0, self.1])
    }
}

impl<T> Pair<'_, T> {
    pub fn likeness(&self, is_equal: bool, debug: Option<[&dyn Debug; 2]>) -> Likeness {
        if is_equal {
            return Likeness::Alike;
        }
        judge(type_name::<T>(), discriminant(self.0) != discriminant(self.1), debug)
    }
}

pub(super) fn by_discriminant<T>(value: &T, copy: &T) -> Likeness {
    Pair(value, copy).likeness(false, None)
}

/// Being unequal proves nothing: NaN, skipped fields and sorted lists are too.
fn judge(name: &str, is_other_variant: bool, debug: Option<[&dyn Debug; 2]>) -> Likeness {
    match debug.and_then(swap) {
        Some(swap) => Likeness::Swapped(format!("in `{name}`, {swap}")),
        // A borrowed `Cow` arrives as an owned one.
        None if is_other_variant && !name.starts_with("alloc::") && !name.starts_with("core::") => {
            Likeness::Swapped(format!("`{name}` would become a different variant"))
        }
        None => Likeness::Alike,
    }
}

fn swap([value, copy]: [&dyn Debug; 2]) -> Option<String> {
    let sent = Names::of(value)?;
    let read = Names::of(copy)?;
    Some(format!("`{}` would become `{}`", sent.surplus_over(&read)?, read.surplus_over(&sent)?))
}

/// Counts the variants and structs with data in the output of `Debug`, which writes each name and bracket by itself.
///
/// Those without data don't count, because that is what a skipped field is usually reset to.
#[derive(Default)]
struct Names {
    counts: BTreeMap<String, usize>,
    /// The last piece, if it may be a name.
    last: String,
    pieces: u32,
    levels: u32,
}

impl Names {
    fn of(value: &dyn Debug) -> Option<Self> {
        let mut names = Self::default();
        write!(names, "{value:?}").ok().map(|()| names)
    }

    fn surplus_over(&self, other: &Self) -> Option<&String> {
        self.counts.iter().find(|(name, count)| other.counts.get(*name) < Some(*count)).map(|(name, _)| name)
    }
}

impl Write for Names {
    fn write_str(&mut self, piece: &str) -> fmt::Result {
        if matches!(piece, "(" | " { ") {
            self.levels += 1;
            if !matches!(&*self.last, "" | "Some" | "Ok" | "Err") {
                *self.counts.entry(std::mem::take(&mut self.last)).or_default() += 1;
            }
        } else if matches!(piece, ")" | " }" | ", .. }") {
            self.levels = self.levels.saturating_sub(1);
        }
        self.last.clear();
        if piece.starts_with(char::is_uppercase) {
            self.last.push_str(piece);
        }
        self.pieces += 1;
        if self.pieces > PIECES_MAX || self.levels > LEVELS_MAX { Err(fmt::Error) } else { Ok(()) }
    }
}
