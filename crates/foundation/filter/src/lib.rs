//! The `filter` parameter: a boolean expression that selects results.
//!
//! `Service.Meta["version"] == "2" and not (Checks.Status != passing)`
//!
//! A filter is parsed by `grammar` to an `expression`, checked against the [`Schema`] of the endpoint's results by
//! `compile`, and run as a `predicate` over results, which expose their fields through [`Select`]. The language, its
//! error texts and its quirks are those of Consul 1.13.9 (go-bexpr 0.1.2):
//!
//! - A comparison on a list of records holds if it holds for any of them, even with `!=`; on an empty list it never
//!   holds.
//! - If a map lacks the key, `!=`, `not in`, `is empty`, `matches` and `not matches` hold.
//! - Only lists and maps can be `empty`.
//!
//! Everything here is pure.
//!
//! **Limits.** [`TEXT_BYTES_MAX`] for the text, 64 levels of nesting, 32 patterns, [`COMPILED_BYTES_MAX`] for all
//! compiled patterns together, and a [`Budget`] for the cost of one query: patterns run in time linear in the text
//! *and* in their own size, so a short filter could otherwise take arbitrarily long on a long text.

mod access;
mod budget;
mod compile;
mod endpoints;
mod error;
mod expression;
mod go_regex;
mod go_text;
mod grammar;
mod predicate;
mod select;
mod syntax_error;
#[cfg(test)]
mod tests;

pub use endpoints::{
    AGENT_MEMBERS, CATALOG_NODE, CATALOG_NODES, CATALOG_SERVICE, HEALTH_CHECKS, HEALTH_SERVICE, INTENTIONS,
    JWT_IDENTITY, NO_FIELDS, SERVICE_ACCOUNT_IDENTITY, SERVICE_DEFAULTS, Schema, UI_NODES,
};

use std::sync::Arc;

pub use budget::{Budget, OverBudget};
pub use compile::COMPILED_BYTES_MAX;
pub use error::FilterError;
pub use expression::literal;
pub use select::{FieldValue, Records, Select};

use predicate::{Missing, Predicate};
use syntax_error::invalid_encoding;

/// The longest filter: as long as the target of a request may be.
pub const TEXT_BYTES_MAX: usize = 64 * 1024;

/// A filter, ready to run over results of its schema. Clones share the compiled form.
#[derive(Clone, Debug)]
pub struct Filter {
    predicate: Arc<Predicate>,
    weight_bytes: usize,
}

impl Filter {
    /// Whether a text may contain patterns, which take up to about 10 ms to compile.
    pub fn may_have_patterns(text: &[u8]) -> bool {
        memchr::memmem::find(text, b"matches").is_some()
    }

    /// Whether a filter with this text may take long even on a single element: it has patterns, or many terms.
    pub fn may_be_slow(text: &[u8]) -> bool {
        /// Room for some twenty terms, each of which reads its field once.
        const QUICK_BYTES_MAX: usize = 256;
        text.len() > QUICK_BYTES_MAX || Self::may_have_patterns(text)
    }

    /// Parses a filter from a decoded query parameter. An empty text matches everything.
    pub fn parse(text: impl AsRef<[u8]>, schema: &Schema) -> Result<Self, FilterError> {
        Self::parse_with(text.as_ref(), schema, |_, _| Ok(()))
    }

    /// Like [`Self::parse`], for decisions about access. Refuses a comparison that is the same for everybody, such as
    /// `contains ""`, `matches "$"` or `!= "*@example.com"`.
    pub fn parse_for_access(text: &str, schema: &Schema) -> Result<Self, FilterError> {
        Self::parse_with(text.as_bytes(), schema, access::check)
    }

