//! An intention's permissions for HTTP, as one condition on a request. Envoy gets that condition, and `explain` evaluates it.
//!
//! A request can be spelled so that a proxy and the application behind it read it differently. Such a request matches
//! every denial that it might be meant for, and no permission that it might not be meant for.

use quorate_base::percent;
use quorate_filter::{Budget, Pattern};

use crate::error::InvalidEntry;
use crate::flaw::Flaw;
use crate::model::names::{is_glob, is_placeholder};
use crate::model::{Comparison, Permission, PermissionHeader, PermissionMatch, Test};

/// Any valid UTF-8. Envoy's regular expressions match nothing else.
const READABLE: &str = "(?s).*";
/// What some applications take for one slash.
const SLASHES: &str = "(?:(?:;[^/]*)?(?i:/|%2f|%5c))+";
/// A path with a segment `.` or `..` that normalisation leaves in place.
const HIDDEN_DOTS: &str =
    r"(?is).*(?:(?:/|%2f|%5c)(?:\.|%2e){1,2}(?:;|%3b|%2f|%5c).*|(?:%2f|%5c)(?:\.|%2e){1,2}(?:/.*)?)";

/// A condition on an HTTP request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// All of these hold. That is true of none.
    All(Vec<Self>),
    /// One of these holds.
    Any(Vec<Self>),
    /// This doesn't hold.
    Not(Box<Self>),
    /// The normalised path, without its query, passes a test.
    Path(Test),
    /// There is a header with this name, in lower case.
    Has(String),
    /// There is such a header, and its values, joined by commas, pass a test.
    Header(String, Test),
}

/// An HTTP request, as far as permissions look at it.
#[derive(Clone, Debug, Default)]
pub struct HttpRequest {
    path: String,
    headers: Vec<(String, String)>,
}

/// Which way to err about an ambiguous request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reading {
    Wide,
    Narrow,
}

/// When permissions allow a request. The first that matches decides. The error says why they can't be enforced.
pub(crate) fn condition(permissions: &[Permission], allows_by_default: bool) -> Result<Condition, InvalidEntry> {
    let mut rest = if allows_by_default { Condition::All(Vec::new()) } else { Condition::Any(Vec::new()) };
    for run in Permission::runs(permissions)?.into_iter().rev() {
        let reading = if run[0].allows() { Reading::Narrow } else { Reading::Wide };
        let each = run.iter().map(|permission| matches(&permission.http.clone().unwrap_or_default(), reading));
        let any = Condition::Any(each.collect::<Result<_, _>>().map_err(|flaw| flaw.to_string())?);
        rest = match reading {
            Reading::Narrow => Condition::Any(vec![any, rest]),
            Reading::Wide => Condition::All(vec![not(any), rest]),
        };
    }
    Ok(rest)
}

fn matches(http: &PermissionMatch, reading: Reading) -> Result<Condition, Flaw> {
    http.path()
        .into_iter()
        .chain(http.headers.iter().filter_map(PermissionHeader::test))
        .try_for_each(|it| it.check())?;
    let mut all = Vec::from_iter(http.path().map(|test| path(test, reading)));
    all.extend(http.headers.iter().map(|wanted| header(wanted, reading)));
    if !http.methods.is_empty() {
        let is = |method: &String| Condition::Header(":method".into(), Test::new(Comparison::Exact, method));
        all.push(Condition::Any(http.methods.iter().map(is).collect()));
    }
    Ok(Condition::All(all))
}

fn path(test: Test, reading: Reading) -> Condition {
    let regex = |text: &str| Condition::Path(Test::new(Comparison::Regex, text));
    let is_ambiguous = Condition::Any(vec![regex(HIDDEN_DOTS), not(regex(READABLE))]);
    // A stored denial may have a `*` or an `{id}`, which its author took for a wildcard.
    let meant = Vec::from_iter(test.operand.split('/').map(|it| if is_placeholder(it) { "*" } else { it })).join("/");
    let literal = || Vec::from_iter(meant.split('*').map(any_spelling)).join("(?s:.*)");
    let respelled = match (reading, test.comparison) {
        (Reading::Narrow, _) => return Condition::All(vec![Condition::Path(test), not(is_ambiguous)]),
        (Reading::Wide, Comparison::Exact) => regex(&format!("{}(?:;[^/]*)?", literal())),
        (Reading::Wide, Comparison::Prefix) => regex(&format!("{}{READABLE}", literal())),
        (Reading::Wide, _) if is_glob(&meant) => Condition::Any(vec![regex(&literal()), Condition::Path(test)]),
        (Reading::Wide, _) => Condition::Path(test),
    };
    Condition::Any(vec![respelled, is_ambiguous])
}

