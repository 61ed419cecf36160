//! The SPIFFE id in a client's certificate.

use quorate_base::percent;

use crate::tree::DEFAULT;

/// A service, as in `spiffe://TRUST-DOMAIN/ns/default/dc/dc1/svc/web`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity<'a> {
    pub(super) trust_domain: &'a str,
    pub(super) partition: &'a str,
    pub(super) namespace: &'a str,
    pub(super) service: String,
}

impl<'a> Identity<'a> {
    /// Parses a request's `ClientCertURI`.
    pub fn parse(uri: &'a str) -> Result<Self, &'static str> {
        const NO_ID: &str = "ClientCertURI not a valid Connect identifier";
        const NO_SERVICE: &str = "ClientCertURI not a valid Service identifier";
        let rest = uri.strip_prefix("spiffe://").filter(|rest| !rest.contains(['?', '#'])).ok_or(NO_ID)?;
        let Some((trust_domain, path)) = rest.split_once('/') else {
            return Err(if rest.contains('.') { NO_SERVICE } else { NO_ID });
        };
        let (partition, path) = path.strip_prefix("ap/").and_then(|it| it.split_once('/')).unwrap_or((DEFAULT, path));
        let segments: Vec<_> = path.splitn(7, '/').collect();
        match segments[..] {
            _ if segments.contains(&"") => Err(NO_ID),
            ["ns", namespace, "dc", _, "svc", service] => {
                let service = percent::decode(service.as_bytes()).map_err(|_| NO_ID)?;
                let service = String::from_utf8(service.into_owned()).map_err(|_| NO_ID)?;
                Ok(Self { trust_domain, partition, namespace, service })
            }
            ["agent", "client", "dc", _, "id", _] | ["agent", "server", "dc", _] | ["gateway", "mesh", "dc", _] => {
                Err(NO_SERVICE)
            }
            _ => Err(NO_ID),
        }
    }
}
