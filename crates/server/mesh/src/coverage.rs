//! Finds a permission or a route that never applies, because an earlier one takes all its requests and decides
//! differently.
//!
//! It reports only what is certain. Most regular expressions can't be compared, and several rules together may cover one
//! that none of them covers alone.

use std::cell::LazyCell;
use std::collections::BTreeSet;

use quorate_filter::{Budget, Pattern};

use crate::context::Checked;
use crate::model::{Comparison, HttpMatch, Permission, PermissionMatch, Router, Test};

/// Only this many rules are compared with all later ones, so that the work grows in proportion to the entry.
const COMPARED_MAX: usize = 256;
/// What the regular expressions of one list may cost: a few milliseconds.
const STEPS_MAX: u64 = 1_000_000;

pub(crate) fn check_permissions(permissions: &[Permission]) -> Checked {
    let rule = |it: &Permission| (Requests::of_permission(&it.http.clone().unwrap_or_default()), it.allows());
    check("Permissions", &Vec::from_iter(permissions.iter().map(rule)))
}

pub(crate) fn check_routes(router: &Router) -> Checked {
    let all = HttpMatch::default();
    let rules = router.routes.iter().map(|it| (Requests::of_route(it.http().unwrap_or(&all)), &it.destination));
    check("Route", &Vec::from_iter(rules))
}

/// Each rule comes with what it decides.
fn check(list: &str, rules: &[(Requests, impl PartialEq)]) -> Checked {
    let mut budget = Budget::of(STEPS_MAX);
    for (first, (wide, decision)) in rules.iter().enumerate().take(COMPARED_MAX) {
        let pattern = LazyCell::new(|| match &wide.rest {
            Rest::Regex(regex) => Pattern::parse(&format!("^(?:{regex})$")).ok(),
            _ => None,
        });
        let mut matches = |path: &str| pattern.as_ref().is_some_and(|it| it.matches(path, &mut budget) == Ok(true));
        for (later, (narrow, other)) in rules.iter().enumerate().skip(first + 1) {
            if wide.covers(narrow, &mut matches) && other != decision {
                return Err(format!(
                    "{list}[{later}] can never apply, because {list}[{first}] takes all its requests; put it first"
                )
                .into());
            }
        }
    }
    Ok(())
}

/// The requests that a rule takes.
struct Requests {
    /// How all their paths begin.
    start: String,
    rest: Rest,
    ignores_case: bool,
    /// Empty for all.
    methods: BTreeSet<String>,
    /// What holds for their headers and parameters, with a text for each fact.
    facts: BTreeSet<String>,
}

/// What follows the start of a path.
#[derive(PartialEq)]
enum Rest {
    Nothing,
    Anything,
    /// The whole path matches this.
    Regex(String),
}

impl Requests {
    fn of_permission(http: &PermissionMatch) -> Self {
        let headers = http.headers.iter().flat_map(|it| facts(&it.name.to_ascii_lowercase(), it.test(), it.invert));
        Self::new(http.path(), &http.methods, headers.collect())
    }

    fn of_route(http: &HttpMatch) -> Self {
        let headers = http.headers.iter().flat_map(|it| facts(&it.name.to_ascii_lowercase(), it.test(), it.invert));
        let parameters = http.query_parameters.iter().flat_map(|it| facts(&format!("?{}", it.name), it.test(), false));
        Self::new(http.path_with_case(), &http.methods, headers.chain(parameters).collect())
    }

    fn new(path: Option<Test>, methods: &[String], facts: BTreeSet<String>) -> Self {
        let Test { comparison, operand, ignores_case } = path.unwrap_or_else(|| Test::new(Comparison::Prefix, "/"));
        let (start, rest) = match comparison {
            Comparison::Regex => split(&operand),
            Comparison::Exact => (&*operand, Rest::Nothing),
            _ => (&*operand, Rest::Anything),
        };
        let start = if start.is_empty() { "/" } else { start }.to_owned();
        Self { start, rest, ignores_case, methods: methods.iter().cloned().collect(), facts }
    }

    /// `matches` says whether the regular expression of `self` matches a path.
    fn covers(&self, other: &Self, matches: &mut impl FnMut(&str) -> bool) -> bool {
        let has_start = other.start.get(..self.start.len()).is_some_and(|start| match self.ignores_case {
            true => start.eq_ignore_ascii_case(&self.start),
            false => start == self.start && (!other.ignores_case || start == "/"),
        });
        let has_methods =
            self.methods.is_empty() || !other.methods.is_empty() && other.methods.is_subset(&self.methods);
        let is_one_path = other.rest == Rest::Nothing;
        has_start
            && has_methods
            && self.facts.is_subset(&other.facts)
            && match &self.rest {
                Rest::Anything => true,
                Rest::Nothing => is_one_path && other.start.len() == self.start.len(),
                regex => *regex == other.rest || is_one_path && !other.ignores_case && matches(&other.start),
            }
    }
}

/// What a condition says about a header or a parameter. One that passes a test is also present.
fn facts(name: &str, test: Option<Test>, is_inverted: bool) -> Vec<String> {
    let fact = |test: Option<Test>| format!("{name} {is_inverted} {test:?}");
    if is_inverted { vec![fact(test)] } else { vec![fact(test), fact(None)] }
}

/// Splits a regular expression into the plain text at its start, and the rest.
fn split(regex: &str) -> (&str, Rest) {
    let inner = regex.trim_start_matches('^').trim_end_matches('$');
    let (start, rest) = inner.split_at(inner.find(|it| r"\.+*?()[]{}^$".contains(it)).unwrap_or(inner.len()));
    let unknown = Rest::Regex(regex.to_owned());
    match rest {
        _ if regex.contains('|') => ("", unknown),
        "" => (start, Rest::Nothing),
        ".*" => (start, Rest::Anything),
        // These make the last character optional.
        _ if rest.starts_with(['?', '*', '{']) => (start.strip_suffix(|_| true).unwrap_or_default(), unknown),
        _ => (start, unknown),
    }
}
