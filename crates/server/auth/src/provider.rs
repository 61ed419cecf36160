//! Fetches and caches what a provider publishes: its keys and, for OIDC, its endpoints.
//!
//! They are fetched at the first login, when they are old, and when no key fits a token, since providers rotate their
//! keys. Anybody can send such a token, so the rate of fetches is limited. While the provider can't be reached, the
//! last keys stay in use.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use serde::Deserialize;
use tokio::time::Instant;

use crate::error::Error;
use crate::key::Key;
use crate::remote::Remote;

/// How long keys are used without asking again, and so how long a withdrawn key still works.
const AGE_MAX: Duration = Duration::from_secs(5 * 60);
/// The average time between fetches, at least.
const FETCH_INTERVAL: Duration = Duration::from_secs(5);
/// How many fetches may follow each other immediately.
const FETCH_BURST: u32 = 10;

/// Where a provider publishes its keys.
pub(crate) enum Location {
    /// The URL of its key set.
    Set(String),
    /// Its issuer URL, for discovery.
    Issuer(String),
}

/// A provider's discovery document (OpenID Connect Discovery 1.0, section 3).
#[derive(Clone, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Discovery {
    pub(crate) issuer: String,
    jwks_uri: String,
    pub(crate) authorization_endpoint: String,
    pub(crate) token_endpoint: String,
    pub(crate) userinfo_endpoint: Option<String>,
}

/// What is known of a provider.
#[derive(Clone, Default)]
pub(crate) struct Published {
    pub(crate) keys: Arc<[Key]>,
    /// `None` without discovery, and before the first success.
    pub(crate) discovery: Option<Discovery>,
    /// Why the last fetch failed, if it did.
    pub(crate) failure: Option<Error>,
    /// When the last fetch ended.
    fetched: Option<Instant>,
}

/// A provider, with a cache of what it publishes.
pub(crate) struct Provider {
    pub(crate) location: Location,
    pub(crate) remote: Remote,
    published: Mutex<Arc<Published>>,
    /// Locked during a fetch. The time by which all fetches so far would have been made at the average rate.
    fetching: Arc<tokio::sync::Mutex<Instant>>,
}

impl Provider {
    pub(crate) fn new(location: Location, remote: Remote) -> Arc<Self> {
        let fetching = Arc::new(tokio::sync::Mutex::new(Instant::now()));
        Arc::new(Self { location, remote, published: Mutex::default(), fetching })
    }

    /// Checks that the provider answers at its location.
    pub(crate) async fn check(&self) -> Result<(), Error> {
        match &self.location {
            Location::Set(url) => {
                self.keys(url).await.map(drop).map_err(|problem| format!("error checking JWKSURL: {problem}").into())
            }
            Location::Issuer(url) => {
                let discovery = self.discover(url).await;
                discovery.map(drop).map_err(|problem| format!("error checking OIDCDiscoveryURL: {problem}").into())
            }
        }
    }

    /// What the provider publishes, from the cache unless that is old.
    pub(crate) async fn current(self: &Arc<Self>) -> Arc<Published> {
        let cached = self.cached();
        if cached.fetched.is_some_and(|fetched| fetched.elapsed() < AGE_MAX) {
            return cached;
        }
        self.newer_than(&cached).await
    }

    /// Fetches again, unless that has happened since `seen`, or too often. Callers that come together share one fetch.
    pub(crate) async fn newer_than(self: &Arc<Self>, seen: &Arc<Published>) -> Arc<Published> {
        let mut paid_until = self.fetching.clone().lock_owned().await;
        let now = Instant::now();
        if !Arc::ptr_eq(seen, &self.cached()) || *paid_until > now + FETCH_INTERVAL * (FETCH_BURST - 1) {
            return self.cached();
        }
        *paid_until = now.max(*paid_until) + FETCH_INTERVAL;
        // In a task of its own. Otherwise a caller could keep a withdrawn key in use by leaving during each fetch.
        let provider = self.clone();
        let (done, waiting) = tokio::sync::oneshot::channel::<()>();
        self.remote.host.tasks.spawn(Box::pin(async move {
            provider.refresh().await;
            drop((paid_until, done));
        }));
        let _ = waiting.await;
        self.cached()
    }

    fn cached(&self) -> Arc<Published> {
        self.published.lock().or_abort().clone()
    }

    async fn refresh(&self) {
        let published = self.fetch().await.unwrap_or_else(|problem| {
            tracing::warn!(error = %problem, "can't fetch the keys of an auth method");
            Published { failure: Some(problem), ..Published::clone(&self.cached()) }
        });
        let published = Arc::new(Published { fetched: Some(Instant::now()), ..published });
        *self.published.lock().or_abort() = published;
    }

    async fn fetch(&self) -> Result<Published, Error> {
        let (url, discovery) = match &self.location {
            Location::Set(url) => (url.clone(), None),
            Location::Issuer(url) => {
                let discovery = self.discover(url).await?;
                (discovery.jwks_uri.clone(), Some(discovery))
            }
        };
        Ok(Published { keys: self.keys(&url).await?.into(), discovery, ..Published::default() })
    }

    async fn keys(&self, url: &str) -> Result<Vec<Key>, Error> {
        let set = self.remote.document(url).await;
        let set = set.map_err(|problem| format!("fetching keys oidc: get keys failed {problem}"))?;
        Key::from_set(&set).map_err(|problem| format!("fetching keys oidc: failed to decode keys: {problem}").into())
    }

    async fn discover(&self, issuer: &str) -> Result<Discovery, Error> {
        let url = format!("{}/.well-known/openid-configuration", issuer.strip_suffix('/').unwrap_or(issuer));
        let discovery: Discovery = quorate_json::from_slice(&self.remote.document(&url).await?)
            .map_err(|_| "oidc: failed to decode provider discovery object")?;
        if discovery.issuer != issuer {
            let both = format!("expected {issuer:?} got {:?}", discovery.issuer);
            return Err(format!("oidc: issuer did not match the issuer returned by provider, {both}").into());
        }
        Ok(discovery)
    }
}
