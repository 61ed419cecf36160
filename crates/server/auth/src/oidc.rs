//! Logging in with a browser: the authorization code flow of OpenID Connect Core 1.0, section 3.1.
//!
//! [`Oidc::start`] gives the URL for the browser and remembers the attempt under a random *state*. The provider sends
//! the browser back with that state and a code, which [`Oidc::finish`] exchanges for an ID token. Attempts are kept in
//! memory only, and each can be finished once.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use base64::Engine as _;
use bytes::Bytes;
use hyper::Response;
use quorate_base::panics::OrAbort as _;
use quorate_state::SecretDigest;
use serde::Deserialize;
use serde_json::{Map, Value};
use tokio::time::Instant;

use crate::assertion::ASSERTION_TYPE;
use crate::claims::Claims;
use crate::error::Error;
use crate::identity::Identity;
use crate::jwt::Verifier;
use crate::pkce::CodeVerifier;
use crate::provider::{Discovery, Provider};
use crate::remote::Call;
use crate::settings::OidcClient;
use crate::url::{form, form_escaped, is_same_redirect};

/// How long somebody may take to log in at the provider: as in Consul.
const ATTEMPT_LIFE: Duration = Duration::from_secs(10 * 60);
/// How many unfinished attempts an auth method remembers. Beyond that it forgets the oldest, so that a flood does no
/// harm once it is over.
const ATTEMPTS_MAX: usize = 1_024;

/// What a client wants noted in the description of its token.
pub type Meta = BTreeMap<String, String>;

/// What a client says when it starts to log in.
pub struct Started<'a> {
    /// Where the provider sends the browser afterwards.
    pub redirect_uri: &'a str,
    /// A secret that the client must repeat when it finishes; may be empty.
    pub client_nonce: &'a str,
    /// Given back when it finishes. The caller bounds its size.
    pub meta: &'a Meta,
}

/// A login that has been started.
struct Attempt {
    state: SecretDigest,
    client_nonce: SecretDigest,
    /// What the ID token must repeat.
    nonce: String,
    /// `None` without PKCE.
    code_verifier: Option<CodeVerifier>,
    redirect_uri: String,
    meta: Meta,
    started: Instant,
}

/// What a provider gives for a code.
#[derive(Deserialize)]
struct Tokens {
    id_token: Option<String>,
    access_token: Option<String>,
}

/// One client of one provider.
pub(crate) struct Oidc {
    client: OidcClient,
    provider: Arc<Provider>,
    pub(crate) verifier: Verifier,
    /// The oldest first.
    attempts: Mutex<VecDeque<Attempt>>,
}

impl Oidc {
    pub(crate) fn new(client: OidcClient, provider: Arc<Provider>, verifier: Verifier) -> Self {
        Self { client, provider, verifier, attempts: Mutex::default() }
    }

    /// Starts an attempt, and returns the URL for the browser.
    pub(crate) async fn start(&self, started: Started<'_>) -> Result<String, Error> {
        let Started { redirect_uri, client_nonce, meta } = started;
        if redirect_uri.is_empty() {
            return Err("missing redirect_uri".into());
        }
        if !self.client.redirects.iter().any(|allowed| is_same_redirect(redirect_uri, allowed)) {
            return Err(format!("unauthorized redirect_uri: {redirect_uri}").into());
        }
        let endpoint = self.discovery().await?.authorization_endpoint;
        let state = self.random_text();
        let nonce = self.random_text();
        let code_verifier = self.client.uses_pkce.then(|| CodeVerifier::new(self.random_bytes()));
        let query = self.query(redirect_uri, &state, &nonce, code_verifier.as_ref());
        let mut attempts = self.attempts();
        if attempts.len() >= ATTEMPTS_MAX {
            attempts.pop_front();
        }
        attempts.push_back(Attempt {
            state: SecretDigest::of(&state),
            client_nonce: SecretDigest::of(client_nonce),
            nonce,
            code_verifier,
            redirect_uri: redirect_uri.to_owned(),
            meta: meta.clone(),
            started: Instant::now(),
        });
        Ok(format!("{endpoint}{}{query}", if endpoint.contains('?') { '&' } else { '?' }))
    }

    /// Finishes an attempt.
    pub(crate) async fn finish(&self, state: &str, code: &str, client_nonce: &str) -> Result<(Identity, Meta), Error> {
        let failed = |problem: &str| Error::Refused(format!("Provider login failed: {problem}"));
        if code.is_empty() {
            return Err(failed("OAuth code parameter not provided"));
        }
        let attempt = self.take(state).ok_or_else(|| failed("Expired or missing OAuth state."))?;
        if attempt.client_nonce != SecretDigest::of(client_nonce) {
            return Err(failed("ClientNonce is not the one that this login was started with"));
        }
        let discovery = self.discovery().await?;
        let tokens = self.exchange(&discovery, code, &attempt).await;
        let tokens = tokens.map_err(|problem| failed(&format!("Error exchanging oidc code: {problem}")))?;
        let identity = self.identity(&discovery, tokens, &attempt.nonce).await;
        Ok((identity.map_err(|problem| format!("Token verification failed: {problem}"))?, attempt.meta))
    }

