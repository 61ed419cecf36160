//! An issuer of tokens, and a web on which tests decide what each URL answers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use bytes::Bytes;
use hyper::{Request, Response};
use quorate_api::client::Authorities;
use quorate_auth::{Error, Fetching, Method, Web};
use quorate_base::{Host, WallClock};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};

/// What the wall clock always says.
pub(crate) const NOW_S: i64 = 1_700_000_000;
pub(crate) const ISSUER: &str = "https://id.example";
pub(crate) const KEYS: &str = "https://id.example/keys";

pub(crate) fn encoded(bytes: impl AsRef<[u8]>) -> String {
    base64::engine::general_purpose::URL_SAFE_NO_PAD.encode(bytes)
}

/// An object with the fields of both.
pub(crate) fn with(mut object: Value, more: Value) -> Value {
    object.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    object
}

/// A key whose id is its number.
pub(crate) struct Signer(pub(crate) u8);

impl Signer {
    fn pair(&self) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&[self.0; 32]).unwrap()
    }

    pub(crate) fn jwk(&self) -> Value {
        json!({ "kty": "OKP", "crv": "Ed25519", "kid": self.0.to_string(), "x": encoded(self.pair().public_key()) })
    }

    pub(crate) fn sign(&self, claims: &Value) -> String {
        self.sign_as(&json!({ "alg": "EdDSA", "kid": self.0.to_string() }), claims)
    }

    pub(crate) fn sign_as(&self, header: &Value, claims: &Value) -> String {
        let signed = format!("{}.{}", encoded(header.to_string()), encoded(claims.to_string()));
        format!("{signed}.{}", encoded(self.pair().sign(signed.as_bytes())))
    }
}

/// URLs without an answer never answer.
#[derive(Default)]
pub(crate) struct World {
    answers: Mutex<BTreeMap<String, (u16, String)>>,
    pub(crate) requests: Mutex<Vec<Request<Bytes>>>,
}

impl World {
    /// An issuer that publishes key 1.
    pub(crate) fn new() -> Arc<Self> {
        let world = Arc::new(Self::default());
        world.publish(&[Signer(1).jwk()]);
        let discovery = json!({
            "issuer": ISSUER,
            "jwks_uri": KEYS,
            "authorization_endpoint": format!("{ISSUER}/authorize"),
            "token_endpoint": format!("{ISSUER}/token"),
            "userinfo_endpoint": format!("{ISSUER}/user"),
        });
        world.answer(&format!("{ISSUER}/.well-known/openid-configuration"), 200, discovery);
        world
    }

    /// The body of a redirect is its location.
    pub(crate) fn answer(&self, url: &str, status: u16, body: impl ToString) {
        self.answers.lock().unwrap().insert(url.to_owned(), (status, body.to_string()));
    }

    pub(crate) fn publish(&self, keys: &[Value]) {
        self.answer(KEYS, 200, json!({ "keys": keys }));
    }

    pub(crate) fn request_count(&self) -> usize {
        self.requests.lock().unwrap().len()
    }

    pub(crate) fn method(self: &Arc<Self>, kind: &str, config: &Value) -> Result<Method, Error> {
        let host = Host { wall: self.clone(), ..Host::seeded(1) };
        Method::new(kind, &config.to_string(), &host, &(self.clone() as Arc<dyn Web>))
    }

    /// A method of the type `jwt` that uses the published keys.
    pub(crate) fn jwt(self: &Arc<Self>, config: Value) -> Method {
        self.method("jwt", &with(json!({ "JWKSURL": KEYS }), config)).unwrap()
    }
}

impl WallClock for World {
    fn now_ms(&self) -> u64 {
        NOW_S as u64 * 1_000
    }
}

impl Web for World {
    fn fetch<'a>(&'a self, request: Request<Bytes>, _: &'a Authorities) -> Fetching<'a> {
        let answer = self.answers.lock().unwrap().get(&request.uri().to_string()).cloned();
        self.requests.lock().unwrap().push(request);
        Box::pin(async move {
            let Some((status, body)) = answer else { return std::future::pending().await };
            Ok(Response::builder().status(status).header("Location", &body).body(body.into()).unwrap())
        })
    }
}

/// Asserts an error with these words, or success if there are none.
#[track_caller]
pub(crate) fn expect<T>(outcome: Result<T, Error>, words: &str) {
    match outcome {
        Ok(_) => assert_eq!(words, "", "it was accepted"),
        Err(error) => assert!(!words.is_empty() && error.to_string().contains(words), "{error}; expected {words:?}"),
    }
}
