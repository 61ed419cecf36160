//! Each algorithm with each form of key, and the known ways of forging a token.

use quorate_auth::JWT_BYTES_MAX;
use ring::hmac;
use serde_json::{Value, json};

use crate::world::{NOW_S, Signer, World, encoded, expect};

const SUPPORTED: [&str; 4] = ["RSA-2048", "P-256", "P-384", "Ed25519"];

fn signed() -> Value {
    quorate_json::from_str(include_str!("signed.json")).unwrap()
}

#[tokio::test]
async fn a_key_verifies_what_openssl_signed_with_it_and_nothing_else() {
    let world = World::new();
    let signed = signed();
    for owner in SUPPORTED {
        world.publish(&[signed[owner]["jwk"].clone()]);
        let given =
            |form: &str| world.method("jwt", &json!({ "JWTValidationPubKeys": [signed[owner][form]] })).unwrap();
        for method in [given("pem"), given("certificate"), world.jwt(json!({}))] {
            for signer in SUPPORTED {
                for token in signed[signer]["tokens"].as_object().unwrap().values().filter_map(Value::as_str) {
                    expect(method.verify(token).await, if signer == owner { "" } else { "token signature" });
                    let changed = token.replace(&encoded(r#"{"iat":1700000000}"#), &encoded(r#"{"iat":1700000001}"#));
                    expect(method.verify(&changed).await, "token signature");
                }
            }
        }
    }
}

#[tokio::test]
async fn what_ring_lacks_is_named_and_does_not_spoil_a_key_set() {
    let world = World::new();
    let signed = signed();
    for (key, words) in [("RSA-1024", "RSA keys of 1024 bits are not supported"), ("P-521", "use P-256 or P-384")] {
        expect(world.method("jwt", &json!({ "JWTValidationPubKeys": [signed[key]["pem"]] })), words);
    }
    world.publish(&["RSA-1024", "P-521", "P-256"].map(|key| signed[key]["jwk"].clone()));
    let method = world.jwt(json!({}));
    for (key, algorithm, words) in
        [("P-256", "ES256", ""), ("P-521", "ES512", "ES512 is not supported"), ("RSA-1024", "RS256", "token signature")]
    {
        expect(method.verify(signed[key]["tokens"][algorithm].as_str().unwrap()).await, words);
    }
}

#[tokio::test]
async fn a_public_key_is_never_a_shared_secret_and_no_token_goes_unsigned() {
    let world = World::new();
    let signed = signed();
    let pem = signed["RSA-2048"]["pem"].as_str().unwrap();
    world.publish(&[signed["RSA-2048"]["jwk"].clone(), json!({ "kty": "oct", "k": encoded(pem) })]);
    let unsigned = |algorithm: Value| {
        format!("{}.{}", encoded(json!({ "alg": algorithm }).to_string()), encoded(json!({ "iat": NOW_S }).to_string()))
    };
    let shared = unsigned("HS256".into());
    let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, pem.as_bytes()), shared.as_bytes());
    for method in [world.method("jwt", &json!({ "JWTValidationPubKeys": pem })).unwrap(), world.jwt(json!({}))] {
        expect(method.verify(&format!("{shared}.{}", encoded(tag))).await, "token signature");
        for algorithm in ["none".into(), "None".into(), "RS256".into(), "".into(), Value::Null] {
            expect(method.verify(&format!("{}.", unsigned(algorithm))).await, "token signature");
        }
    }
}

#[tokio::test]
async fn the_header_cannot_choose_a_key_or_change_the_rules() {
    let world = World::new();
    let claims = json!({ "iat": NOW_S });
    world.answer("https://evil.example/", 200, json!({ "keys": [Signer(2).jwk()] }));
    let method = world.jwt(json!({}));
    for (signer, header, words) in [
        (1, json!({ "alg": "EdDSA" }), ""),
        (1, json!({ "alg": "EdDSA", "kid": "2" }), "token signature"),
        (1, json!({ "alg": "ES256", "kid": "1" }), "token signature"),
        (1, json!({ "alg": "EdDSA", "crit": ["b64"], "b64": false }), "extensions"),
        (2, json!({ "alg": "EdDSA", "kid": "1" }), "token signature"),
        (2, json!({ "alg": "EdDSA", "jwk": Signer(2).jwk(), "jku": "https://evil.example/" }), "token signature"),
    ] {
        expect(method.verify(&Signer(signer).sign_as(&header, &claims)).await, words);
    }
    let only_rsa = world.jwt(json!({ "JWTSupportedAlgs": ["RS256"] }));
    expect(only_rsa.verify(&Signer(1).sign(&claims)).await, r#"expected ["RS256"] got "EdDSA""#);
}

#[tokio::test]
async fn huge_and_malformed_tokens_are_refused_before_any_key_is_fetched() {
    let world = World::new();
    let method = world.jwt(json!({}));
    let huge = Signer(1).sign(&json!({ "iat": NOW_S, "filler": "x".repeat(JWT_BYTES_MAX) }));
    let deep = format!("{}.e30.", encoded(format!(r#"{{"alg":{}"#, "[".repeat(20_000))));
    for (token, words) in [
        (&*huge, "the limit is"),
        (&deep, "malformed"),
        ("a.b", "three parts"),
        ("a.b.c.d", "three parts"),
        ("", "missing"),
    ] {
        expect(method.verify(token).await, words);
    }
    assert_eq!(world.request_count(), 0);
}
