//! The service's certificate and the roots that it trusts, kept current.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::client::Client;
use quorate_tls::{OwnCertificate, Roots, Setup, Trust, pem};
use rustls::pki_types::UnixTime;
use rustls::{ClientConfig, CommonState, ServerConfig};
use serde_json::Value;
use tokio::sync::watch;

use crate::agent::{self, list, text};
use crate::error::Error;
use crate::resumption;
use crate::spiffe::Leaf;

/// A resumed session's chain is not verified again. So all are forgotten this often, and when the roots or the leaf change.
const SESSIONS_LIFE: Duration = Duration::from_secs(60);

/// What new connections are set up with.
pub(crate) struct Identity {
    pub(crate) service: String,
    pub(crate) client: Arc<ClientConfig>,
    pub(crate) server: Arc<ServerConfig>,
    trust_domains: Vec<String>,
}

struct TrustBundle {
    roots: Arc<Roots>,
    /// The cluster's, and those that a datacenter had before it joined the primary.
    domains: Vec<String>,
}

impl Identity {
    fn new(service: &str, own: &OwnCertificate, trust: &TrustBundle) -> Self {
        let setup = Setup::default();
        let mut client = setup.bulk_client(Trust::AnyName(trust.roots.clone()), Some(own.resolver()));
        client.enable_sni = false;
        let mut server = setup.server(own.resolver(), Some(trust.roots.clone()));
        resumption::enable(&mut client, &mut server);
        Self {
            service: service.to_owned(),
            client: Arc::new(client),
            server: Arc::new(server),
            trust_domains: trust.domains.clone(),
        }
    }

    /// The service at the other end of a completed handshake.
    pub(crate) fn peer(&self, session: &CommonState) -> Result<Leaf, Error> {
        let leaf = session.peer_certificates().and_then(|chain| Leaf::parse(chain.first()?));
        let leaf = leaf.ok_or_else(|| Error::Other("the peer's certificate is not that of a service".to_owned()))?;
        if !self.trust_domains.iter().any(|domain| domain.eq_ignore_ascii_case(&leaf.id.trust_domain)) {
            return Err(Error::Other(format!("{} belongs to a different trust domain", leaf.id.uri)));
        }
        if UnixTime::now().as_secs().cast_signed() > leaf.expires_at {
            return Err(Error::Other(format!("the certificate of {} has expired", leaf.id.uri)));
        }
        Ok(leaf)
    }
}

fn read_roots(answer: &Value) -> Result<TrustBundle, Error> {
    let mut roots = Roots::default();
    let mut domains = vec![text(&answer["TrustDomain"]).to_owned()];
    for root in list(&answer["Roots"]) {
        roots.extend(pem::certificates(text(&root["RootCert"]).as_bytes())?);
        domains.push(format!("{}.consul", text(&root["ExternalTrustDomain"])));
    }
    if roots.is_empty() {
        return Err(Error::Other("the CA has no root yet".to_owned()));
    }
    tracing::info!(active = text(&answer["ActiveRootID"]), "Loaded CA roots");
    Ok(TrustBundle { roots: Arc::new(roots), domains })
}

fn read_leaf(answer: &Value) -> Result<OwnCertificate, Error> {
    let key = pem::private_key(text(&answer["PrivateKeyPEM"]).as_bytes())?;
    let own = OwnCertificate::new(pem::certificates(text(&answer["CertPEM"]).as_bytes())?, &key)?;
    tracing::info!(
        uri = text(&answer["ServiceURI"]),
        valid_before = text(&answer["ValidBefore"]),
        "Parsed TLS identity"
    );
    Ok(own)
}

/// Publishes a service's identity whenever it changes. The last one stays while the agent is away.
pub(crate) async fn follow(client: Client, service: String, identity: watch::Sender<Option<Arc<Identity>>>) {
    let (parts, mut current) = watch::channel((None, None));
    let set_leaf = |answer: &Value| read_leaf(answer).map(|own| parts.send_modify(|parts| parts.0 = Some(own)));
    let set_roots = |answer: &Value| read_roots(answer).map(|trust| parts.send_modify(|parts| parts.1 = Some(trust)));
    let publish = async {
        while !matches!(tokio::time::timeout(SESSIONS_LIFE, current.changed()).await, Ok(Err(_))) {
            if let (Some(own), Some(trust)) = &*current.borrow_and_update() {
                identity.send_replace(Some(Arc::new(Identity::new(&service, own, trust))));
            }
        }
    };
    let leaf_path = format!("/v1/agent/connect/ca/leaf/{service}");
    tokio::join!(
        agent::follow(&client, "/v1/agent/connect/ca/roots", &set_roots),
        agent::follow(&client, &leaf_path, &set_leaf),
        publish
    );
}