fn header(wanted: &PermissionHeader, reading: Reading) -> Condition {
    let name = wanted.name.to_ascii_lowercase();
    let has = Condition::Has(name.clone());
    let Some(test) = wanted.test() else { return if wanted.invert { not(has) } else { has } };
    match (reading, wanted.invert) {
        (Reading::Narrow, false) => Condition::Header(name, test),
        (Reading::Narrow, true) => Condition::All(vec![has, not(any_value(&name, &test))]),
        (Reading::Wide, false) => any_value(&name, &test),
        (Reading::Wide, true) => not(Condition::Header(name, test)),
    }
}

/// Holds if any value of a repeated header may pass the test.
fn any_value(name: &str, test: &Test) -> Condition {
    use Comparison::{Contains, Exact, Prefix, Regex, Suffix};
    let with = |comparison, operand| Condition::Header(name.into(), Test { comparison, operand, ..*test });
    let text = &test.operand;
    let mut any = vec![with(test.comparison, text.clone())];
    match test.comparison {
        Exact => any.extend([
            with(Prefix, format!("{text},")),
            with(Suffix, format!(",{text}")),
            with(Contains, format!(",{text},")),
        ]),
        Prefix => any.push(with(Contains, format!(",{text}"))),
        Suffix => any.push(with(Contains, format!("{text},"))),
        Contains => {}
        Regex => any.extend([
            with(Regex, any_item(text)),
            Condition::All(vec![Condition::Has(name.into()), not(with(Regex, READABLE.into()))]),
        ]),
    }
    Condition::Any(any)
}

fn not(condition: Condition) -> Condition {
    Condition::Not(Box::new(condition))
}

/// A regular expression for a path, in which each character may be percent-encoded.
fn any_spelling(path: &str) -> String {
    let decoded = String::from_utf8(percent::decode_leniently(path.as_bytes()));
    let spellings = |character: char| {
        let encoded = character.to_string().bytes().map(|byte| format!("%{byte:02x}")).collect::<Vec<_>>().concat();
        if character == '/' { SLASHES.into() } else { format!("(?:\\x{{{:x}}}|(?i:{encoded}))", character as u32) }
    };
    decoded.as_deref().unwrap_or(path).chars().map(spellings).collect::<Vec<String>>().concat()
}

/// A regular expression for a list in which any item matches. With anchors inside it, any list may.
fn any_item(regex: &str) -> String {
    let inner = regex.strip_prefix('^').unwrap_or(regex);
    let inner = inner.strip_suffix('$').filter(|rest| !rest.ends_with('\\')).unwrap_or(inner);
    let has_anchors = ["^", "$", "\\A", "\\z"].iter().any(|anchor| inner.replace("[^", "").contains(anchor));
    if has_anchors { "(?s).*,.*".into() } else { format!("(?s:.*,)?(?:{inner})(?s:,.*)?") }
}

impl Test {
    fn passes(&self, text: &str, budget: &mut Budget) -> Result<bool, InvalidEntry> {
        let folded = |text: &str| if self.ignores_case { text.to_ascii_lowercase() } else { text.to_owned() };
        let operand = folded(&self.operand);
        Ok(match self.comparison {
            Comparison::Exact => folded(text) == operand,
            Comparison::Prefix => folded(text).starts_with(&operand),
            Comparison::Suffix => folded(text).ends_with(&operand),
            Comparison::Contains => folded(text).contains(&operand),
            Comparison::Regex => {
                let whole = Pattern::parse(&format!("^(?:{})$", self.operand))?;
                whole.matches(text, budget).map_err(|error| error.to_string())?
            }
        })
    }
}

impl Condition {
    /// Whether it holds for a request. Fails if that takes more than the budget.
    pub fn holds(&self, request: &HttpRequest, budget: &mut Budget) -> Result<bool, InvalidEntry> {
        let mut each = |parts: &[Self]| parts.iter().map(|it| it.holds(request, budget)).collect::<Result<Vec<_>, _>>();
        match self {
            Self::All(parts) => Ok(!each(parts)?.contains(&false)),
            Self::Any(parts) => Ok(each(parts)?.contains(&true)),
            Self::Not(part) => Ok(!part.holds(request, budget)?),
            Self::Path(test) => test.passes(&request.path, budget),
            Self::Has(name) => Ok(request.header(name).is_some()),
            Self::Header(name, test) => request.header(name).map_or(Ok(false), |value| test.passes(&value, budget)),
        }
    }
}

impl HttpRequest {
    /// A request as Envoy sees it with the default normalisation.
    pub fn new(method: &str, target: &str, headers: impl IntoIterator<Item = (String, String)>) -> Self {
        let headers = headers.into_iter().chain([(":method".to_owned(), method.to_owned())]).collect();
        Self { path: normalized(target.split(['?', '#']).next().unwrap_or_default()), headers }
    }

    fn header(&self, name: &str) -> Option<String> {
        let named = self.headers.iter().filter(|(other, _)| other.eq_ignore_ascii_case(name));
        let values = Vec::from_iter(named.map(|(_, value)| value.as_str()));
        (!values.is_empty()).then(|| values.join(","))
    }
}

