//! PKCE and client assertions, against a provider that requires and verifies both.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use hyper::{Request, Response};
use quorate_api::client::Authorities;
use quorate_auth::{Error, Fetching, Meta, Method, Started, Web};
use quorate_base::Host;
use ring::digest::{SHA256, digest};
use ring::signature::{self, RsaKeyPair, UnparsedPublicKey};
use serde_json::{Value, json};

use crate::world::{ISSUER, NOW_S, Signer, World, encoded, expect, with};

const REDIRECT: &str = "http://localhost:8550/oidc/callback";
const JWT_BEARER: &str = "urn%3Aietf%3Aparams%3Aoauth%3Aclient-assertion-type%3Ajwt-bearer";

fn pem(name: &str) -> String {
    let files = concat!(env!("CARGO_MANIFEST_DIR"), "/../../foundation/tls/testdata/files");
    std::fs::read_to_string(format!("{files}/{name}.key")).unwrap()
}

fn config(assertion: Value) -> Value {
    json!({
        "OIDCDiscoveryURL": ISSUER,
        "OIDCClientID": "us",
        "OIDCClientUsePKCE": true,
        "OIDCClientAssertion": with(json!({ "PrivateKey": { "PemKey": pem("rsa") } }), assertion),
        "AllowedRedirectURIs": [REDIRECT],
        "JWTSupportedAlgs": ["EdDSA"],
    })
}

/// A field of a form or a query, still escaped.
fn field<'a>(form: &'a str, name: &str) -> Option<&'a str> {
    form.split(['?', '&']).find_map(|field| field.strip_prefix(name)?.strip_prefix('='))
}

/// A provider with one registered client, which may use its key or its secret.
struct Provider {
    world: Arc<World>,
    public_key: Vec<u8>,
    algorithm: &'static str,
    audience: Value,
    /// The URL that each code was issued for.
    codes: Mutex<BTreeMap<String, String>>,
    assertion_ids: Mutex<BTreeSet<String>>,
}

impl Provider {
    fn new() -> Self {
        let key = quorate_tls::pem::private_key(pem("rsa").as_bytes()).unwrap();
        let public_key = RsaKeyPair::from_pkcs8(key.secret_der()).unwrap().public().as_ref().to_vec();
        let (codes, assertion_ids) = Default::default();
        Self { world: World::new(), public_key, algorithm: "RS256", audience: json!(ISSUER), codes, assertion_ids }
    }

    fn serve(self, config: &Value) -> (Arc<Self>, Method) {
        let host = Host { wall: self.world.clone(), ..Host::seeded(1) };
        let provider = Arc::new(self);
        let method = Method::new("oidc", &config.to_string(), &host, &(provider.clone() as Arc<dyn Web>)).unwrap();
        (provider, method)
    }

    /// Starts a login, issues this code for it, and returns its state.
    async fn authorize(&self, method: &Method, code: &str) -> String {
        let meta = Meta::new();
        let url = method.start_oidc(Started { redirect_uri: REDIRECT, client_nonce: "", meta: &meta }).await.unwrap();
        self.codes.lock().unwrap().insert(code.to_owned(), url.clone());
        field(&url, "state").unwrap().to_owned()
    }

    async fn log_in(&self, method: &Method) -> Result<(), Error> {
        method.finish_oidc(&self.authorize(method, "code").await, "code", "").await.map(drop)
    }

    fn exchange(&self, request: &Request<Bytes>) -> Result<Value, &'static str> {
        let form = str::from_utf8(request.body()).unwrap();
        let is_client = match (field(form, "client_assertion"), field(form, "client_secret")) {
            (Some(jwt), None) => field(form, "client_assertion_type") == Some(JWT_BEARER) && self.accepts(jwt),
            (None, Some(secret)) => secret == "hush",
            _ => false,
        };
        if !is_client || field(form, "client_id") != Some("us") || request.headers().contains_key("Authorization") {
            return Err("invalid_client");
        }
        let url = self.codes.lock().unwrap().remove(field(form, "code").unwrap()).unwrap();
        assert_eq!(url.contains("code_challenge"), form.contains("code_verifier"));
        let verifier = field(form, "code_verifier").ok_or("invalid_request")?;
        assert!((43..=128).contains(&verifier.len()) && !url.contains(verifier), "{verifier} in {url}");
        assert_eq!(field(&url, "code_challenge_method"), Some("S256"));
        if field(&url, "code_challenge").unwrap() != encoded(digest(&SHA256, verifier.as_bytes())) {
            return Err("invalid_grant");
        }
        let claims = json!({ "iss": ISSUER, "aud": "us", "exp": NOW_S + 9, "nonce": field(&url, "nonce") });
        Ok(json!({ "id_token": Signer(1).sign(&claims) }))
    }

    /// The checks of RFC 7523, section 3.
    fn accepts(&self, jwt: &str) -> bool {
        let parts: Vec<_> = jwt.split('.').map(|part| URL_SAFE_NO_PAD.decode(part).unwrap()).collect();
        let [header, claims] = [0, 1].map(|at| quorate_json::from_slice::<Value>(&parts[at]).unwrap());
        let algorithm = match self.algorithm {
            "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
            "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
            _ => &signature::RSA_PKCS1_2048_8192_SHA512,
        };
        let message = jwt.rsplit_once('.').unwrap().0;
        let id = claims["jti"].as_str().unwrap();
        let expected =
            json!({ "iss": "us", "sub": "us", "aud": self.audience, "jti": id, "iat": NOW_S, "exp": NOW_S + 300 });
        UnparsedPublicKey::new(algorithm, &self.public_key).verify(message.as_bytes(), &parts[2]).is_ok()
            && header["alg"] == self.algorithm
            && claims == expected
            && self.assertion_ids.lock().unwrap().insert(id.to_owned())
    }
}

