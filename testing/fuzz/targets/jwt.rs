//! What an auth method reads: a key set, a public key in PEM, a JWT's claims and a bind name, each on a line.
//!
//! The claims are tried as a whole token, which must be refused, and with a valid signature, which no fuzzer can guess.

#![no_main]

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::{Request, Response};
use libfuzzer_sys::fuzz_target;
use quorate_api::client::Authorities;
use quorate_auth::{Fetching, Method, Web, interpolate};
use quorate_base::Host;
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::json;

/// Answers every request with the same text.
struct Serves(String);

impl Web for Serves {
    fn fetch<'a>(&'a self, _: Request<Bytes>, _: &'a Authorities) -> Fetching<'a> {
        Box::pin(async { Ok(Response::new(self.0.clone().into())) })
    }
}

fn method(config: serde_json::Value, keys: String) -> Option<Method> {
    Method::new("jwt", &config.to_string(), &Host::seeded(1), &(Arc::new(Serves(keys)) as Arc<dyn Web>)).ok()
}

async fn run(keys: &str, pem: &str, claims: &str, bind_name: &str) {
    let pair = Ed25519KeyPair::from_seed_unchecked(&[1; 32]).unwrap();
    let signed = [r#"{"alg":"EdDSA"}"#, claims].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    let token = format!("{signed}.{}", URL_SAFE_NO_PAD.encode(pair.sign(signed.as_bytes())));
    let config = json!({
        "JWKSURL": "http://keys/",
        "ClaimMappings": { "a": "a", "/b/0/c": "c" },
        "ListClaimMappings": { "b": "b" },
    });
    let pem = format!("-----BEGIN PUBLIC KEY-----\n{pem}\n-----END PUBLIC KEY-----\n");
    let others =
        [method(config.clone(), keys.to_owned()), method(json!({ "JWTValidationPubKeys": pem }), String::new())];
    for other in others.iter().flatten() {
        let _ = (other.verify(claims).await, other.verify(&token).await);
    }
    let own = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": URL_SAFE_NO_PAD.encode(pair.public_key()) }] });
    let own = method(config, own.to_string()).unwrap();
    assert!(own.verify(claims).await.is_err());
    if let Ok(identity) = own.verify(&token).await {
        identity.matches("value.a == a or b in list.b").unwrap();
        let _ = interpolate(bind_name, |name| identity.variable(name));
    }
}

fuzz_target!(|input: &str| {
    let [keys, pem, claims, bind_name] = input.splitn(4, '\n').collect::<Vec<_>>()[..] else { return };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(run(keys, pem, claims, bind_name));
});
