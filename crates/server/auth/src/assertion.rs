//! Client assertions (RFC 7523, section 2.2): a signed JWT proves to an OIDC provider who we are, in place of a secret.
//!
//! No error repeats a setting, because the private key may have been pasted into the wrong one.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_base::Host;
use ring::rand::SystemRandom;
use ring::signature::{RSA_PKCS1_SHA256, RSA_PKCS1_SHA384, RSA_PKCS1_SHA512, RsaEncoding, RsaKeyPair};
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use crate::error::Error;

pub(crate) const ASSERTION_TYPE: &str = "urn:ietf:params:oauth:client-assertion-type:jwt-bearer";

/// How long an assertion is valid. It is used immediately, but the provider's clock may be ahead.
const LIFE_S: u64 = 5 * 60;
/// How many threads sign for one auth method. Anybody can cause a signature, which takes a few milliseconds.
const THREADS_MAX: usize = 1;

/// Signs the assertions of one client.
pub(crate) struct AssertionSigner {
    key: Arc<RsaKeyPair>,
    algorithm: &'static str,
    padding: &'static dyn RsaEncoding,
    audience: Value,
    threads: Arc<Semaphore>,
}

impl AssertionSigner {
    /// Checks the settings. Without `audiences`, assertions are addressed to the issuer.
    pub(crate) fn new(pem: &str, algorithm: &str, audiences: &[String], issuer: &str) -> Result<Self, Error> {
        let (algorithm, padding): (_, &'static dyn RsaEncoding) = match algorithm {
            "" | "RS256" => ("RS256", &RSA_PKCS1_SHA256),
            "RS384" => ("RS384", &RSA_PKCS1_SHA384),
            "RS512" => ("RS512", &RSA_PKCS1_SHA512),
            _ => return Err("'OIDCClientAssertion.KeyAlgorithm' must be RS256, RS384 or RS512".into()),
        };
        if audiences.iter().any(String::is_empty) {
            return Err("'OIDCClientAssertion.Audience' must not contain an empty string".into());
        }
        let audience = match audiences {
            [] => json!(issuer),
            [only] => json!(only),
            several => json!(several),
        };
        let key = rsa_key(pem).map_err(|problem| format!("'OIDCClientAssertion.PrivateKey.PemKey' {problem}"))?;
        Ok(Self { key: Arc::new(key), algorithm, padding, audience, threads: Arc::new(Semaphore::new(THREADS_MAX)) })
    }

    /// Signs on a different thread, so that a flood of logins delays no heartbeat. Providers accept each `id` once.
    pub(crate) async fn sign(&self, client_id: &str, id: &str, host: &Host) -> Result<String, Error> {
        let permit = self.threads.clone().acquire_owned().await;
        let now_s = host.wall.now_ms() / 1_000;
        let header = json!({ "alg": self.algorithm, "typ": "JWT" });
        let claims = json!({
            "iss": client_id, "sub": client_id, "aud": self.audience, "jti": id, "iat": now_s, "exp": now_s + LIFE_S,
        });
        let message = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let key = self.key.clone();
        let padding = self.padding;
        let signed = host.offload(move || {
            let _permit = permit;
            let mut signature = vec![0; key.public().modulus_len()];
            // ring asks for a generator, but these signatures are deterministic.
            key.sign(padding, &SystemRandom::new(), message.as_bytes(), &mut signature).ok()?;
            Some(format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature)))
        });
        signed.await.flatten().ok_or_else(|| "the client assertion can't be signed".into())
    }
}

fn rsa_key(pem: &str) -> Result<RsaKeyPair, Error> {
    if pem.is_empty() {
        return Err("must be set".into());
    }
    let key = quorate_tls::pem::private_key(pem.as_bytes()).map_err(|problem| format!("can't be used: {problem}"))?;
    let pair = RsaKeyPair::from_pkcs8(key.secret_der()).or_else(|_| RsaKeyPair::from_der(key.secret_der()));
    pair.map_err(|_| "must be an RSA key of 2048, 3072 or 4096 bits, with an exponent of at least 65537".into())
}
