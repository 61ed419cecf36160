//! The conditions that routes and permissions put on a request.

use super::names::{
    check_regex, header, header_value, parameter, path_regex, permission_path, regex, route_path, text,
};
use super::record::record;
use crate::flaw::Flaw;
use crate::shape::Shape::{List, Upper};

record! {
    /// The requests that a route takes. All conditions must hold.
    pub struct HttpMatch {
        path_exact: String = if_set("PathExact").checked(route_path),
        path_prefix: String = if_set("PathPrefix").checked(route_path),
        path_regex: String = if_set("PathRegex").checked(path_regex),
        /// Whether the case of the path makes no difference.
        case_insensitive: bool = if_set("CaseInsensitive"),
        headers: Vec<HeaderMatch> = if_set("Header"),
        query_parameters: Vec<QueryMatch> = if_set("QueryParam"),
        methods: Vec<String> = if_set("Methods").stored_as(List(&Upper)),
    }

    /// A route's condition on a header.
    pub struct HeaderMatch {
        name: String = always("Name").checked(header),
        present: bool = if_set("Present"),
        exact: String = if_set("Exact").checked(header_value),
        prefix: String = if_set("Prefix").checked(text),
        suffix: String = if_set("Suffix").checked(text),
        regex: String = if_set("Regex").checked(regex),
        invert: bool = if_set("Invert"),
    }

    /// A route's condition on a query parameter.
    pub struct QueryMatch {
        name: String = always("Name").checked(parameter),
        present: bool = if_set("Present"),
        exact: String = if_set("Exact").checked(text),
        regex: String = if_set("Regex").checked(regex),
    }

    /// The requests that a permission is about. All conditions must hold.
    pub struct PermissionMatch {
        path_exact: String = if_set("PathExact").checked(permission_path),
        path_prefix: String = if_set("PathPrefix").checked(permission_path),
        path_regex: String = if_set("PathRegex").checked(path_regex),
        headers: Vec<PermissionHeader> = if_set("Header"),
        methods: Vec<String> = if_set("Methods").stored_as(List(&Upper)),
    }

    /// A permission's condition on a header.
    pub struct PermissionHeader {
        name: String = always("Name").checked(header),
        present: bool = if_set("Present"),
        exact: String = if_set("Exact").checked(header_value),
        prefix: String = if_set("Prefix").checked(text),
        suffix: String = if_set("Suffix").checked(text),
        contains: String = if_set("Contains").checked(text),
        regex: String = if_set("Regex").checked(regex),
        invert: bool = if_set("Invert"),
        ignore_case: bool = if_set("IgnoreCase"),
    }
}

/// A test of a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Test {
    /// How the text is compared.
    pub comparison: Comparison,
    /// What it is compared with.
    pub operand: String,
    /// Whether the case of ASCII letters makes no difference. Regular expressions ignore this.
    pub ignores_case: bool,
}

/// How a text is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// It is equal.
    Exact,
    /// It starts with the operand.
    Prefix,
    /// It ends with the operand.
    Suffix,
    /// It contains the operand.
    Contains,
    /// All of it matches a regular expression.
    Regex,
}

impl Test {
    /// A test in which case matters.
    pub fn new(comparison: Comparison, operand: &str) -> Self {
        Self { comparison, operand: operand.into(), ignores_case: false }
    }

    /// Fails for a regular expression that Envoy would reject. Only a stored entry can have one.
    pub fn check(&self) -> Result<(), Flaw> {
        if self.comparison == Comparison::Regex { check_regex(&self.operand) } else { Ok(()) }
    }
}

impl HttpMatch {
    /// The test of the path, with `CaseInsensitive`. Envoy and gRPC leave case to a regular expression itself.
    pub fn path_with_case(&self) -> Option<Test> {
        self.path().map(|test| match test.comparison {
            Comparison::Regex if self.case_insensitive => Test { operand: format!("(?i){}", test.operand), ..test },
            _ => Test { ignores_case: self.case_insensitive, ..test },
        })
    }
}

/// A record with several fields for a test, of which a valid one sets at most one.
pub(crate) trait Tested {
    /// The tests that are set.
    fn tests(&self) -> Vec<Test>;
}

macro_rules! tested {
    ($($record:ident.$method:ident { $($field:ident: $comparison:ident),* } $(ignoring case if $flag:ident)?;)*) => {$(
        impl Tested for $record {
            fn tests(&self) -> Vec<Test> {
                let given = [$((Comparison::$comparison, &self.$field)),*].into_iter().filter(|it| !it.1.is_empty());
                let tests = given.map(|(comparison, operand)| Test::new(comparison, operand));
                tests$(.map(|test| Test { ignores_case: self.$flag, ..test }))?.collect()
            }
        }

        impl $record {
            /// Its test, unless any text will do.
            pub fn $method(&self) -> Option<Test> {
                self.tests().into_iter().next()
            }
        }
    )*};
}

tested! {
    HttpMatch.path { path_exact: Exact, path_prefix: Prefix, path_regex: Regex };
    HeaderMatch.test { exact: Exact, prefix: Prefix, suffix: Suffix, regex: Regex };
    QueryMatch.test { exact: Exact, regex: Regex };
    PermissionMatch.path { path_exact: Exact, path_prefix: Prefix, path_regex: Regex };
    PermissionHeader.test { exact: Exact, prefix: Prefix, suffix: Suffix, contains: Contains, regex: Regex }
        ignoring case if ignore_case;
}
