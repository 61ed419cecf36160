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
        /// The test.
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
    /// The text equals this one.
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

impl Predicate {
    /// Whether a result matches.
    pub(crate) fn holds(&self, result: &dyn Select, budget: &mut Budget) -> Result<bool, OverBudget> {
        match self {
            Self::Any(terms) => {
                for term in terms {
                    if term.holds(result, budget)? {
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            Self::All(terms) => {
                for term in terms {
                    if !term.holds(result, budget)? {
                        return Ok(false);
                    }
                }
                Ok(true)
            }
            Self::Not(operand) => Ok(!operand.holds(result, budget)?),
            Self::Comparison { path, negated, test } => {
                holds_at(path, *negated, test, FieldValue::Record(result), budget)
            }
        }
    }
}

/// Follows a path and tests the value at its end.
fn holds_at(
    path: &[Step],
    negated: bool,
    test: &PlaceTest,
    place: FieldValue<'_>,
    budget: &mut Budget,
) -> Result<bool, OverBudget> {
    budget.take(1)?;
    let Some((step, rest)) = path.split_first() else {
        return Ok(test.holds(place, budget)? != negated);
    };
    match step {
        Step::Field(name) => match &place {
            FieldValue::Record(record) => holds_at(rest, negated, test, record.field(name), budget),
            FieldValue::Made(record) => holds_at(rest, negated, test, record.field(name), budget),
            FieldValue::Json(value) => holds_at(rest, negated, test, value.field(name), budget),
            _ => holds_at(rest, negated, test, FieldValue::Nothing, budget),
        },
        Step::Each => {
            for item in place.list() {
                if holds_at(rest, negated, test, FieldValue::Record(&*item), budget)? {
                    return Ok(true);
                }
            }
            Ok(false)
        }
        Step::Key(key) => match key.as_deref().and_then(|key| of_key(&place, key)) {
            Some(value) => holds_at(rest, negated, test, value, budget),
            None => Ok(test.holds_without_key(negated)),
        },
    }
}

/// The value of a map's key.
fn of_key<'a>(place: &'a FieldValue<'_>, key: &str) -> Option<FieldValue<'a>> {
    match place {
        FieldValue::TextMap(map) => map.get(key).map(|text| FieldValue::Text(text)),
        FieldValue::Map(map) => map.record(key).map(FieldValue::Made),
        FieldValue::Json(value) => value.get(key).map(FieldValue::Json),
        FieldValue::WithDefaults(value, defaults) => value.get(key).or_else(|| defaults.get(key)).map(FieldValue::Json),
        _ => None,
    }
}

impl PlaceTest {
    /// The outcome if a map on the path lacks the key. A missing value equals nothing, contains nothing and is empty.
    /// It both matches and does not match every pattern, as in Consul.
    fn holds_without_key(&self, negated: bool) -> bool {
        match self {
            Self::Matches(_) => true,
            Self::Empty => !negated,
            _ => negated,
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
