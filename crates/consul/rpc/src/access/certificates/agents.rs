//! This agent's own certificate: the first by `auto_encrypt` or `auto_config`, and later ones by an ordinary call.

use std::net::SocketAddr;
use std::sync::Arc;

use quorate_archive::structs::field;
use quorate_base::Host;
use quorate_ca::SigningRequest;
use quorate_node::EnrolmentError;
use quorate_node::extension::FallbackRegistrar;
use quorate_peer::Tls;
use quorate_protocol::{
    Applicant, BoxFuture, CaRequest, Caller, CertificateNames, Consistency, Grant, Reply, ServiceRoots,
};
use quorate_state::Secret;

use super::auto_config;
use super::services::{read_roots, roots, sign, signed};
use crate::call::Call;
use crate::dial::insecure;
use crate::error::Error;
use crate::fields::{Binary, Encode as _, Fields};

/// A new agent can't know the trust domain. The server puts the right one into the certificate.
const UNKNOWN_CLUSTER: &str = "unknown";
const OWN_CA: &str = "the CA for client agents";

/// Asks Consul's servers for an agent's first certificate.
pub struct Registrar {
    pub host: Host,
    /// How servers are verified.
    pub tls: Arc<Tls>,
    /// The agent's datacenter.
    pub datacenter: String,
}

impl FallbackRegistrar for Registrar {
    fn kind(&self) -> &'static str {
        "a Consul server"
    }

    fn enrol<'a>(
        &'a self,
        server: SocketAddr,
        caller: &'a Caller,
        request: &'a CaRequest,
    ) -> BoxFuture<'a, Result<Grant, EnrolmentError>> {
        Box::pin(async move {
            let grant = match request {
                CaRequest::Sign(applicant) => self.auto_encrypt(server, applicant, caller).await,
                CaRequest::Introduce(applicant, intro_token) => self.auto_config(server, applicant, intro_token).await,
                _ => Err(Error::needs_quorate(OWN_CA)),
            };
            grant.map_err(|error| error.to_string().into())
        })
    }
}

impl Registrar {
    async fn auto_encrypt(&self, server: SocketAddr, applicant: &Applicant, caller: &Caller) -> Result<Grant, Error> {
        let fields = Fields::new().with("Datacenter", &self.datacenter).with("Token", caller.token());
        let arguments = fields.with("CSR", self.first_request(applicant)?).to_bytes();
        let returned = insecure(&self.host, &self.tls, server, "AutoEncrypt.Sign", &arguments).await?;
        let result = returned.value()?;
        grant(field(field(&result, "IssuedCert"), "CertPEM").text(), &read_roots(field(&result, "ConnectCARoots")))
    }

    async fn auto_config(&self, server: SocketAddr, applicant: &Applicant, token: &Secret) -> Result<Grant, Error> {
        let request =
            auto_config::request(&self.datacenter, &applicant.names.node, token, &self.first_request(applicant)?);
        let mut arguments = Vec::new();
        Binary(&request).encode(&mut arguments);
        let returned = insecure(&self.host, &self.tls, server, "AutoConfig.InitialConfiguration", &arguments).await?;
        auto_config::response(returned.value()?.bytes()).map_err(Error::malformed)
    }

    fn first_request(&self, applicant: &Applicant) -> Result<String, Error> {
        signed(&signing_request(UNKNOWN_CLUSTER, &self.datacenter, &applicant.names), &applicant.private_key)
    }
}

pub(crate) async fn agent_ca(call: &Call, request: &CaRequest) -> Result<Reply, Error> {
    let CaRequest::Sign(applicant) = request else { return Err(Error::needs_quorate(OWN_CA)) };
    let (_, roots) = roots(call, Consistency::Default, None).await?;
    let request = signing_request(&roots.cluster_id, call.datacenter(), &applicant.names);
    Ok(Reply::Grant(Box::new(grant(sign(call, &request, &applicant.private_key).await?, &roots)?)))
}

fn signing_request(cluster_id: &str, datacenter: &str, names: &CertificateNames) -> SigningRequest {
    let mut request = SigningRequest::of_agent(cluster_id, datacenter, &names.node);
    names.all_dns_names().iter().for_each(|name| request.add_dns_name(name));
    names.all_ip_addresses().into_iter().for_each(|address| request.add_address(address));
    request
}

fn grant(certificate: String, roots: &ServiceRoots) -> Result<Grant, Error> {
    let roots = roots.roots.iter().map(|root| (&*root.certificate, root.is_active)).collect();
    super::grant::new(certificate, roots).map_err(Error::malformed)
}