    /// The attempts that have not expired.
    fn attempts(&self) -> MutexGuard<'_, VecDeque<Attempt>> {
        let mut attempts = self.attempts.lock().or_abort();
        let expired = attempts.partition_point(|attempt| attempt.started.elapsed() >= ATTEMPT_LIFE);
        attempts.drain(..expired);
        attempts
    }

    fn take(&self, state: &str) -> Option<Attempt> {
        let state = SecretDigest::of(state);
        let mut attempts = self.attempts();
        let position = attempts.iter().position(|attempt| attempt.state == state)?;
        attempts.remove(position)
    }

    fn random_bytes<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.provider.remote.host.random.fill(&mut bytes);
        bytes
    }

    /// 160 random bits.
    fn random_text(&self) -> String {
        quorate_base::hex(&self.random_bytes::<20>())
    }

    fn query(&self, redirect_uri: &str, state: &str, nonce: &str, code_verifier: Option<&CodeVerifier>) -> String {
        let challenge = code_verifier.map(CodeVerifier::challenge);
        let scopes = [&["openid".to_owned()], &self.client.scopes[..]].concat().join(" ");
        let acr_values = self.client.acr_values.join(" ");
        let mut fields = vec![
            ("acr_values", &acr_values[..]),
            ("client_id", &self.client.id),
            ("nonce", nonce),
            ("redirect_uri", redirect_uri),
            ("response_type", "code"),
            ("scope", &scopes),
            ("state", state),
        ];
        if let Some(challenge) = &challenge {
            fields.extend([("code_challenge", &challenge[..]), ("code_challenge_method", "S256")]);
        }
        fields.retain(|(_, value)| !value.is_empty());
        form(&fields)
    }

    async fn discovery(&self) -> Result<Discovery, Error> {
        let mut published = self.provider.current().await;
        if published.discovery.is_none() {
            published = self.provider.newer_than(&published).await;
        }
        let failure = published.failure.as_ref().map(Error::to_string).unwrap_or_default();
        published.discovery.clone().ok_or_else(|| format!("error creating provider: {failure}").into())
    }

    /// Posts a form with our credential. Providers want a secret either in a header or in the form (RFC 6749, section
    /// 2.3.1), and what they publish about that is unreliable. So both are tried.
    async fn post_as_client(&self, url: &str, fields: &[(&str, &str)]) -> Result<Response<Bytes>, Error> {
        let OidcClient { id, secret, signer, .. } = &self.client;
        let post = |authorization, credential: &[(&str, &str)]| {
            let body = Some(("application/x-www-form-urlencoded", form(&[fields, credential].concat())));
            self.provider.remote.call(Call { url, authorization, body })
        };
        if let Some(signer) = signer {
            let jwt = signer.sign(id, &self.random_text(), &self.provider.remote.host).await?;
            let credential =
                [("client_id", &id[..]), ("client_assertion_type", ASSERTION_TYPE), ("client_assertion", &jwt)];
            return post(None, &credential).await;
        }
        let basic = base64::engine::general_purpose::STANDARD.encode([id, secret].map(|it| form_escaped(it)).join(":"));
        let answer = post(Some(format!("Basic {basic}")), &[]).await?;
        if answer.status().is_client_error() {
            return post(None, &[("client_id", &id[..]), ("client_secret", &secret[..])]).await;
        }
        Ok(answer)
    }

    /// Exchanges a code for tokens.
    async fn exchange(&self, discovery: &Discovery, code: &str, attempt: &Attempt) -> Result<Tokens, Error> {
        let url = &discovery.token_endpoint;
        let redirect_uri = &attempt.redirect_uri[..];
        let mut fields = vec![("code", code), ("grant_type", "authorization_code"), ("redirect_uri", redirect_uri)];
        fields.extend(attempt.code_verifier.as_ref().map(|verifier| ("code_verifier", verifier.exposed())));
        let answer = self.post_as_client(url, &fields).await?;
        if !answer.status().is_success() {
            // Only the code of the error: its description might repeat our secret.
            let body: Value = quorate_json::from_slice(answer.body()).unwrap_or_default();
            let error = body["error"].as_str().map(|error| format!(" ({error})")).unwrap_or_default();
            return Err(format!("oauth2: cannot fetch token: {}{error}", answer.status()).into());
        }
        quorate_json::from_slice(answer.body()).map_err(|_| format!("{url}: the answer is malformed").into())
    }

    async fn identity(&self, discovery: &Discovery, tokens: Tokens, nonce: &str) -> Result<Identity, Error> {
        let mut claims = self.verifier.verify(&tokens.id_token.ok_or("No id_token found in response.")?).await?;
        if !claims.audiences.contains(&self.client.id) {
            let both = format!("expected audience {:?} got {:?}", self.client.id, claims.audiences);
            return Err(format!("error validating signature: oidc: {both}").into());
        }
        if claims.all.remove("nonce").is_none_or(|claimed| claimed != nonce) {
            return Err("Invalid ID token nonce.".into());
        }
        if let (Some(url), Some(access_token)) = (&discovery.userinfo_endpoint, &tokens.access_token) {
            match self.user_info(url, access_token, &claims).await {
                Ok(more) => claims.all.extend(more),
                Err(problem) => tracing::warn!(error = %problem, "can't read the user info of an OIDC login"),
            }
        }
        if self.client.is_verbose {
            let claims = Value::Object(claims.all.clone());
            tracing::debug!(%claims, "OIDC provider response");
        }
        claims.identity(&self.verifier.settings)
    }

    /// More claims about the same user. Many providers list groups only here.
    async fn user_info(&self, url: &str, access_token: &str, claims: &Claims) -> Result<Map<String, Value>, Error> {
        let authorization = Some(format!("Bearer {access_token}"));
        let answer = self.provider.remote.call(Call { url, authorization, body: None }).await?;
        if !answer.status().is_success() {
            return Err(format!("{url}: {}", answer.status()).into());
        }
        let more: Map<String, Value> =
            quorate_json::from_slice(answer.body()).map_err(|_| format!("{url}: the answer is not a JSON object"))?;
        if more.get("sub").is_some_and(|subject| subject != claims.text("sub")) {
            return Err(format!("{url}: the answer is about a different user").into());
        }
        Ok(more)
    }
}
