//! An auth method of any type, ready for logins.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_base::Host;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::error::Error;
use crate::identity::Identity;
use crate::jwt::{Keys, Verifier};
use crate::kubernetes::Kubernetes;
use crate::oidc::{Meta, Oidc, Started};
use crate::provider::{Location, Provider};
use crate::remote::Remote;
use crate::settings::{self, Endpoint, KeySource};
use crate::web::Web;

/// The types of auth methods.
pub(crate) const KINDS: [&str; 3] = ["jwt", "kubernetes", "oidc"];

/// How many logins with one auth method may be in progress: enough for a large deployment that starts all at once.
/// Each method has its own limit, so a slow provider holds up no other.
const LOGINS_MAX: usize = 512;

/// An auth method. Keep it for as long as its settings stay the same: it caches keys, and remembers OIDC logins.
pub struct Method {
    kind: Kind,
    logins: Semaphore,
}

enum Kind {
    Jwt(Box<Verifier>),
    Oidc(Box<Oidc>),
    Kubernetes(Box<Kubernetes>),
}

impl Method {
    /// Builds a method of a type from its `Config`, a JSON object with Consul's keys. Nothing is fetched.
    pub fn new(kind: &str, config: &str, host: &Host, web: &Arc<dyn Web>) -> Result<Self, Error> {
        let remote = |endpoint: &Endpoint| Remote::new(endpoint.authorities.clone(), host.clone(), web.clone());
        let provider =
            |location: fn(String) -> Location, at: Endpoint| Provider::new(location(at.url.clone()), remote(&at));
        let kind = match kind {
            "jwt" => {
                let (settings, source) = settings::jwt(config)?;
                let keys = match source {
                    KeySource::Given(keys) => Keys::Given(keys.into()),
                    KeySource::Set(endpoint) => Keys::Published(provider(Location::Set, endpoint)),
                    KeySource::Issuer(endpoint) => Keys::Published(provider(Location::Issuer, endpoint)),
                };
                Kind::Jwt(Box::new(Verifier::new(settings, keys, host.clone())))
            }
            "oidc" => {
                let (settings, issuer, client) = settings::oidc(config)?;
                let provider = provider(Location::Issuer, issuer);
                let verifier = Verifier::new(settings, Keys::Published(provider.clone()), host.clone());
                Kind::Oidc(Box::new(Oidc::new(client, provider, verifier)))
            }
            "kubernetes" => {
                let settings = settings::kubernetes(config)?;
                Kind::Kubernetes(Box::new(Kubernetes { remote: remote(&settings.api), settings }))
            }
            other => return Err(format!("no auth method registered with type: {other}").into()),
        };
        Ok(Self { kind, logins: Semaphore::new(LOGINS_MAX) })
    }

    /// Checks that the key set or the discovery document can be fetched, if the settings name one.
    pub async fn check(&self) -> Result<(), Error> {
        match self.verifier().map(|verifier| &verifier.keys) {
            Some(Keys::Published(provider)) => provider.check().await,
            _ => Ok(()),
        }
    }

    /// An identity with all the fields of this method, each empty. Selectors and bind names can be tried on it.
    pub fn blank_identity(&self) -> Identity {
        match self.verifier() {
            Some(verifier) => Identity::of_claims(&verifier.settings, BTreeMap::new(), BTreeMap::new()),
            None => Identity::of_service_account("", "", ""),
        }
    }

    /// Whose bearer token this is.
    pub async fn verify(&self, bearer_token: &str) -> Result<Identity, Error> {
        let _login = self.admit()?;
        Ok(match &self.kind {
            Kind::Jwt(verifier) => verifier.verify(bearer_token).await?.identity(&verifier.settings)?,
            Kind::Kubernetes(kubernetes) => kubernetes.verify(bearer_token).await?,
            Kind::Oidc(_) => return Err("an auth method of type \"oidc\" takes no bearer token".to_owned().into()),
        })
    }

    /// Starts an OIDC login, and returns the URL for the browser.
    pub async fn start_oidc(&self, started: Started<'_>) -> Result<String, Error> {
        let _login = self.admit()?;
        self.oidc()?.start(started).await
    }

    /// Finishes an OIDC login with what the browser brought back. Also returns the metadata that it was started with.
    pub async fn finish_oidc(&self, state: &str, code: &str, client_nonce: &str) -> Result<(Identity, Meta), Error> {
        let _login = self.admit()?;
        self.oidc()?.finish(state, code, client_nonce).await
    }

    fn admit(&self) -> Result<SemaphorePermit<'_>, Error> {
        self.logins.try_acquire().map_err(|_| Error::Busy { limit: LOGINS_MAX })
    }

    fn verifier(&self) -> Option<&Verifier> {
        match &self.kind {
            Kind::Jwt(verifier) => Some(verifier),
            Kind::Oidc(oidc) => Some(&oidc.verifier),
            Kind::Kubernetes(_) => None,
        }
    }

    fn oidc(&self) -> Result<&Oidc, Error> {
        match &self.kind {
            Kind::Oidc(oidc) => Ok(oidc),
            _ => Err("the auth method is not of type \"oidc\"".into()),
        }
    }
}
