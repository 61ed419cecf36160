//! A filter that is ready to run: selectors are resolved to paths, values converted, patterns compiled.
//!
//! Running it fails only if the budget runs out. All other errors are found when the filter is compiled.

use memchr::memmem;

use crate::budget::{Budget, OverBudget};
use crate::go_regex::Pattern;
use crate::select::{FieldValue, Select};

/// The condition for a result.
#[derive(Clone, Debug)]
pub(crate) enum Predicate {
    /// Any of them holds.
    Any(Vec<Predicate>),
    /// All of them hold. The empty list is the filter that matches everything.
    All(Vec<Predicate>),
    /// It does not hold.
    Not(Box<Predicate>),
    /// A test at one place in the result.
    Comparison {
        /// The path from the result to that place.
        path: Vec<Step>,
        /// Whether the test is negated.
        negated: bool,
        test: PlaceTest,
    },
}

/// One step of a path.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// To a field of a record.
    Field(&'static str),
    /// To each element of a list: the entire comparison holds if it holds for one of them.
    Each,
    /// To a map's value. `None` is a key that is not UTF-8, which no map has.
    Key(Option<String>),
}

/// A test of the value at the end of a path.
#[derive(Clone, Debug)]
pub(crate) enum PlaceTest {
    EqualText(Vec<u8>),
    /// The number equals this one.
    EqualInt(i64),
    /// The boolean equals this one.
    EqualBool(bool),
    /// The text contains this one.
    HoldsText(Vec<u8>),
    /// The list contains this text.
    HasItem(Vec<u8>),
    /// The map has this key.
    HasKey(Vec<u8>),
    /// The pattern matches some part of the text.
    Matches(Pattern),
    /// The list or map is empty.
    Empty,
}

/// The outcome of a comparison with a value that its map lacks. Such a value always is empty.
#[derive(Clone, Copy)]
pub(crate) enum Missing {
    /// It equals nothing and contains nothing. It both matches and does not match every pattern.
    AsInConsul,
    /// Every comparison has this outcome, negated or not.
    Yields(bool),
}

impl Missing {
    /// What makes the same difference to the whole filter from inside a `not`.
    fn inverted(self) -> Self {
        match self {
            Self::AsInConsul => self,
            Self::Yields(outcome) => Self::Yields(!outcome),
        }
    }
}

impl Predicate {
    /// Adds the keys that it looks for in the maps at the top of a result, each with its map's name.
    pub(crate) fn collect_keys(&self, keys: &mut Vec<(&'static str, String)>) {
        match self {
            Self::Any(terms) | Self::All(terms) => terms.iter().for_each(|term| term.collect_keys(keys)),
            Self::Not(operand) => operand.collect_keys(keys),
            Self::Comparison { path, test, .. } => match (&path[..], test) {
                ([Step::Field(map), Step::Key(key), ..], _) => {
                    keys.push((map, key.clone().unwrap_or_else(|| char::REPLACEMENT_CHARACTER.into())));
                }
                ([Step::Field(map)], PlaceTest::HasKey(key)) => keys.push((map, String::from_utf8_lossy(key).into())),
                _ => {}
            },
        }
    }

    /// Whether a result matches.
    pub(crate) fn holds(&self, result: &dyn Select, missing: Missing, budget: &mut Budget) -> Result<bool, OverBudget> {
        match self {
            Self::Any(terms) => {
                for term in terms {
                    if term.holds(result, missing, budget)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            Self::All(terms) => {
                for term in terms {
                    if !term.holds(result, missing, budget)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            Self::Not(operand) => Ok(!operand.holds(result, missing.inverted(), budget)?),
            Self::Comparison { path, negated, test } => {
                holds_at(path, *negated, test, missing, FieldValue::Record(result), budget)
            }
        }
    }
}

/// Follows a path and tests the value at its end.
fn holds_at(
    path: &[Step],
    negated: bool,
    test: &PlaceTest,
    missing: Missing,
    place: FieldValue<'_>,
    budget: &mut Budget,
) -> Result<bool, OverBudget> {
    budget.take(1)?;
    let Some((step, rest)) = path.split_first() else {
        return Ok(test.holds(place, budget)? != negated);
    };
    match step {
        Step::Field(name) => match &place {
            FieldValue::Record(record) => holds_at(rest, negated, test, missing, record.field(name), budget),
            FieldValue::Made(record) => holds_at(rest, negated, test, missing, record.field(name), budget),
            FieldValue::Json(value) => holds_at(rest, negated, test, missing, value.field(name), budget),
            _ => holds_at(rest, negated, test, missing, FieldValue::Nothing, budget),
        },
        Step::Each => {
            for item in place.list() {
                if holds_at(rest, negated, test, missing, FieldValue::Record(&*item), budget)? {
                    return Ok(true);
                }
            }
            Ok(false)
        }
        Step::Key(key) => match key.as_deref().and_then(|key| of_key(&place, key)) {
            Some(value) => holds_at(rest, negated, test, missing, value, budget),
            None => Ok(test.holds_without_key(negated, missing)),
        },
    }
}

/// The value of a map's key.
fn of_key<'a>(place: &'a FieldValue<'_>, key: &str) -> Option<FieldValue<'a>> {
    match place {
        FieldValue::TextMap(map) => map.get(key).map(|text| FieldValue::Text(text)),
        FieldValue::Map(map) => map.record(key).map(FieldValue::Made),
        FieldValue::Json(value) => value.get(key).map(FieldValue::Json),
        _ => None,
    }
}

impl PlaceTest {
    /// The outcome if a map on the path lacks the key.
    fn holds_without_key(&self, negated: bool, missing: Missing) -> bool {
        match (self, missing) {
            (Self::Empty, _) => !negated,
            (_, Missing::Yields(outcome)) => outcome,
            (Self::Matches(_), Missing::AsInConsul) => true,
            (_, Missing::AsInConsul) => negated,
        }
    }

    fn holds(&self, place: FieldValue<'_>, budget: &mut Budget) -> Result<bool, OverBudget> {
        Ok(match self {
            Self::EqualText(wanted) => place.text() == wanted,
            Self::EqualInt(wanted) => place.int() == *wanted,
            Self::EqualBool(wanted) => place.bool() == *wanted,
            Self::HoldsText(wanted) => {
                budget.take(place.text().len() as u64)?;
                memmem::find(place.text(), wanted).is_some()
            }
            Self::HasItem(wanted) => {
                let mut texts = 0;
                let found = place.texts().inspect(|_| texts += 1).any(|text| text.as_bytes() == wanted);
                budget.take(texts)?;
                found
            }
            Self::HasKey(wanted) => std::str::from_utf8(wanted).is_ok_and(|key| place.has_key(key)),
            Self::Matches(pattern) => pattern.matches(place.text(), budget)?,
            Self::Empty => place.holds_nothing(),
        })
    }
}