impl Web for Provider {
    fn fetch<'a>(&'a self, request: Request<Bytes>, authorities: &'a Authorities) -> Fetching<'a> {
        if request.uri().path() != "/token" {
            return self.world.fetch(request, authorities);
        }
        let (status, body) = match self.exchange(&request) {
            Ok(tokens) => (200, tokens),
            Err(error) => (400, json!({ "error": error, "error_description": format!("{request:?}") })),
        };
        Box::pin(async move { Ok(Response::builder().status(status).body(body.to_string().into()).unwrap()) })
    }
}

#[tokio::test]
async fn each_login_brings_a_new_valid_assertion() {
    for (assertion, algorithm, audience) in [
        // What the Go client sends for unset fields.
        (json!({ "Audience": null, "KeyAlgorithm": "" }), "RS256", json!(ISSUER)),
        // A block of HCL.
        (json!({ "PrivateKey": [{ "pemkey": pem("rsa-pkcs1") }] }), "RS256", json!(ISSUER)),
        (json!({ "Audience": ["a"], "KeyAlgorithm": "RS384" }), "RS384", json!("a")),
        (json!({ "Audience": ["a", "b"], "KeyAlgorithm": "RS512" }), "RS512", json!(["a", "b"])),
    ] {
        let (provider, method) = Provider { algorithm, audience, ..Provider::new() }.serve(&config(assertion));
        provider.log_in(&method).await.unwrap();
        provider.log_in(&method).await.unwrap();
        assert_eq!(provider.assertion_ids.lock().unwrap().len(), 2);
    }
}

#[tokio::test]
async fn a_refused_assertion_fails_the_login_and_is_not_shown() {
    let mut with_other_key = Provider::new();
    // A byte of the modulus.
    with_other_key.public_key[100] ^= 1;
    for provider in [with_other_key, Provider { audience: json!("other"), ..Provider::new() }] {
        let (provider, method) = provider.serve(&config(json!({})));
        let error = provider.log_in(&method).await.unwrap_err().to_string();
        assert!(error.ends_with("oidc code: oauth2: cannot fetch token: 400 Bad Request (invalid_client)"), "{error}");
    }
}

#[tokio::test]
async fn the_code_of_a_different_login_is_not_exchanged() {
    let (provider, method) = Provider::new().serve(&config(json!({})));
    provider.authorize(&method, "theirs").await;
    let state = provider.authorize(&method, "ours").await;
    expect(method.finish_oidc(&state, "theirs", "").await, "invalid_grant");
}

#[tokio::test]
async fn pkce_works_with_a_secret_and_only_on_request() {
    for (pkce, words) in [(json!(true), ""), (json!(false), "invalid_request"), (json!(null), "invalid_request")] {
        let changes = json!({ "OIDCClientAssertion": null, "OIDCClientSecret": "hush", "OIDCClientUsePKCE": pkce });
        let (provider, method) = Provider::new().serve(&with(config(json!({})), changes));
        expect(provider.log_in(&method).await, words);
    }
}

#[test]
fn bad_settings_are_refused_without_showing_the_key() {
    let key = pem("rsa");
    let keyed = |pem: &str| config(json!({ "PrivateKey": { "PemKey": pem } }));
    let changed = |changes| with(config(json!({})), changes);
    let keys = ["rsa", "rsa1024", "p256", "encrypted"].map(pem).concat();
    for (config, words) in [
        (keyed(&pem("rsa1024")), "must be an RSA key"),
        (keyed(&pem("p256")), "must be an RSA key"),
        (keyed(&pem("encrypted")), "is encrypted"),
        (keyed(&key[..500]), "PemKey' can't be used"),
        (keyed(&key.replace('\n', "\\n")), "PemKey' can't be used"),
        (config(json!({ "PrivateKey": null })), "PemKey' must be set"),
        (config(json!({ "PrivateKey": key })), "'OIDCClientAssertion.PrivateKey' expected a map"),
        (config(json!({ "PrivateKey": { "Pem": key } })), "invalid keys: OIDCClientAssertion.PrivateKey.Pem"),
        (config(json!({ "KeyAlgorithm": key })), "must be RS256, RS384 or RS512"),
        (config(json!({ "Audience": [""] })), "an empty string"),
        (changed(json!({ "OIDCClientAssertion": key })), "'OIDCClientAssertion' expected a map"),
        (changed(json!({ "OIDCClientSecret": "hush" })), "only one of"),
        (changed(json!({ "OIDCClientUsePKCE": key })), "as bool"),
    ] {
        let error = World::new().method("oidc", &config).err().expect(words).to_string();
        assert!(error.contains(words), "{error}; expected {words:?}");
        assert!(!keys.lines().any(|line| line.len() == 64 && error.contains(line)), "{error}");
    }
}
