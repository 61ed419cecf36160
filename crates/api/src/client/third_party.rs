//! Single requests to servers that don't have Consul's API, such as identity providers.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use hyper::{Request, Response};
use hyper_util::client::legacy;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use quorate_base::Host;

use super::Error;
use super::connection::{Content, read_all};
use super::connector::Connector;
use super::tls::{Tls, TlsError, TlsSettings};

/// The certificate authorities that a third party's server is verified with.
#[derive(Clone)]
pub struct Authorities(Option<Arc<Tls>>);

impl Authorities {
    /// Those of the machine. They are read once, at the first request that needs them.
    pub fn of_machine() -> Self {
        Self(None)
    }

    /// Those in a PEM text; `None` if it has no valid certificate.
    pub fn from_pem(text: &str) -> Option<Self> {
        let roots = quorate_tls::pem::certificates(text.as_bytes()).ok()?.into_iter().collect();
        Some(Self(Some(Arc::new(Tls::with_roots(roots)))))
    }

    /// Those that the settings name. A server that asks gets their certificate.
    pub fn from_settings(settings: &TlsSettings) -> Result<Self, TlsError> {
        Ok(Self(Some(Arc::new(Tls::new(settings)?))))
    }

    /// Sends a request on a connection of its own, and reads an answer of at most `bytes_max`. Redirects and time-outs
    /// are up to the caller.
    pub async fn fetch(&self, request: Request<Bytes>, bytes_max: usize) -> Result<Response<Bytes>, Error> {
        let url = request.uri().to_string();
        let refused = |problem: &str| Error::Request { url: url.clone(), problem: problem.to_owned() };
        let tls = match request.uri().scheme_str() {
            Some("http") => None,
            Some("https") => Some(self.tls().await.ok_or_else(|| refused("TLS can't be set up"))?),
            _ => return Err(refused("the URL must start with http:// or https://")),
        };
        let answer = send(tls, request).await;
        let response = answer.map_err(|error| Error::Transport { url: url.clone(), source: error.into() })?;
        read_all(&url, response, bytes_max).await
    }

    async fn tls(&self) -> Option<Arc<Tls>> {
        static MACHINE: OnceLock<Option<Arc<Tls>>> = OnceLock::new();
        if self.0.is_some() {
            return self.0.clone();
        }
        // On a different thread, since it reads hundreds of files.
        let read = || MACHINE.get_or_init(|| Tls::new(&TlsSettings::default()).ok().map(Arc::new)).clone();
        Host::real().offload(read).await?
    }
}

/// Not `async`, and with the same body type as the API's client, so that hyper's client is compiled only once.
fn send(tls: Option<Arc<Tls>>, request: Request<Bytes>) -> legacy::ResponseFuture {
    let mut http = HttpConnector::new();
    http.set_nodelay(true);
    http.enforce_http(false);
    let connector = Connector { http, tls, socket: None };
    let client = legacy::Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build(connector);
    client.request(request.map(|bytes| Content::Whole(bytes).into_body()))
}