    fn parse_with(bytes: &[u8], schema: &Schema, check: compile::Check) -> Result<Self, FilterError> {
        if bytes.len() > TEXT_BYTES_MAX {
            let reason = format!("Filter of {} bytes exceeds the limit of {TEXT_BYTES_MAX} bytes", bytes.len());
            return Err(FilterError::syntax(TEXT_BYTES_MAX, reason));
        }
        if bytes.is_empty() {
            return Ok(Self { predicate: Arc::new(Predicate::All(Vec::new())), weight_bytes: 0 });
        }
        let text = std::str::from_utf8(bytes).map_err(|error| invalid_encoding(bytes, error.valid_up_to()))?;
        let expression = grammar::parse(text)?;
        let compiled = compile::compile(&expression, schema, check)?;
        Ok(Self { predicate: Arc::new(compiled.predicate), weight_bytes: text.len() + compiled.weight_bytes })
    }

    /// Whether a result matches. Fails if that would take more than the remaining budget.
    pub fn matches(&self, result: &impl Select, budget: &mut Budget) -> Result<bool, OverBudget> {
        self.predicate.holds(result, Missing::AsInConsul, budget)
    }

    /// Like [`Self::matches`], for decisions about access. A comparison with a value that its map lacks never helps a
    /// result to match, negated or not. `is empty`, and `in` on the map itself, are how to ask for a missing value.
    pub fn matches_for_certain(&self, result: &impl Select, budget: &mut Budget) -> Result<bool, OverBudget> {
        self.predicate.holds(result, Missing::Yields(false), budget)
    }

    /// The keys that it looks for in the maps at the top of a result, each with its map's name: `("Meta", "a")` for both
    /// `Meta.a == 1` and `a in Meta`.
    pub fn keys(&self) -> Vec<(&'static str, String)> {
        let mut keys = Vec::new();
        self.predicate.collect_keys(&mut keys);
        keys
    }

    /// Roughly how many bytes the filter takes, including what its patterns need while they run.
    pub fn weight_bytes(&self) -> usize {
        self.weight_bytes
    }
}

/// A single regular expression in Go's syntax.
#[derive(Clone, Debug)]
pub struct Pattern(go_regex::Pattern);

impl Pattern {
    /// Compiles an expression. Errors are in Go's words.
    pub fn parse(text: &str) -> Result<Self, String> {
        go_regex::compile(text.as_bytes(), COMPILED_BYTES_MAX).map(Self).map_err(|error| error.to_string())
    }

    /// Like [`Self::parse`], for [`Self::groups`]. The caller must bound [`Self::weight_bytes_with_groups`].
    pub fn parse_with_groups(text: &str) -> Result<Self, String> {
        let compiled = go_regex::compile_with(go_regex::Groups::Captured, text.as_bytes(), COMPILED_BYTES_MAX);
        compiled.map(Self).map_err(|error| error.to_string())
    }

    /// Refuses an expression that works here, but that Go can't compile. It must have been parsed, which bounds the work.
    pub fn check_for_go(text: &str) -> Result<(), String> {
        go_regex::check_names_of_go(text).map_err(|error| error.to_string())
    }

    /// Whether it matches anywhere in a text.
    pub fn matches(&self, text: &str, budget: &mut Budget) -> Result<bool, OverBudget> {
        self.0.matches(text.as_bytes(), budget)
    }

    /// The first match in a text, followed by its groups; nothing if there is no match. A group that took no part in
    /// the match is empty. There is no budget, so the caller must bound the text.
    pub fn groups<'t>(&self, text: &'t str) -> Vec<&'t str> {
        let Some(groups) = self.0.regex.captures(text.as_bytes()) else { return Vec::new() };
        groups.iter().map(|group| group.and_then(|group| text.get(group.range())).unwrap_or("")).collect()
    }

    /// How many texts [`Self::groups`] returns if there is a match.
    pub fn group_count(&self) -> usize {
        self.0.regex.captures_len()
    }

    /// Roughly how many bytes it takes while it finds groups. The time for that grows in proportion.
    pub fn weight_bytes_with_groups(&self) -> usize {
        self.0.weight_bytes() + self.0.compiled_bytes * self.0.regex.captures_len()
    }
}
