//! When a token is valid, and what becomes of its claims.

use quorate_auth::interpolate;
use serde_json::{Value, json};

use crate::world::{ISSUER, NOW_S, Signer, World, expect, with};

#[tokio::test]
async fn times_hold_up_to_their_leeways() {
    let world = World::new();
    let seconds = |setting: &str, seconds: i64| json!({ setting: seconds * 1_000_000_000 });
    for (config, times, words) in [
        (json!({}), &[][..], "no issue time"),
        (json!({}), &[("exp", -59)], ""),
        (json!({}), &[("exp", -60)], "(exp)"),
        (json!({}), &[("nbf", 60), ("exp", 999)], ""),
        (json!({}), &[("nbf", 61), ("exp", 999)], "(nbf)"),
        (json!({}), &[("nbf", 0), ("iat", 61)], "(iat)"),
        (json!({}), &[("iat", -209)], ""),
        (json!({}), &[("iat", -210)], "(exp)"),
        (json!({}), &[("exp", 210)], ""),
        (json!({}), &[("exp", 211)], "(nbf)"),
        (json!({ "ClockSkewLeeway": -1 }), &[("exp", 0)], "(exp)"),
        (seconds("ClockSkewLeeway", 600), &[("exp", -599)], ""),
        (seconds("ExpirationLeeway", 600), &[("iat", -659)], ""),
        (seconds("ExpirationLeeway", 600), &[("exp", -60)], "(exp)"),
        (seconds("NotBeforeLeeway", 600), &[("exp", 660)], ""),
    ] {
        let claims: Value = times.iter().map(|&(name, from_now_s)| (name, NOW_S + from_now_s)).collect();
        expect(world.jwt(config).verify(&Signer(1).sign(&claims)).await, words);
    }
    for (claims, words) in [(json!({ "iat": 1e300 }), "(nbf)"), (json!({ "exp": -1e300 }), "(exp)")] {
        expect(world.jwt(json!({})).verify(&Signer(1).sign(&claims)).await, words);
    }
}

#[tokio::test]
async fn the_token_of_a_discovered_issuer_must_name_it_and_expire() {
    let config = json!({ "OIDCDiscoveryURL": ISSUER, "JWTSupportedAlgs": ["EdDSA"], "BoundAudiences": ["us"] });
    let method = World::new().method("jwt", &config).unwrap();
    for (claims, words) in [
        (json!({}), ""),
        (json!({ "iss": "https://evil.example" }), "different provider"),
        (json!({ "sub": 7 }), "sub is not a string"),
        (json!({ "aud": "them" }), "any bound audience"),
        (json!({ "exp": NOW_S }), "expired"),
        (json!({ "exp": null, "iat": NOW_S }), "expired"),
        (json!({ "nbf": NOW_S + 61 }), "not before"),
    ] {
        let claims = with(json!({ "iss": ISSUER, "aud": ["them", "us"], "exp": NOW_S + 1 }), claims);
        expect(method.verify(&Signer(1).sign(&claims)).await, words);
    }
}

