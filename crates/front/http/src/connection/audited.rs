//! Dispatches requests between their two audit events. This comes before any check or route, so no request is missed.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use hyper::Request;

use crate::audit::{AuditedRequest, Auditor, Operations};
use crate::body::RequestBody;
use crate::call::{caller_with, token_of};
use crate::dispatch;
use crate::query::Parameters;
use crate::reply::Outcome;
use crate::routes::{self, pattern_length};
use crate::shared::Shared;
use crate::stream::{Peer, Stream};

/// The client's port, if the audit log needs it; otherwise 0.
pub(super) fn client_port(server: &Shared, stream: &Stream) -> u16 {
    let address = server.auditor.as_ref().and_then(|_| match stream {
        Stream::Tcp(stream) => stream.peer_addr().ok(),
        Stream::Tls(stream) => stream.get_ref().0.peer_addr().ok(),
        Stream::Unix(_) => None,
    });
    address.map_or(0, |address| address.port())
}

/// Like [`dispatch::answer`]. Boxed, so that agents without an audit log don't pay for its size.
pub(super) fn answer<'a>(
    server: &'a Arc<Shared>,
    auditor: &'a Arc<Auditor>,
    (peer, port): (Peer, u16),
    mut request: Request<RequestBody>,
) -> BoxFuture<'a, Outcome> {
    // A malformed query is refused later.
    let parameters = Parameters::parse(request.uri().query().unwrap_or("")).unwrap_or_default();
    let caller = caller_with(&token_of(&parameters, request.headers()), server);
    let from = peer.map(|address| SocketAddr::new(address.to_canonical(), port));
    let takes = routes::takes(request.method(), request.uri().path());
    let audited = AuditedRequest::new(&request, &parameters, takes, from, &server.node, pattern_length);
    let operations = Operations::default();
    request.extensions_mut().insert(operations.clone());
    Box::pin(async move {
        let operation = auditor.clone().start(caller, audited, operations).await;
        match dispatch::answer(server.clone(), peer, request).await {
            Outcome::Ready(reply) => {
                operation.complete(reply.status()).await;
                Outcome::Ready(reply)
            }
            Outcome::Parked(answer) => Outcome::Parked(Box::pin(async move {
                let reply = answer.await;
                // Boxed so that it takes no room during the long wait.
                Box::pin(operation.complete(reply.status())).await;
                reply
            })),
        }
    })
}
