//! Checks the conditions on a request, in a route or a permission.

use std::collections::BTreeSet;

use quorate_base::spelling::did_you_mean;

use super::parts::{METHODS, each};
use crate::context::{Checked, ensure};
use crate::model::{Comparison, HttpMatch, PermissionMatch, Tested};

const HEADER_TESTS: &str = "Present, Exact, Prefix, Suffix, or Regex";

/// An error continues the name of the route.
pub(super) fn of_route(http: &HttpMatch) -> Checked {
    path(http, ' ')?;
    each(&http.headers, " Header[#] ", &|it| {
        named(&it.name, usize::from(it.present) + it.tests().len(), HEADER_TESTS)
    })?;
    each(&http.query_parameters, " QueryParam[#] ", &|it| {
        named(&it.name, usize::from(it.present) + it.tests().len(), "Present, Exact, or Regex")
    })?;
    methods(&http.methods, ' ')
}

/// An error continues the path of the permission's `HTTP`.
pub(super) fn of_permission(http: &PermissionMatch) -> Checked {
    path(http, '.')?;
    each(&http.headers, ".Header[#] ", &|it| {
        ensure!(!it.ignore_case || it.regex.is_empty(), "IgnoreCase does not apply to Regex; start that with (?i)");
        named(&it.name, usize::from(it.present) + it.tests().len(), HEADER_TESTS)
    })?;
    methods(&http.methods, '.')
}

/// In errors, `dot` precedes the names of fields.
fn path(http: &impl Tested, dot: char) -> Checked {
    let tests = http.tests();
    for test in tests.iter().filter(|test| test.comparison != Comparison::Regex) {
        let name = if test.comparison == Comparison::Exact { "PathExact" } else { "PathPrefix" };
        ensure!(test.operand.starts_with('/'), "{dot}{name} doesn't start with '/': {:?}", test.operand);
    }
    ensure!(tests.len() <= 1, " should only contain at most one of PathExact, PathPrefix, or PathRegex");
    Ok(())
}

fn named(name: &str, tests: usize, choices: &str) -> Checked {
    ensure!(!name.is_empty(), "missing required Name field");
    ensure!(tests == 1, "should only contain one of {choices}");
    Ok(())
}

fn methods(methods: &[String], dot: char) -> Checked {
    let mut seen = BTreeSet::new();
    for method in methods {
        ensure!(
            METHODS.contains(&method.as_str()),
            "{dot}Methods contains an invalid method {method:?}{}",
            did_you_mean(method, METHODS)
        );
        ensure!(seen.insert(method), "{dot}Methods contains {method:?} more than once");
    }
    Ok(())
}
