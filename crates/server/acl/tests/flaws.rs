//! A policy with a part that doesn't do what it says is refused when it is written, and fails closed if it is stored.

use proptest::prelude::*;
use quorate_acl::Access::{Read, Write};
use quorate_acl::DefaultPolicy::{Allow, Deny};
use quorate_acl::Resource::{Intention, Key, Mesh, Node, Operator, Service};
use quorate_acl::{Authorizer, DefaultPolicy, Resource, check, management_rules, parse};

fn token(policies: &[&str], default: DefaultPolicy) -> Authorizer {
    let rules: Vec<_> = policies.iter().map(|text| parse(text).unwrap().rules).collect();
    Authorizer::new(&rules, default)
}

#[test]
fn a_flaw_is_refused_with_its_line_and_the_nearest_name() {
    for (text, message) in [
        ("\nkey_prefx \"a\" { policy = \"deny\" }", r#"2:1: "key_prefx" is unknown here; did you mean "key_prefix"?"#),
        (
            r#"{"keyPrefix": {"a": {"policy": "deny"}}}"#,
            r#"1:2: "keyPrefix" is unknown here; did you mean "key_prefix"?"#,
        ),
        (r#"key "a" { polcy = "deny" }"#, r#"1:11: "polcy" is unknown here; did you mean "policy"?"#),
        (
            r#"service "a" { policy = "read" intention = "deny" }"#,
            r#"1:31: "intention" is unknown here; did you mean "intentions"?"#,
        ),
        (r#"node "a" { policy = "read" intentions = "deny" }"#, r#"1:28: "intentions" is unknown here"#),
        (r#"intention "a" { policy = "deny" }"#, r#"1:1: "intention" is unknown here"#),
        (r#"operater = "deny""#, r#"1:1: "operater" is unknown here; did you mean "operator"?"#),
        (r#"identity "a" { polcy = "read" }"#, r#"1:16: "polcy" is unknown here; did you mean "policy"?"#),
        (r#"key "a" { policy = "Write" }"#, r#"1:20: levels are in lower case; write "write""#),
        (r#"service "a" { policy = "Read" }"#, r#"1:24: levels are in lower case; write "read""#),
        (r#"acl = "WRITE""#, r#"1:7: levels are in lower case; write "write""#),
        (r#"acl = "deny" acl = "read""#, r#"1:14: "acl" is set twice, to different levels"#),
        (r#"acl = "deny" acl = """#, r#"1:14: "acl" is set twice, to different levels"#),
        (r#"key "a" { policy = "deny" policy = "read" }"#, r#"1:27: "policy" is set twice, to different levels"#),
        (
            r#"key { policy = "deny" }"#,
            r#"1:7: this rule has no name; one for all names looks like key_prefix "" { policy = "read" }"#,
        ),
        (
            r#"key "secret/*" { policy = "deny" }"#,
            r#"1:5: the rule for "secret/*" would not match what it seems to: * is not a wildcard; use a _prefix rule without it"#,
        ),
        (
            r#"key_prefix "/secret/" { policy = "deny" }"#,
            r#"1:12: the rule for "/secret/" would not match what it seems to: keys don't begin with a slash"#,
        ),
        (
            r#"node "db " { policy = "deny" }"#,
            r#"1:6: the rule for "db " would not match what it seems to: it begins or ends with a space"#,
        ),
        (
            r#"key "secret/" { policy = "deny" }"#,
            r#"1:5: the rule for "secret/" would not match what it seems to: it denies only this very name; use a _prefix rule"#,
        ),
        (
            r#"key_prefix "${env}" { policy = "deny" }"#,
            r#"1:12: the rule for "${env}" would not match what it seems to: it has a placeholder that nothing has filled in"#,
        ),
        (
            r#"namespace "default" { key "a" { policy = "deny" } }"#,
            r#"1:1: only Consul Enterprise has "namespace"; move the rules out of this block"#,
        ),
        (
            r#"partition_prefix "" { peering = "read" mesh = "deny" }"#,
            r#"1:1: only Consul Enterprise has "partition_prefix"; move the rules out of this block"#,
        ),
    ] {
        assert_eq!(check(text).map_err(|error| error.to_string()), Err(message.to_owned()), "{text}");
    }
}

#[test]
fn every_keyword_is_refused_if_a_letter_is_missing() {
    let text = management_rules();
    assert_eq!(check(&text), Ok(()));
    for (at, _) in text.match_indices(|letter: char| letter.is_ascii_lowercase() || letter == '_') {
        let misspelt = format!("{}{}", &text[..at], &text[at + 1..]);
        assert!(check(&misspelt).is_err(), "{misspelt}");
    }
}

#[test]
fn what_the_tools_around_consul_write_is_accepted() {
    for text in [
        // consul-k8s, and the built-in policies of Consul 1.17.
        r#"identity_prefix "" { policy = "write" intentions = "write" }"#,
        r#"peering = "read" partition_prefix "" { peering = "read" }"#,
        r#"acl = "write" mesh = "write" acl = "write""#,
        // Go's structs as JSON.
        r#"{"Operator": "", "ACL": null, "Service": {"web": {"Policy": "read", "Intentions": ""}}}"#,
        r#"key "a" { policy = "Deny" } key "b" { policy = "Read" }"#,
    ] {
        assert_eq!(check(text), Ok(()), "{text}");
        assert_eq!(parse(text).unwrap().flaw, None, "{text}");
    }
}

#[test]
fn a_stored_flaw_takes_away_what_it_may_have_meant_and_nothing_else() {
    let broad = management_rules();
    for (flawed, resource, access, name) in [
        (r#"key_prefx "secret/" { policy = "deny" }"#, Key, Read, "secret/a"),
        (r#"{"keys": [{"secret/": [{"policy": "DENY"}]}]}"#, Key, Read, "secret/a"),
        (r#"key_prefx "secret/" { policy = "read" }"#, Key, Write, "secret/a"),
        (r#"secrets "secret/" { policy = "deny" }"#, Key, Read, "secret/a"),
        (r#"secrets "node" { policy = "deny" }"#, Key, Read, "node/a"),
        (r#"key "a" { policy = "read" polcy = "deny" }"#, Key, Read, "a"),
        (r#"key "a" { policy = "deny" policy = "read" }"#, Key, Read, "a"),
        (r#"service "db" { policy = "read" intention = "deny" }"#, Intention, Read, "db"),
        (r#"servce "db" { policy = "deny" }"#, Service, Read, "db"),
        (r#"node { policy = "deny" }"#, Node, Read, "n"),
        (r#"node_prefix "*" { policy = "deny" }"#, Node, Read, "n"),
        (r#"key "secret/*" { policy = "deny" }"#, Key, Read, "secret/a"),
        (r#"key "secret/" { policy = "deny" }"#, Key, Read, "secret/a"),
        (r#"node "" { policy = "deny" }"#, Node, Read, "n"),
        ("key_prefix \"\u{200b}secret/\" { policy = \"deny\" }", Key, Read, "secret/a"),
        (r#"key_prefix "/secret/" { policy = "read" }"#, Key, Write, "secret/a"),
        (r#"service "db " { policy = "write" intentions = "deny" }"#, Intention, Read, "db"),
        (r#"operater = "deny""#, Operator, Read, ""),
        (r#"operator_prefix "" { policy = "deny" }"#, Operator, Read, ""),
        (r#"mesh = "deny" mesh = "read""#, Mesh, Read, ""),
        (r#"partition "default" { namespace_prefix "" { key_prefix "s" { policy = "deny" } } }"#, Key, Read, "s/a"),
        (r#"namespace "default" { operator = "deny" }"#, Operator, Read, ""),
    ] {
        assert!(parse(flawed).unwrap().flaw.is_some(), "{flawed}");
        for token in [token(&[&broad, flawed], Deny), token(&[flawed], Allow)] {
            assert!(!token.allows(resource, access, name), "{flawed}");
            assert!(token.allows(Key, Write, "public") && token.allows(Service, Write, "web"), "{flawed}");
        }
    }
}

#[test]
fn a_stored_wildcard_grants_nothing_and_locks_nobody_out() {
    assert!(!token(&[r#"key "app/*" { policy = "write" }"#], Deny).allows(Key, Read, "app/a"));
    assert!(token(&[r#"service "*-db" { policy = "deny" }"#], Allow).allows(Service, Write, "web"));
}

#[test]
fn a_stored_flaw_grants_nothing() {
    let flawed = r#"key_prefx "" { policy = "write" } namespace "default" { service_prefix "" { policy = "read" } }"#;
    assert!(Resource::ALL.into_iter().all(|resource| !token(&[flawed], Deny).allows_any(resource, Read)));
    assert!(!token(&[flawed], Allow).grants_all(Service, Read));
}

#[test]
fn a_limit_is_among_the_rules_that_explain_a_refusal() {
    let rules = parse(r#"key_prefx "secret/" { policy = "read" }"#).unwrap().rules;
    let shown = |access| Vec::from_iter(rules.limiting(Key, access, b"secret/a").iter().map(ToString::to_string));
    assert!(shown(Read).is_empty());
    assert_eq!(
        shown(Write),
        [r#"key_prefix "secret/" { policy = "read" } # assumed for a part of the policy that is not valid"#]
    );
}

fn policy(keywords: [&'static str; 2]) -> impl Strategy<Value = String> {
    let level = prop::sample::select(vec!["read", "write", "deny"]);
    let rule = (prop::sample::select(keywords.to_vec()), "[ab]{0,3}", level)
        .prop_filter("that is a flaw", |(keyword, name, level)| (*keyword, &**name, *level) != ("service", "", "deny"))
        .prop_map(|(keyword, name, level)| format!("{keyword} {name:?} {{ policy = {level:?} }}\n"));
    prop::collection::vec(rule, 0..6).prop_map(|rules| rules.concat())
}

proptest! {
    #[test]
    fn a_token_gets_only_what_it_gets_with_and_without_the_flawed_rules(
        sound in policy(["service", "service_prefix"]),
        meant in policy(["service", "service_prefix"]),
        default in prop::sample::select(vec![Allow, Deny]),
        name in "[ab]{0,4}",
    ) {
        let ours = token(&[&sound, &format!("namespace \"default\" {{\n{meant}}}")], default);
        let written_out = token(&[&ours.to_text()], default);
        for (resource, access) in [(Service, Read), (Service, Write), (Intention, Read), (Intention, Write)] {
            let allows = |token: &Authorizer| token.allows(resource, access, &name);
            let is_due = allows(&token(&[&sound], default)) && allows(&token(&[&sound, &meant], default));
            prop_assert_eq!(allows(&ours), is_due);
            prop_assert_eq!(allows(&written_out), is_due);
        }
    }
}

#[test]
fn a_comment_ends_at_a_carriage_return() {
    assert!(
        !token(&["# Secrets\rkey_prefix \"secret/\" { policy = \"deny\" }\r"], Allow).allows(Key, Read, "secret/a")
    );
}
