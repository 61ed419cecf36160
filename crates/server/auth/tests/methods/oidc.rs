//! Logins with a browser.

use std::sync::Arc;
use std::time::Duration;

use quorate_auth::{Error, Meta, Method, Started};
use serde_json::{Value, json};

use crate::world::{ISSUER, NOW_S, Signer, World, expect, with};

const REDIRECT: &str = "http://localhost:8550/oidc/callback";

fn config() -> Value {
    json!({
        "OIDCDiscoveryURL": ISSUER,
        "OIDCClientID": "us",
        "OIDCClientSecret": "s:cret",
        "OIDCScopes": ["groups"],
        "AllowedRedirectURIs": [REDIRECT, "https://ui.example/callback"],
        "JWTSupportedAlgs": ["EdDSA"],
        "ClaimMappings": { "team": "team" },
    })
}

fn world() -> (Arc<World>, Method) {
    let world = World::new();
    world.answer(&format!("{ISSUER}/user"), 200, json!({ "sub": "kim", "team": "web" }));
    let method = world.method("oidc", &config()).unwrap();
    (world, method)
}

async fn start(method: &Method, redirect_uri: &str) -> Result<String, Error> {
    method
        .start_oidc(Started { redirect_uri, client_nonce: "mine", meta: &Meta::from([("a".into(), "b".into())]) })
        .await
}

fn parameter<'a>(url: &'a str, name: &str) -> &'a str {
    url.split(['?', '&']).find_map(|field| field.strip_prefix(name)?.strip_prefix('=')).unwrap()
}

/// Starts a login, lets the provider issue an ID token with these changes, and returns the state.
async fn authorize(world: &World, method: &Method, changes: Value) -> String {
    let url = start(method, REDIRECT).await.unwrap();
    let claims =
        json!({ "iss": ISSUER, "aud": "us", "sub": "kim", "exp": NOW_S + 9, "nonce": parameter(&url, "nonce") });
    let tokens = json!({ "id_token": Signer(1).sign(&with(claims, changes)), "access_token": "access" });
    world.answer(&format!("{ISSUER}/token"), 200, tokens);
    parameter(&url, "state").to_owned()
}

#[tokio::test]
async fn a_code_is_exchanged_once_for_the_claims_and_the_user_info() {
    let (world, method) = world();
    let state = authorize(&world, &method, json!({})).await;
    let (identity, meta) = method.finish_oidc(&state, "c&de", "mine").await.unwrap();
    assert_eq!((identity.variable("value.team"), &*meta["a"]), (Some("web"), "b"));
    expect(method.finish_oidc(&state, "c&de", "mine").await, "Expired or missing OAuth state.");
    let [.., exchange, user] = &world.requests.lock().unwrap()[..] else { panic!("two requests") };
    assert_eq!(exchange.headers()["Authorization"], "Basic dXM6cyUzQWNyZXQ=");
    let redirect = "http%3A%2F%2Flocalhost%3A8550%2Foidc%2Fcallback";
    assert_eq!(*exchange.body(), format!("code=c%26de&grant_type=authorization_code&redirect_uri={redirect}"));
    assert_eq!(user.headers()["Authorization"], "Bearer access");
}

#[tokio::test]
async fn what_belongs_to_a_different_login_client_or_user_does_not_count() {
    let (world, method) = world();
    for (changes, client_nonce, words) in [
        (json!({}), "", "ClientNonce"),
        (json!({ "nonce": "older" }), "mine", "Invalid ID token nonce."),
        (json!({ "nonce": null }), "mine", "Invalid ID token nonce."),
        (json!({ "aud": "them" }), "mine", r#"expected audience "us""#),
    ] {
        let state = authorize(&world, &method, changes).await;
        expect(method.finish_oidc(&state, "code", client_nonce).await, words);
    }
    let state = authorize(&world, &method, json!({ "sub": "lee" })).await;
    assert_eq!(method.finish_oidc(&state, "code", "mine").await.unwrap().0.variable("value.team"), Some(""));
    expect(method.verify(&Signer(1).sign(&json!({ "iss": ISSUER, "exp": NOW_S + 9 }))).await, "no bearer token");
}

#[tokio::test]
async fn a_refused_secret_is_sent_again_in_the_form_and_never_shown() {
    let (world, method) = world();
    let state = authorize(&world, &method, json!({})).await;
    world.answer(&format!("{ISSUER}/token"), 401, json!({ "error": "invalid_client", "error_description": "s:cret" }));
    let error = method.finish_oidc(&state, "code", "mine").await.unwrap_err().to_string();
    assert!(error.ends_with("401 Unauthorized (invalid_client)"), "{error}");
    assert!(world.requests.lock().unwrap().last().unwrap().body().ends_with(b"&client_id=us&client_secret=s%3Acret"));
}

#[tokio::test]
async fn the_browser_goes_only_to_allowed_places() {
    let (_, method) = world();
    for allowed in [REDIRECT, "http://localhost:1/oidc/callback", "https://ui.example/callback"] {
        assert_eq!(parameter(&start(&method, allowed).await.unwrap(), "scope"), "openid+groups");
    }
    for other in [
        "https://ui.example:444/callback",
        "https://ui.example/callback/more",
        "http://localhost:8550/other",
        "http://localhost.evil.example/oidc/callback",
        "http://localhost:8550@evil.example/oidc/callback",
    ] {
        expect(start(&method, other).await, "unauthorized redirect_uri");
    }
}

#[tokio::test(start_paused = true)]
async fn unfinished_logins_expire_and_the_oldest_make_room() {
    let (world, method) = world();
    for (later_logins, seconds, words) in [(1_023, 599, ""), (1_024, 0, "Expired"), (0, 600, "Expired")] {
        let state = authorize(&world, &method, json!({})).await;
        for _ in 0..later_logins {
            start(&method, REDIRECT).await.unwrap();
        }
        tokio::time::advance(Duration::from_secs(seconds)).await;
        expect(method.finish_oidc(&state, "code", "mine").await, words);
    }
}

#[test]
fn each_type_takes_only_its_own_settings() {
    for (kind, changes, words) in [
        ("oidc", json!({ "OIDCClientSecret": "" }), r#"'OIDCClientSecret' must be set for type "oidc""#),
        ("oidc", json!({ "BoundIssuer": ISSUER }), r#"'BoundIssuer' must not be set for type "oidc""#),
        ("jwt", json!({}), "invalid keys: AllowedRedirectURIs, OIDCClientID, OIDCClientSecret, OIDCScopes"),
    ] {
        expect(World::new().method(kind, &with(config(), changes)), words);
    }
}
