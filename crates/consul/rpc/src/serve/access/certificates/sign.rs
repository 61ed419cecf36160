//! Signs for services and for agents. The node decides, by the same rules as for our own agents.

use quorate_archive::structs::time_bytes;
use quorate_ca::{Certificate, Requested, Subject};
use quorate_protocol::{Applicant, CertificateNames, Consistency, LocalKey, Refusal, calls};
use quorate_state::{Index, Operation, Response};

use super::ca::{Roots, refused};
use crate::fields::{Binary, Fields};
use crate::serve::context::{Context, Outcome};

/// A new certificate.
pub(super) struct Issued {
    /// With its intermediates, in PEM.
    pub(super) chain: String,
    pub(super) certificate: Certificate,
    /// An agent starts to use a renewed certificate only if this has risen, also across a migration.
    pub(super) index: Index,
}

impl Issued {
    pub(super) async fn new(context: &Context, chain: String) -> Result<Self, Refusal> {
        let certificate = Certificate::read(&chain).map_err(refused)?;
        Ok(Self { chain, certificate, index: advance_index(context).await? })
    }

    fn fields(&self, subject: &Subject) -> Fields {
        let Self { chain, certificate, index } = self;
        let identity = match subject {
            Subject::Service(name) => Fields::new().with("Service", name).with("ServiceURI", &certificate.uri),
            Subject::Agent(name) => Fields::new().with("Agent", name).with("AgentURI", &certificate.uri),
        };
        identity
            .with("SerialNumber", certificate.serial_number())
            .with("CertPEM", chain)
            .with("ValidAfter", Binary(&time_bytes(ns(certificate.valid_ms.start))))
            .with("ValidBefore", Binary(&time_bytes(ns(certificate.valid_ms.end))))
            .with("CreateIndex", index)
            .with("ModifyIndex", index)
    }
}

pub(super) fn ns(ms: u64) -> i64 {
    ms.saturating_mul(1_000_000).try_into().unwrap_or(i64::MAX)
}

pub(super) async fn sign(context: &Context, pem: String) -> Outcome {
    let (subject, requested) = read_request(context, &pem)?;
    let chain = match &subject {
        Subject::Service(service) => sign_leaf(context, service.clone(), requested).await?,
        Subject::Agent(node) => context.send(calls::sign_agent(applicant(node, requested))).await?.certificate,
    };
    Ok(Issued::new(context, chain).await?.fields(&subject).into())
}

/// An agent's first certificate, with all that it needs to verify the servers.
pub(super) async fn auto_encrypt(context: &Context, pem: String) -> Outcome {
    if !context.internals().accepts_tokens_for_certificates() {
        return Err(Refusal::Rejected(
            "a token is not enough for a certificate here; set auto_encrypt.allow_tls".to_owned(),
        ));
    }
    let applicant = newcomer(context, &pem)?;
    let subject = Subject::Agent(applicant.names.node.clone());
    let roots = Roots::ask(&context.without_wait()).await?;
    let issued = Issued::new(context, context.send(calls::sign_agent(applicant)).await?.certificate).await?;
    let result = Fields::new()
        .with("IssuedCert", issued.fields(&subject))
        .with("ConnectCARoots", roots.fields())
        .with("ManualCARoots", configured_roots(context))
        .with("VerifyServerHostname", context.settings().tls.verifies_server_name());
    Ok(result.into())
}

/// The CAs that sign for the servers, in PEM.
pub(super) fn configured_roots(context: &Context) -> Vec<String> {
    context.settings().tls.authorities().certificates().map(|der| quorate_ca::pem("CERTIFICATE", der)).collect()
}

/// The request of a caller without a certificate, who may only become an agent of this datacenter.
pub(super) fn newcomer(context: &Context, pem: &str) -> Result<Applicant, Refusal> {
    if context.is_remote() {
        return Err(Refusal::Rejected(format!("this server is not in the datacenter {:?}", context.datacenter())));
    }
    match read_request(context, pem)? {
        (Subject::Agent(node), requested) => Ok(applicant(&node, requested)),
        (Subject::Service(_), _) => Err(Refusal::Rejected("the signing request is not for an agent".to_owned())),
    }
}

fn read_request(context: &Context, pem: &str) -> Result<(Subject, Requested), Refusal> {
    let requested = Requested::read(pem).map_err(refused)?;
    Ok((Subject::of(&requested.uri, context.datacenter()).map_err(refused)?, requested))
}

fn applicant(node: &str, Requested { public_key, mut dns_names, mut ip_addresses, .. }: Requested) -> Applicant {
    // Every certificate has these. A renewal asks for them twice, which must not count against the limit.
    let implied = CertificateNames::default();
    dns_names.retain(|name| !implied.all_dns_names().contains(name));
    ip_addresses.retain(|address| !implied.all_ip_addresses().contains(address));
    let names = CertificateNames { node: node.to_owned(), dns_names, ip_addresses };
    Applicant { names, public_key, private_key: LocalKey::default() }
}

async fn sign_leaf(context: &Context, service: String, requested: Requested) -> Result<String, Refusal> {
    let Requested { public_key, dns_names, ip_addresses, .. } = requested;
    if !ip_addresses.is_empty() {
        return Err(Refusal::Rejected("a service's certificate can't have addresses".to_owned()));
    }
    let sign = if dns_names.is_empty() {
        calls::sign_leaf(service, public_key, LocalKey::default())
    } else {
        calls::sign_gateway_leaf(service, dns_names, public_key, LocalKey::default())
    };
    let signed = context.send(sign).await?;
    signed.map(|signed| signed.chain).ok_or_else(|| Refusal::Failed("Rate limit reached, try again later".to_owned()))
}

/// An index that is greater than any before this call. It takes an entry in the log.
async fn advance_index(context: &Context) -> Result<Index, Refusal> {
    if let Response::Refused(refusal) = context.node().propose(Operation::AdvanceIndex).await? {
        return Err(Refusal::Rejected(refusal.to_string()));
    }
    context.internals().catch_up(Consistency::Default).await?;
    Ok(context.internals().store().published().index())
}
