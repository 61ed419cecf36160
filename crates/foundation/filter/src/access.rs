//! Refuses a comparison that has the same outcome for everybody. In a decision about access, that admits everybody, or
//! excludes nobody.

use quorate_base::names::{Mistake, has_placeholder};

use crate::expression::{Comparison, Test};
use crate::go_regex::Pattern;
use crate::predicate::PlaceTest;

/// `test` is the compiled form of the comparison.
pub(crate) fn check(comparison: &Comparison, test: &PlaceTest) -> Result<(), String> {
    let (Test::Equal(operand) | Test::Contains(operand) | Test::Matches(operand)) = &comparison.test else {
        return Ok(());
    };
    let operand = String::from_utf8_lossy(operand);
    let reason = match test {
        PlaceTest::Matches(pattern) if matches_everything(pattern) => Some("the pattern matches every text"),
        PlaceTest::Matches(_) => has_placeholder(&operand).then(|| Mistake::Placeholder.reason()),
        // `!= ""` is how to ask for any value.
        PlaceTest::HoldsText(_) | PlaceTest::HasItem(_) if operand.is_empty() => Some("its operand is empty"),
        // A part of a text may begin or end with a space.
        PlaceTest::HoldsText(_) => Mistake::in_name(operand.trim_matches(' ')).map(Mistake::reason),
        _ => Mistake::in_name(&operand).map(Mistake::reason),
    };
    reason.map_or(Ok(()), |reason| Err(format!("{comparison} is the same for everybody: {reason}")))
}

/// Tries the empty text, one without any printable character, and one with all those of ASCII.
fn matches_everything(pattern: &Pattern) -> bool {
    [Vec::new(), vec![0], Vec::from_iter(b' '..=b'~')].iter().all(|text| pattern.regex.is_match(text))
}
