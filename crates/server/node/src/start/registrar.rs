//! Answers callers that have no certificate yet. They may ask for one, and for nothing else.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use quorate_ca::agents;
use quorate_peer::{Denial, Registrar};
use quorate_protocol::{Body, CaRequest, Refusal, Reply, Request, message};
use quorate_state::FederationAccess;
use rustls::pki_types::CertificateDer;
use uuid::Uuid;

use crate::node::{Asker, Node, read_request};

/// A server that issues certificates.
pub(crate) struct Issuer(pub(crate) Arc<Node>);

impl Issuer {
    fn is_for_joining(&self) -> bool {
        self.0.ca.issuing.as_ref().is_some_and(|issuing| issuing.is_for_joining)
    }
}

impl Registrar for Issuer {
    fn issuers(&self) -> Vec<CertificateDer<'static>> {
        // The cluster's own roots are this server's authorities already. Its state may be older than those.
        if self.is_for_joining() {
            return Vec::new();
        }
        self.0.ca.all_roots().iter().filter_map(|root| agents::decode(&root.certificate)).collect()
    }

    fn is_for_agent(&self, certificate: &CertificateDer<'_>) -> bool {
        // Such a CA signs for nothing but nodes.
        self.is_for_joining() || agents::is_for_agent(certificate)
    }

    fn enrol(&self, request: Bytes, from: SocketAddr) -> BoxFuture<'static, Result<Bytes, Denial>> {
        let node = self.0.clone();
        Box::pin(async move {
            let read = read_request(&request, Asker::Client(from.ip()));
            let (request, format) = read.map_err(|refusal| refusal.to_string())?;
            let accepts_tokens = node.ca.issuing.as_ref().is_some_and(|issuing| issuing.accepts_tokens);
            match &request.body {
                Body::Ca(CaRequest::Sign(_)) if !accepts_tokens => {
                    return Err("a token is not enough for a certificate here; set auto_encrypt.allow_tls".into());
                }
                Body::Ca(CaRequest::Sign(_) | CaRequest::Introduce(..)) => {}
                Body::Ca(CaRequest::Enrol(..) | CaRequest::AdmitDatacenter(_)) => {
                    return Ok(message::encode_reply(&join(&node, request).await.map(abridged), format));
                }
                _ => return Err("a node without a certificate can only ask for one".into()),
            }
            let reply = node.serve(request, node.leader_wait().for_others()).await.reply().await;
            Ok(message::encode_reply(&Ok(reply.map_err(|refusal| refusal.to_string())?), format))
        })
    }
}

/// Answers a node or a datacenter that joins with a token, or has done so.
async fn join(node: &Arc<Node>, request: Request) -> Result<Reply, Refusal> {
    if let (Body::Ca(CaRequest::Enrol(applicant, application)), Some(joiner)) = (&request.body, node.local.joiner.get())
        && let is_needed = node.ca.is_needed_for_quorum(applicant, application)
        && let Some(grant) = joiner.pass_keys_on(&node.local.host, (applicant, application), is_needed)
    {
        return Ok(Reply::Grant(grant.into()));
    }
    node.serve(request, node.leader_wait().for_others()).await.reply().await
}

/// Leaves out all datacenters but the primary, since this connection has no room for them. Without a version, the caller
/// asks for the rest later.
fn abridged(mut reply: Reply) -> Reply {
    let access = match &mut reply {
        Reply::FederationAccess(access) => Some(&mut **access),
        Reply::Grant(grant) => grant.access.as_mut().and_then(|it| it.federation.as_mut()).map(Arc::make_mut),
        _ => None,
    };
    if let Some(FederationAccess { primary, version, datacenters, .. }) = access {
        datacenters.retain(|name, _| name == primary);
        *version = Uuid::nil();
    }
    reply
}
