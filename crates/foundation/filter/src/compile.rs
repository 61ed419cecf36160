//! Converts an [`Expression`] to a [`Predicate`] for a [`Schema`], or reports why it does not fit.

use quorate_base::quote::quote;
use quorate_base::schema::{Field, Shape};

use crate::endpoints::Schema;
use crate::error::FilterError;
use crate::expression::{Comparison, Expression, Test};
use crate::go_regex::{self, Pattern};
use crate::go_text::{parse_bool, parse_int};
use crate::predicate::{PlaceTest, Predicate, Step};

/// The most patterns in one filter. Together with the limit on the size of each, this limits what one request can make
/// the server compile. Consul has no such limit.
pub(crate) const PATTERNS_MAX: usize = 32;

/// The memory that all compiled patterns of one filter may take. Ordinary patterns take a few kB; Unicode classes with
/// counts take the most.
pub const COMPILED_BYTES_MAX: usize = 1024 * 1024;

/// The predicate of a filter, and roughly how many bytes its patterns take.
pub(crate) struct Compiled {
    pub(crate) predicate: Predicate,
    pub(crate) weight_bytes: usize,
}

/// A further check of each comparison, given its compiled test.
pub(crate) type Check = fn(&Comparison, &PlaceTest) -> Result<(), String>;

/// Resolves the entire expression. The leftmost faulty comparison determines the error.
pub(crate) fn compile(expression: &Expression, schema: &Schema, check: Check) -> Result<Compiled, FilterError> {
    let mut compiler = Compiler { schema, check, patterns: 0, compiled_bytes: 0, weight_bytes: 0 };
    let predicate = compiler.predicate(expression)?;
    Ok(Compiled { predicate, weight_bytes: compiler.weight_bytes })
}

struct Compiler<'a> {
    schema: &'a Schema,
    check: Check,
    patterns: usize,
    /// The memory of the patterns so far, which counts against [`COMPILED_BYTES_MAX`].
    compiled_bytes: usize,
    weight_bytes: usize,
}

impl Compiler<'_> {
    fn predicate(&mut self, expression: &Expression) -> Result<Predicate, FilterError> {
        let mut all = |terms: &[Expression]| -> Result<_, FilterError> {
            terms.iter().map(|term| self.predicate(term)).collect()
        };
        Ok(match expression {
            Expression::Any(terms) => Predicate::Any(all(terms)?),
            Expression::All(terms) => Predicate::All(all(terms)?),
            Expression::Not(operand) => Predicate::Not(Box::new(self.predicate(operand)?)),
            Expression::Comparison(comparison) => {
                self.comparison(comparison).map_err(|reason| FilterError::schema_mismatch(comparison.offset, reason))?
            }
        })
    }

    fn comparison(&mut self, comparison: &Comparison) -> Result<Predicate, String> {
        let (path, shape) = self.resolve(&comparison.selector)?;
        let test = self.place_test(comparison, shape)?;
        (self.check)(comparison, &test)?;
        Ok(Predicate::Comparison { path, negated: comparison.negated, test })
    }

    /// Follows a selector through the schema.
    fn resolve(&self, selector: &[Vec<u8>]) -> Result<(Vec<Step>, &'static Shape), String> {
        let mut path = Vec::with_capacity(selector.len());
        let mut reached: Option<&'static Shape> = None;
        for (index, part) in selector.iter().enumerate() {
            let entered = match reached {
                None => enter_field(self.schema.fields, part, &mut path),
                Some(Shape::Record(fields)) => enter_field(fields, part, &mut path),
                Some(Shape::List(Shape::Record(fields))) => {
                    path.push(Step::Each);
                    enter_field(fields, part, &mut path)
                }
                Some(Shape::Map(values)) => {
                    path.push(Step::Key(String::from_utf8(part.clone()).ok()));
                    Some(*values)
                }
                Some(_) => None,
            };
            let invalid = || format!("Selector {} is not valid", quoted_selector(&selector[..=index]));
            reached = Some(entered.ok_or_else(invalid)?);
        }
        let shape = reached.ok_or_else(|| format!("Invalid selector: {}", quoted_selector(selector)))?;
        Ok((path, shape))
    }

    /// Converts the test to one for what the selector leads to.
    fn place_test(&mut self, comparison: &Comparison, shape: &Shape) -> Result<PlaceTest, String> {
        let not_converted = |value: &[u8], why: String| {
            let selector = quoted_selector(&comparison.selector);
            format!("Failed to coerce value {} for selector {selector}: {why}", quote(value))
        };
        match (&comparison.test, shape) {
            (Test::Equal(value), Shape::Text) => Ok(PlaceTest::EqualText(value.clone())),
            (Test::Equal(value), Shape::Int) => parse_int(value)
                .map(PlaceTest::EqualInt)
                .map_err(|why| not_converted(value, format!("strconv.ParseInt: parsing {}: {why}", quote(value)))),
            (Test::Equal(value), Shape::Bool) => parse_bool(value)
                .map(PlaceTest::EqualBool)
                .map_err(|why| not_converted(value, format!("strconv.ParseBool: parsing {}: {why}", quote(value)))),
            (Test::Contains(value), Shape::Text) => Ok(PlaceTest::HoldsText(value.clone())),
            (Test::Contains(value), Shape::List(Shape::Text)) => Ok(PlaceTest::HasItem(value.clone())),
            (Test::Contains(value), Shape::Map(_)) => Ok(PlaceTest::HasKey(value.clone())),
            (Test::Matches(value), Shape::Text) => self.pattern(value).map(PlaceTest::Matches),
            (Test::Empty, Shape::List(_) | Shape::Map(_)) => Ok(PlaceTest::Empty),
            _ => Err(format!(
                "Invalid match operator \"{}\" for selector {}",
                comparison.operator_name(),
                quoted_selector(&comparison.selector)
            )),
        }
    }

    fn pattern(&mut self, pattern: &[u8]) -> Result<Pattern, String> {
        self.patterns += 1;
        if self.patterns > PATTERNS_MAX {
            return Err(format!("Number of regular expressions exceeds the limit ({PATTERNS_MAX})"));
        }
        let pattern = go_regex::compile(pattern, COMPILED_BYTES_MAX.saturating_sub(self.compiled_bytes))
            .map_err(|why| format!("Failed to compile regular expression {}: {why}", quote(pattern)))?;
        self.compiled_bytes += pattern.compiled_bytes;
        self.weight_bytes += pattern.weight_bytes();
        Ok(pattern)
    }
}

/// Adds the field with this name to a path, and returns its shape; `None` if there is no such field.
fn enter_field(fields: &'static [Field], name: &[u8], path: &mut Vec<Step>) -> Option<&'static Shape> {
    let field = fields.iter().find(|field| field.is_filtered && field.name.as_bytes() == name)?;
    path.push(Step::Field(field.name));
    Some(&field.shape)
}

/// A selector as error texts show it: its parts joined by dots, however they were written.
fn quoted_selector(parts: &[Vec<u8>]) -> String {
    quote(parts.join(&b'.'))
}
