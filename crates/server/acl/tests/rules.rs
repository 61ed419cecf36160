//! Errors in rules, where we differ from Consul on purpose, and decisions against a plain model.

use proptest::prelude::*;
use quorate_acl::{Access, Authorizer, DefaultPolicy, Problem, Resource, TEXT_BYTES_MAX, parse};

fn token(policies: impl IntoIterator<Item = impl AsRef<str>>) -> Authorizer {
    let rules: Vec<_> = policies.into_iter().map(|text| parse(text.as_ref()).unwrap().rules).collect();
    Authorizer::new(&rules, DefaultPolicy::Deny)
}

#[test]
fn errors_have_a_line_and_a_column() {
    for (text, message) in [
        ("node \"a\" {\n  policy = \"list\"\n}", r#"2:12: "list" is not a valid policy here"#),
        ("{\n\"acl\": \"all\"}", r#"2:8: "all" is not a valid policy here"#),
        (r#"key "a" { polcy = "read" }"#, r#"1:5: the rule for "a" has no policy"#),
        (r#"key = "read""#, "1:7: expected a block"),
        (r#"acl { policy = "read" }"#, "1:5: expected a string, found an object"),
        (r#"key "a" {"#, r#"1:10: expected a key or "}""#),
    ] {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.starts_with(message), "{text}: {error}");
    }
}

/// The catalog takes `DB` for `db`. Consul's rules don't.
#[test]
fn a_different_spelling_gets_around_no_rule() {
    for resource in [Resource::Service, Resource::Node, Resource::Session, Resource::Query] {
        let rules = r#"KIND_prefix "" { policy = "write" } KIND "db" { policy = "deny" } KIND "Öl" { policy = "read" }
            KIND_prefix "Team-" { policy = "deny" } KIND "Team-Web" { policy = "write" }"#;
        let token = token([rules.replace("KIND", resource.word())]);
        let names = ["db", "DB", "dB", "öl", "ÖL", "team-a", "TEAM-a", "Team-Web", "Db2"];
        let written = Vec::from_iter(names.into_iter().filter(|name| token.allows(resource, Access::Write, name)));
        assert_eq!(written, ["Team-Web", "Db2"], "{resource:?}");
        assert!(token.allows(resource, Access::Read, "öl") && !token.allows(resource, Access::Read, "DB"));
        assert!(!token.allows_all_under(resource, Access::Write, "D"));
    }
    let token =
        token([r#"service "web" { policy = "write" } key_prefix "" { policy = "read" } key "a" { policy = "deny" }"#]);
    assert!(!token.allows(Resource::Service, Access::Read, "Web"));
    assert!(token.allows(Resource::Key, Access::Read, "A"));
}

#[test]
fn the_length_is_limited() {
    assert!(parse(&" ".repeat(TEXT_BYTES_MAX)).is_ok());
    assert_eq!(parse(&" ".repeat(TEXT_BYTES_MAX + 1)).unwrap_err().problem, Problem::TooLong(TEXT_BYTES_MAX + 1));
}

/// Consul's open edition grants the access without the condition.
#[test]
fn sentinel_is_refused() {
    let error = parse(r#"key "a" { policy = "write" sentinel { code = "main = false" } }"#).unwrap_err();
    assert_eq!(error.to_string(), "1:28: sentinel is not supported");
}

/// Consul lets any rule in lower case override such a `Deny`, and ignores it for resources without names.
#[test]
fn a_deny_with_capitals_always_counts() {
    let both = token([r#"key "a" { policy = "Deny" } acl = "DENY""#, r#"key "a" { policy = "read" } acl = "read""#]);
    assert!(!both.allows(Resource::Key, Access::Read, "a") && !both.allows(Resource::Acl, Access::Read, ""));
}

/// Consul refuses it.
#[test]
fn a_byte_order_mark_is_skipped() {
    for text in ["\u{feff}operator = \"read\"\r\n", "\u{feff}{\"operator\": \"read\"}"] {
        assert!(token([text]).allows(Resource::Operator, Access::Read, ""), "{text}");
    }
}

/// Consul uses whatever it has read when it meets an error or a nested list.
#[test]
fn json_is_read_to_its_end() {
    assert!(parse(r#"{"operator": "read""#).is_err() && parse(r#"{"operator": "read"}}"#).is_err());
    assert!(token([r#"{"x": [[1]], "operator": "read"}"#]).allows(Resource::Operator, Access::Read, ""));
}

/// Consul accepts this only in JSON.
#[test]
fn rules_may_be_in_a_list() {
    assert!(token([r#"key = [{ a = { policy = "read" } }]"#]).allows(Resource::Key, Access::Read, "a"));
}

/// By precedence.
const LEVELS: [&str; 4] = ["read", "list", "write", "deny"];

/// Whether it is exact, its name, and its place in [`LEVELS`].
type Rule = (bool, String, usize);

/// Any rule but an exact denial of the empty name, which is a flaw.
fn sound_rule() -> impl Strategy<Value = Rule> {
    let is_sound = |(is_exact, name, level): &Rule| !(*is_exact && name.is_empty() && LEVELS[*level] == "deny");
    (any::<bool>(), "[ab]{0,4}", 0..LEVELS.len()).prop_filter("that is a flaw", is_sound)
}

fn text((is_exact, name, level): &Rule) -> String {
    format!("key{} {name:?} {{ policy = {:?} }}", if *is_exact { "" } else { "_prefix" }, LEVELS[*level])
}

fn model_may_write(rules: &[Rule], key: &str) -> bool {
    let matching =
        rules.iter().filter(|(is_exact, name, _)| if *is_exact { key == name } else { key.starts_with(name) });
    matching.max().is_some_and(|(_, _, level)| LEVELS[*level] == "write")
}

proptest! {
    #[test]
    fn decisions_follow_the_most_specific_rule(
        rules in prop::collection::vec(sound_rule(), 0..16),
        key in "[ab]{0,5}",
    ) {
        let ours = token(rules.iter().map(text));
        prop_assert_eq!(&ours, &token(rules.iter().rev().map(text)));
        prop_assert_eq!(ours.allows(Resource::Key, Access::Write, &key), model_may_write(&rules, &key));
        // No rule has a z, so these stand for all possible keys.
        let names = rules.iter().map(|(_, name, _)| name).chain([&key]);
        let mut under = names.flat_map(|name| [name.clone(), format!("{name}z")]).filter(|name| name.starts_with(&key));
        let may_write_all = under.all(|name| model_may_write(&rules, &name));
        prop_assert_eq!(ours.allows_all_under(Resource::Key, Access::Write, &key), may_write_all);
    }
}