#[tokio::test]
async fn selectors_see_mapped_claims_and_no_comparison_with_a_missing_one_helps() {
    let method = World::new().jwt(json!({
        "ClaimMappings": { "/a~1b/0/team": "team", "level": "level", "email": "email" },
        "ListClaimMappings": { "groups": "groups", "level": "levels", "roles": "roles" },
    }));
    let claims = json!({ "iat": NOW_S, "a/b": [{ "team": "Web" }], "level": 2.9, "groups": ["ops", true, ""] });
    let identity = method.verify(&Signer(1).sign(&claims)).await.unwrap();
    assert!(format!("{identity:?}").contains(r#"[String("ops"), String("true")]"#), "empty items are left out");
    for (selector, holds) in [
        ("value.team == Web and value.level == 2", true),
        (r#"ops in list.groups and "true" in list.groups and 2 in list.levels"#, true),
        (r#"value.email matches "@example.com$""#, false),
        (r#"value.email != """#, false),
        ("email in value", false),
        ("email not in value or value.team == Web", true),
        (r#""email" not in value"#, true),
        (r#"not (value contains "email") and "team" in value"#, true),
        (r#""email" not in value or value.email matches "@example.com$""#, true),
        (r#""team" not in value"#, false),
        ("roles not in list and list.roles is empty", true),
        ("list.roles is not empty", false),
        ("guest not in list.roles", false),
        ("not guest in list.roles", false),
        ("roles not in list or guest not in list.roles", true),
        ("value.email != root", false),
        (r#"value.email not matches "@evil.example$""#, false),
        ("not (value.email == root or value.team == Ops)", false),
        ("not (value.email == root and value.team == Ops)", true),
    ] {
        assert_eq!(identity.matches(selector), Ok(holds), "{selector}");
    }
    assert_eq!(
        interpolate("A-${ value.team }${value.email}-$${x}", |name| identity.variable(name)).unwrap(),
        "A-web-${x}"
    );
}

#[tokio::test]
async fn a_selector_may_name_only_mapped_claims() {
    let method =
        World::new().jwt(json!({ "ClaimMappings": { "email": "email" }, "ListClaimMappings": { "g": "groups" } }));
    let identity = method.verify(&Signer(1).sign(&json!({ "iat": NOW_S, "email": "a@evil.example" }))).await.unwrap();
    for (selector, field, meant) in [
        (r#"value.emial matches "@example.com$""#, "value.emial", "value.email"),
        (r#"email in value or not value["Email"] == a"#, "value.Email", "value.email"),
        ("emial not in value", "value.emial", "value.email"),
        ("guest not in list.gruops", "list.gruops", "list.groups"),
        ("list.group is empty", "list.group", "list.groups"),
    ] {
        let message = format!("the auth method does not provide {field:?}; did you mean {meant:?}?");
        assert_eq!(identity.matches(selector), Err(message.into()));
    }
}

#[test]
fn a_comparison_that_is_the_same_for_everybody_is_refused() {
    let method =
        World::new().jwt(json!({ "ClaimMappings": { "email": "email" }, "ListClaimMappings": { "g": "groups" } }));
    for (selector, reason) in [
        (r#"value.email contains """#, "empty"),
        (r#""" not in list.groups"#, "empty"),
        (r#"value.email matches "$""#, "every text"),
        (r#"value.email == a or value.email matches "^.*$""#, "every text"),
        (r#"value.email matches "@a.test$|""#, "every text"),
        (r#"value.email != "*@outside.test""#, "wildcard"),
        (r#""guest-*" not in list.groups"#, "wildcard"),
        (r#"value.email != "eve@outside.test ""#, "space"),
        (r#"value.email not matches "@${DOMAIN}$""#, "placeholder"),
    ] {
        let outcome = method.blank_identity().matches(selector);
        assert!(outcome.as_ref().is_err_and(|error| error.to_string().contains(reason)), "{selector}: {outcome:?}");
    }
    for selector in [r#"value.email != """#, r#"value.email contains " a ""#, r#"value.email matches "^[a-z]*$""#] {
        assert!(method.blank_identity().matches(selector).is_ok(), "{selector}");
    }
}

#[test]
fn an_unknown_setting_is_refused_with_the_nearest_known_one() {
    let config = json!({ "JWKSURL": ISSUER, "BoundAudience": ["us"], "BoundClaims": { "a": "b" } });
    let error = World::new().method("jwt", &config).err().unwrap().to_string();
    assert!(error.ends_with(r#"invalid keys: BoundAudience (did you mean "BoundAudiences"?), BoundClaims"#), "{error}");
}

#[tokio::test]
async fn a_token_without_any_mapped_claim_has_empty_maps() {
    let method = World::new().jwt(json!({ "ClaimMappings": { "a": "a" }, "ListClaimMappings": { "b": "b" } }));
    let identity = method.verify(&Signer(1).sign(&json!({ "iat": NOW_S }))).await.unwrap();
    assert_eq!(identity.matches("value is empty and list is empty"), Ok(true));
    assert_eq!(identity.matches("value is not empty"), Ok(false));
}

#[test]
fn only_variables_are_filled_in_and_no_letter_turns_into_ascii() {
    let filled = |text: &str| interpolate(text, |name| (name == "name").then_some("\u{212a}im ${name}"));
    assert_eq!(filled("${name}").unwrap(), "\u{212a}im ${name}");
    for (text, words) in [
        ("a-${other}", "1:5: unknown variable accessed: other"),
        ("${name", "parse error"),
        ("${lower(name)}", "parse error"),
        (&"${name}".repeat(10_000), "would be filled in"),
    ] {
        assert!(filled(text).unwrap_err().to_string().contains(words), "{words}");
    }
}
