//! Sends one HTTP request on a connection of its own.
//!
//! The client of `quorate-api` takes its certificate only from files, and a kubeconfig has it inline.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_LENGTH, HOST, USER_AGENT};
use http::{HeaderValue, Method, Request, Response, Uri};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper_util::rt::TokioIo;
use quorate_tls::{OwnCertificate, Roots, Setup, Trust};
use rustls::client::ResolvesClientCert;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::error::Error;
use crate::local::offload;

/// An HTTP client. By default it trusts the machine's CAs.
#[derive(Clone, Default)]
pub struct Client {
    pub(crate) trust: Option<Trust>,
    pub(crate) own: Option<OwnCertificate>,
    /// The name in the server's certificate, if it is not the host.
    pub(crate) server_name: Option<String>,
}

/// The server that a URL names.
#[derive(PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) is_tls: bool,
    pub(crate) host: String,
    port: u16,
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

impl Origin {
    pub(crate) fn parse(url: &str) -> Result<Self, Error> {
        Self::of(&url.parse().map_err(|_| Error::new("the URL is malformed"))?)
    }

    fn of(uri: &Uri) -> Result<Self, Error> {
        let (Some(scheme @ ("http" | "https")), Some(authority)) = (uri.scheme_str(), uri.authority()) else {
            return Err(Error::new("the URL must start with http:// or https://"));
        };
        if authority.as_str().contains('@') {
            return Err(Error::new("the URL can't have a user or a password"));
        }
        if authority.port_u16().is_none() && authority.as_str() != authority.host() {
            return Err(Error::new("the URL's port is invalid"));
        }
        let (is_tls, host) = (scheme == "https", authority.host().trim_matches(['[', ']']).to_ascii_lowercase());
        Ok(Self { is_tls, host, port: authority.port_u16().unwrap_or(if is_tls { 443 } else { 80 }) })
    }
}

/// An endpoint as the start of URLs. A bare host name means HTTPS.
pub(crate) fn base_url(endpoint: &str) -> String {
    let scheme = if endpoint.contains("://") { "" } else { "https://" };
    format!("{scheme}{}", endpoint.trim_end_matches('/'))
}

/// The host and port of a URL, as they were written.
pub(crate) fn authority(uri: &Uri) -> &str {
    uri.authority().map_or("", |authority| authority.as_str())
}

impl Client {
    /// Sends a request with an absolute URL, and reads an answer of any status and at most `bytes_max`.
    pub async fn send(
        &self,
        mut request: Request<Bytes>,
        timeout: Duration,
        bytes_max: usize,
    ) -> Result<Response<Bytes>, Error> {
        let uri = request.uri().clone();
        let origin = Origin::of(&uri)?;
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        *request.uri_mut() = format!("{}{query}", uri.path()).parse().map_err(Error::new)?;
        if [Method::POST, Method::PUT].contains(request.method()) {
            let length = request.body().len();
            request.headers_mut().insert(CONTENT_LENGTH, length.into());
        }
        request.headers_mut().entry(HOST).or_insert(HeaderValue::from_str(authority(&uri)).map_err(Error::new)?);
        request.headers_mut().entry(USER_AGENT).or_insert(HeaderValue::from_static("quorate"));
        let answer = Box::pin(async {
            let stream = self.connect(origin).await?;
            exchange(stream, request, bytes_max).await
        });
        let answer = tokio::time::timeout(timeout, answer).await;
        let answer = answer.unwrap_or_else(|_| Err(Error::new(format!("no answer within {timeout:?}"))));
        answer.map_err(|error| error.about(authority(&uri)))
    }

    async fn connect(&self, origin: Origin) -> Result<Box<dyn Stream>, Error> {
        static MACHINE: OnceLock<Arc<Roots>> = OnceLock::new();
        let stream = TcpStream::connect((origin.host.as_str(), origin.port)).await.map_err(Error::new)?;
        stream.set_nodelay(true).map_err(Error::new)?;
        if !origin.is_tls {
            return Ok(Box::new(stream));
        }
        let of_machine = || Ok(MACHINE.get_or_init(|| quorate_tls::files::machine_roots().0.into()).clone());
        let trust = match &self.trust {
            Some(trust) => trust.clone(),
            None => Trust::Verified(offload(of_machine).await?),
        };
        let own = self.own.as_ref().map(|own| own.resolver() as Arc<dyn ResolvesClientCert>);
        let name = ServerName::try_from(self.server_name.clone().unwrap_or(origin.host)).map_err(Error::new)?;
        let connector = TlsConnector::from(Arc::new(Setup::default().client(trust, own)));
        let stream = connector.connect(name, stream).await;
        Ok(Box::new(stream.map_err(|error| Error::new(quorate_tls::explain_io(&error)))?))
    }
}

async fn exchange(
    stream: Box<dyn Stream>,
    request: Request<Bytes>,
    bytes_max: usize,
) -> Result<Response<Bytes>, Error> {
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(|error| with_cause(&error))?;
    let answer = async move {
        let answer = sender.send_request(request.map(Full::new)).await;
        let (head, body) = answer.map_err(|error| with_cause(&error))?.into_parts();
        match Limited::new(body, bytes_max).collect().await {
            Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
            Err(error) if error.is::<LengthLimitError>() => {
                Err(Error::new(format!("the answer is longer than {bytes_max} bytes")))
            }
            Err(error) => Err(with_cause(&*error)),
        }
    };
    let drive = async {
        // Its errors reach the answer too.
        let _ = connection.await;
        std::future::pending().await
    };
    tokio::select! {
        answer = answer => answer,
        never = drive => never,
    }
}

fn with_cause(error: &dyn std::error::Error) -> Error {
    error.source().map_or_else(|| Error::new(error), |cause| Error::new(cause).about(error))
}
