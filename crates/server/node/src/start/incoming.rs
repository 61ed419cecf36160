//! Handles calls from other nodes.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, TryFutureExt as _};
use quorate_base::panics::contain;
use quorate_consensus::wire;
use quorate_peer::{CallStream, ConsulHandler, Handler, Peer, Refusal, Registrar, Request, Role};
use uuid::Uuid;

use super::registrar::Issuer;
use crate::membership::bootstrap::Bootstrap;
use crate::membership::identity::ClusterId;
use crate::node::{Asker, Node, serve_archive, serve_bytes, serve_pull};
use crate::routing::calls::{ARCHIVE, BOOTSTRAP, CONSENSUS, EXTENSION, PAGES, REQUEST, with_length};
use crate::routing::pages;
use crate::server::Server;

/// What else a server answers on its port.
pub trait PortExtension: Send + Sync + 'static {
    /// Answers [`Connections::call_extension`](crate::extension::Connections::call_extension). `None` refuses the call
    /// as one of an unknown kind.
    fn call<'a>(&'a self, request: &'a Request, from: Asker) -> Option<BoxFuture<'a, Result<Bytes, Refusal>>>;

    /// What serves connections in a different protocol. Without it, they are refused.
    fn protocol(&self) -> Option<Arc<dyn ConsulHandler>>;
}

/// The context needed to handle calls from other nodes.
#[derive(Clone)]
pub(crate) struct Incoming {
    pub(crate) node: Arc<Node>,
    pub(crate) server: Arc<Server>,
    pub(crate) cluster: Arc<ClusterId>,
    pub(crate) bootstrap: Arc<Bootstrap>,
    pub(crate) extension: Option<Arc<dyn PortExtension>>,
}

impl Handler for Incoming {
    fn call(&self, request: Request) -> BoxFuture<'static, Result<Bytes, Refusal>> {
        let this = self.clone();
        async move {
            match request.kind {
                CONSENSUS => this.take_part(&request).await,
                REQUEST => {
                    let from = &request.from;
                    Ok(serve_bytes(&this.node, &request.body, this.asker(from), &from.identity.datacenter).await)
                }
                BOOTSTRAP => this.agree(&request),
                EXTENSION if let Some(answer) = this.extend(&request) => answer.await,
                kind => Err(Refusal::Refused(format!(
                    "calls of kind {kind} are unknown here; run one release on all nodes"
                ))),
            }
        }
        .boxed()
    }

    fn stream(&self, request: Request, mut stream: CallStream) -> BoxFuture<'static, Result<(), Refusal>> {
        let node = self.node.clone();
        let asker = self.asker(&request.from);
        let answer = Box::pin(async move {
            let gone = |_| Refusal::Unanswered("the node that asked is gone".to_owned());
            if request.kind == PAGES {
                let (reply, format) = serve_pull(&node, &request.body, asker).await;
                return pages::send(&mut stream, reply, format).await.map_err(gone);
            }
            if request.kind != ARCHIVE {
                let kind = request.kind;
                return Err(Refusal::Refused(format!(
                    "streams of kind {kind} are unknown here; run one release on all nodes"
                )));
            }
            let (head, archive) = serve_archive(&node, &request.body, asker).await;
            stream.send(with_length(&head)).await.map_err(gone)?;
            let Some(mut archive) = archive else { return Ok(()) };
            while let Some(piece) = archive.recv().await {
                stream.send(piece).await.map_err(gone)?;
            }
            Ok(())
        });
        contain(answer).unwrap_or_else(|panicked| Err(Refusal::Unanswered(panicked.to_string()))).boxed()
    }

    fn serves_other_datacenters(&self) -> bool {
        self.node.datacenters.wan().is_ok()
    }

    fn consul_handler(&self) -> Option<Arc<dyn ConsulHandler>> {
        self.extension.as_ref()?.protocol()
    }

    fn registrar(&self) -> Option<Arc<dyn Registrar>> {
        self.node.ca.issuing.as_ref()?;
        Some(Arc::new(Issuer(self.node.clone())))
    }
}

impl Incoming {
    /// Answers a consensus message. A new server first joins the sender's cluster, permanently.
    async fn take_part(&self, request: &Request) -> Result<Bytes, Refusal> {
        let from = &request.from.identity;
        self.check_server(&request.from)?;
        let Some(cluster) = from.cluster else {
            return Err(Refusal::Refused("a server without a cluster can't take part in consensus".to_owned()));
        };
        self.cluster.join(cluster).await.map_err(|error| Refusal::Refused(error.to_string()))?;
        let rpc = wire::decode_request(&request.body).map_err(|error| Refusal::Refused(error.to_string()))?;
        Ok(wire::encode_reply(&self.server.handle_rpc(from.id, rpc).await))
    }

    /// Answers a new server that proposes initial servers: one byte, 1 for yes.
    fn agree(&self, request: &Request) -> Result<Bytes, Refusal> {
        self.check_server(&request.from)?;
        let (ids, rest) = request.body.as_chunks::<16>();
        if !rest.is_empty() {
            return Err(Refusal::Refused("a list of initial servers that can't be read".to_owned()));
        }
        let initial: Vec<Uuid> = ids.iter().map(|id| Uuid::from_bytes(*id)).collect();
        Ok(vec![self.bootstrap.agree(&self.server, &initial).into()].into())
    }

    fn extend<'a>(&'a self, request: &'a Request) -> Option<BoxFuture<'a, Result<Bytes, Refusal>>> {
        self.extension.as_ref()?.call(request, self.asker(&request.from))
    }

    fn check_server(&self, peer: &Peer) -> Result<(), Refusal> {
        if self.asker(peer) == Asker::Server {
            Ok(())
        } else {
            Err(Refusal::Refused("only servers of this datacenter may ask this".to_owned()))
        }
    }

    fn asker(&self, Peer { identity, address }: &Peer) -> Asker {
        match identity.role {
            Role::Client => Asker::Client(address.ip()),
            Role::Server if identity.datacenter == self.node.local.datacenter => Asker::Server,
            Role::Server => match self.node.store.published().federation() {
                Some(federation) if federation.has_removed(&identity.datacenter) => Asker::Removed,
                _ => Asker::Remote(address.ip()),
            },
        }
    }
}