/// Decodes unreserved characters and resolves dot segments, as in RFC 3986. A backslash counts as a slash.
fn normalized(path: &str) -> String {
    let mut pieces = path.split('%');
    let mut decoded = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let escape = piece.get(..2).map(|digits| percent::decode_leniently(format!("%{digits}").as_bytes()));
        match escape.as_deref() {
            Some(&[byte]) if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) => {
                decoded.push(byte.into());
                decoded.push_str(&piece[2..]);
            }
            _ => decoded.extend(["%", piece]),
        }
    }
    let mut kept = Vec::new();
    let mut segments = decoded.split(['/', '\\']).skip(1).peekable();
    while let Some(segment) = segments.next() {
        if segment == ".." {
            kept.pop();
        }
        match segment {
            "." | ".." => kept.extend(segments.peek().is_none().then_some("")),
            _ => kept.push(segment),
        }
    }
    format!("/{}", kept.join("/"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn permission(action: &str, http: &Value) -> Permission {
        Permission::from_api(&json!({"Action": action, "HTTP": http}))
    }

    fn allows(action: &str, http: &Value, path: &str, values: &[&str]) -> bool {
        let condition = condition(&[permission(action, http)], action == "deny").unwrap();
        let request = HttpRequest::new("GET", path, values.iter().map(|it| ("Role".to_owned(), (*it).to_owned())));
        condition.holds(&request, &mut Budget::default()).unwrap()
    }

    #[test]
    fn no_spelling_of_a_path_evades_a_denial() {
        let admin = json!({"PathPrefix": "/admin/"});
        for path in
            ["/x/../admin/", "/%61dmin/a", "//admin/", "/admin%2Fa", "/admin;x/a", "/x/..;/admin/", "/x%2f../admin/"]
        {
            assert!(!allows("deny", &admin, path, &[]), "{path}");
        }
        for path in ["/", "/administrator", "/files/a%2Fb", "/x//y", "/?/admin/"] {
            assert!(allows("deny", &admin, path, &[]), "{path}");
        }
    }

    #[test]
    fn a_stored_wildcard_denies_what_it_was_meant_to_and_allows_nothing() {
        let admin = json!({"PathExact": "/admin/*"});
        assert!(!allows("deny", &admin, "/admin/users", &[]) && allows("deny", &admin, "/shop", &[]));
        assert!(!allows("allow", &admin, "/admin/users", &[]));
    }

    #[test]
    fn a_stored_placeholder_or_glob_denies_what_it_was_meant_to() {
        for admin in [json!({"PathExact": "/admin/{id}"}), json!({"PathRegex": "/admin/*"})] {
            assert!(!allows("deny", &admin, "/admin/7", &[]) && allows("deny", &admin, "/shop", &[]), "{admin}");
        }
    }

    #[test]
    fn reserved_characters_may_be_encoded() {
        for (denied, path) in [("/jobs:delete", "/jobs%3Adelete"), ("/café", "/caf%C3%a9"), ("/%40a", "/@a")] {
            assert!(!allows("deny", &json!({"PathExact": denied}), path, &[]), "{path}");
        }
    }

    #[test]
    fn anchors_do_not_hide_a_second_value() {
        for regex in ["^guest$", "^a$|^guest$"] {
            let role = json!({"Header": [{"Name": "role", "Regex": regex}]});
            assert!(
                !allows("deny", &role, "/", &["staff", "guest"]) && allows("deny", &role, "/", &["staff"]),
                "{regex}"
            );
        }
    }

    #[test]
    fn no_path_leaves_what_is_allowed() {
        let public = json!({"PathPrefix": "/public/"});
        let paths = ["/public/a%2Fb", "/public/../admin", "/public/..%2fadmin", "/public/%2e%2e;/admin"];
        assert_eq!(paths.map(|path| allows("allow", &public, path, &[])), [true, false, false, false]);
    }

    #[test]
    fn a_repeated_or_missing_header_evades_nothing() {
        let role = |invert| json!({"Header": [{"Name": "ROLE", "Exact": "guest", "Invert": invert}]});
        let values: [&[&str]; 4] = [&[], &["guest"], &["staff"], &["staff", "guest"]];
        assert_eq!(values.map(|it| allows("deny", &role(false), "/", it)), [true, false, true, false]);
        assert_eq!(values.map(|it| allows("deny", &role(true), "/", it)), [false, true, false, false]);
        assert_eq!(values.map(|it| allows("allow", &role(false), "/", it)), [false, true, false, false]);
        assert_eq!(values.map(|it| allows("allow", &role(true), "/", it)), [false, false, true, false]);
    }

    #[test]
    fn what_envoy_would_reject_is_refused() {
        assert!(condition(&[permission("deny", &json!({"PathRegex": "("}))], true).is_err());
        let alternating = ["allow", "deny"].repeat(13).into_iter().map(|it| permission(it, &Value::Null));
        assert!(condition(&Vec::from_iter(alternating), true).is_err());
    }
}
