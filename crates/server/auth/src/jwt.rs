//! Verifies JWTs: first the algorithm, then the signature, then the claims.

use std::sync::Arc;

use quorate_base::Host;
use tokio::sync::Semaphore;

use crate::claims::Claims;
use crate::error::Error;
use crate::key::Key;
use crate::provider::{Location, Provider};
use crate::settings::JwtSettings;
use crate::token::Token;

/// How many threads verify the signatures of one auth method. One manages thousands of logins per second.
const THREADS_MAX: usize = 1;

/// The keys that tokens may be signed with.
pub(crate) enum Keys {
    Given(Arc<[Key]>),
    Published(Arc<Provider>),
}

/// Verifies the tokens of one auth method.
pub(crate) struct Verifier {
    pub(crate) settings: JwtSettings,
    pub(crate) keys: Keys,
    host: Host,
    threads: Arc<Semaphore>,
}

impl Verifier {
    pub(crate) fn new(settings: JwtSettings, keys: Keys, host: Host) -> Self {
        Self { settings, keys, host, threads: Arc::new(Semaphore::new(THREADS_MAX)) }
    }

    /// The claims of a token that is signed by one of the keys, valid now, and meant for us.
    pub(crate) async fn verify(&self, text: &str) -> Result<Claims, Error> {
        if text.is_empty() {
            return Err("missing jwt".into());
        }
        let (malformed, unsigned) = self.introductions();
        let token = Arc::new(Token::parse(text).map_err(|problem| format!("{malformed}{problem}"))?);
        self.check_algorithm(&token.algorithm).map_err(|problem| format!("error validating signature: {problem}"))?;
        self.check_signature(&token).await.map_err(|problem| format!("{unsigned}{problem}"))?;
        let claims = Claims::parse(&token.payload)?;
        let now_s = (self.host.wall.now_ms() / 1_000) as i64;
        match self.location() {
            Some(Location::Issuer(issuer)) => claims.check_id_token(&self.settings, issuer, now_s)?,
            _ => claims.check(&self.settings, now_s)?,
        }
        Ok(claims)
    }

    fn location(&self) -> Option<&Location> {
        match &self.keys {
            Keys::Given(_) => None,
            Keys::Published(provider) => Some(&provider.location),
        }
    }

    /// How Consul's errors about a malformed token and about a wrong signature start.
    fn introductions(&self) -> (&'static str, &'static str) {
        match self.location() {
            None => ("error parsing token: ", ""),
            Some(Location::Set(_)) => ("error verifying token: oidc: malformed jwt: ", "error verifying token: "),
            Some(Location::Issuer(_)) => (
                "error validating signature: oidc: malformed jwt: ",
                "error validating signature: failed to verify signature: ",
            ),
        }
    }

    fn check_algorithm(&self, algorithm: &str) -> Result<(), Error> {
        let mut allowed: Vec<&str> = self.settings.algorithms.iter().map(String::as_str).collect();
        if allowed.is_empty() && matches!(self.location(), Some(Location::Issuer(_))) {
            allowed.push("RS256");
        }
        if !allowed.is_empty() && !allowed.contains(&algorithm) {
            let both = format!("expected [\"{}\"] got {algorithm:?}", allowed.join("\" \""));
            return Err(format!("oidc: id token signed with unsupported algorithm, {both}").into());
        }
        match algorithm {
            "ES512" => Err("ES512 is not supported; sign with ES256, ES384, EdDSA or RSA".into()),
            _ => Ok(()),
        }
    }

    async fn check_signature(&self, token: &Arc<Token>) -> Result<(), Error> {
        let provider = match &self.keys {
            Keys::Given(keys) if self.is_signed(token, keys).await => return Ok(()),
            Keys::Given(_) => return Err("no known key successfully validated the token signature".into()),
            Keys::Published(provider) => provider,
        };
        let seen = provider.current().await;
        if self.is_signed(token, &seen.keys).await {
            return Ok(());
        }
        let newer = provider.newer_than(&seen).await;
        if !Arc::ptr_eq(&seen.keys, &newer.keys) && self.is_signed(token, &newer.keys).await {
            return Ok(());
        }
        Err(newer.failure.clone().unwrap_or_else(|| "failed to verify id token signature".into()))
    }

    /// Tries the keys on a different thread, so that a flood of tokens delays no heartbeat.
    async fn is_signed(&self, token: &Arc<Token>, keys: &Arc<[Key]>) -> bool {
        let permit = self.threads.clone().acquire_owned().await;
        let token = token.clone();
        let keys = keys.clone();
        let verified = self.host.offload(move || {
            let _permit = permit;
            keys.iter().any(|key| key.has_signed(&token))
        });
        verified.await.unwrap_or(false)
    }
}
