//! Answers the encoded requests of other nodes.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use quorate_base::panics::contain;
use quorate_protocol::{Body, CaRequest, Caller, FederationReply, FederationRequest, Refusal, Reply, Request, message};
use quorate_state::{FORMAT_BASELINE, Format};

use super::Node;
use crate::routing::calls::{ARCHIVE, PAGES, stream_kind};
use crate::routing::throttle::Source;

/// Who sent an encoded request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asker {
    /// A server of this datacenter.
    Server,
    /// A client agent, at this address.
    Client(std::net::IpAddr),
    /// A server of a different datacenter, at this address. It may do no more than a client agent.
    Remote(std::net::IpAddr),
    /// A server of a datacenter that was removed. It may only learn of that.
    Removed,
}

/// A server's request is never forwarded again: retrying elsewhere is up to the sender. A client agent's request is
/// forwarded, because the agent doesn't know the leader.
async fn serve_from(node: &Arc<Node>, request: Request, from: Asker) -> Result<Reply, Refusal> {
    let wait = node.leader_wait().for_others();
    match from {
        // Boxed, so that this future takes no memory during a long wait.
        Asker::Server => Box::pin(node.check_standby(&request, wait)).await.reply().await,
        Asker::Client(_) => node.serve(request, wait).await.reply().await,
        Asker::Remote(_) | Asker::Removed => node.serve_for_remote(request, wait).await.reply().await,
    }
}

/// Answers an encoded pull. Also returns the format for its pages.
pub(crate) async fn serve_pull(node: &Arc<Node>, request: &[u8], from: Asker) -> (Result<Reply, Refusal>, Format) {
    match read_request(request, from) {
        Ok((request, format)) if stream_kind(&request.body) == Some(PAGES) => {
            (serve_from(node, request, from).await, format)
        }
        Ok((_, format)) => (Err(Refusal::Invalid("only a pull is answered in pages".to_owned())), format),
        Err(refusal) => (Err(refusal), FORMAT_BASELINE),
    }
}

/// Handles an encoded request from another node, which is in this `datacenter`.
pub(crate) async fn serve_bytes(node: &Arc<Node>, request: &[u8], from: Asker, datacenter: &str) -> Bytes {
    // With a refusal for an answer, the sender doesn't try the other servers.
    contain(pin!(answer_bytes(node, request, from, datacenter)))
        .await
        .unwrap_or_else(|panicked| message::encode_reply(&Err(Refusal::Failed(panicked.to_string())), FORMAT_BASELINE))
}

async fn answer_bytes(node: &Arc<Node>, request: &[u8], from: Asker, datacenter: &str) -> Bytes {
    let (request, format) = match read_request(request, from) {
        Ok(read) => read,
        Err(refusal) => return message::encode_reply(&Err(refusal), FORMAT_BASELINE),
    };
    if let Body::Ca(CaRequest::ReportDatacenter(report)) = &request.body
        && !(from == Asker::Server || matches!(from, Asker::Remote(_)) && report.name == datacenter)
    {
        return message::encode_reply(&Err(Refusal::denied("only a datacenter's servers may report for it")), format);
    }
    let reply = serve_from(node, request, from).await;
    let is_long = match &reply {
        Ok(Reply::Answered(answered)) => answered.answer.answer.is_long(),
        Ok(Reply::Txn(answer)) => answer.is_long(),
        Ok(Reply::Federation(reply)) => matches!(&**reply, FederationReply::Pull(delta) if delta.changes.len() > 1),
        Ok(Reply::Inspected(found, _)) => found.is_long(),
        _ => false,
    };
    let encode = move || message::encode_reply(&reply, format);
    // Consensus runs on this thread, so don't block it.
    if is_long { node.workers.run_always(encode).await.unwrap_or_default() } else { encode() }
}

/// Answers an encoded request for an archive: the reply, then the pieces.
pub(crate) async fn serve_archive(
    node: &Arc<Node>,
    request: &[u8],
    from: Asker,
) -> (Bytes, Option<tokio::sync::mpsc::Receiver<Bytes>>) {
    let (request, format) = match read_request(request, from) {
        Ok(read) if stream_kind(&read.0.body) == Some(ARCHIVE) => read,
        Ok((_, format)) => {
            let refusal = Refusal::Invalid("only a snapshot is answered with an archive".to_owned());
            return (message::encode_reply(&Err(refusal), format), None);
        }
        Err(refusal) => return (message::encode_reply(&Err(refusal), FORMAT_BASELINE), None),
    };
    let wait = node.leader_wait().for_others();
    let served = match from {
        Asker::Server | Asker::Client(_) => node.serve(request, wait),
        Asker::Remote(_) | Asker::Removed => node.serve_for_remote(request, wait),
    };
    match served.await.reply().await {
        Ok(Reply::Archive(archive)) => {
            let (head, pieces) = archive.split();
            (message::encode_reply(&Ok(Reply::Archive(head)), format), Some(pieces))
        }
        reply => (message::encode_reply(&reply, format), None),
    }
}

pub(crate) fn read_request(bytes: &[u8], from: Asker) -> Result<(Request, Format), Refusal> {
    let read = message::decode_request(bytes);
    let (mut request, format) =
        read.map_err(|error| Refusal::Failed(format!("a node sent a request that can't be read: {error}")))?;
    let is_heartbeat = matches!(&request.body, Body::Federation(it) if matches!(**it, FederationRequest::Heartbeat(_)));
    request.client = match from {
        Asker::Server => return Ok((request, format)),
        Asker::Client(_) if is_heartbeat => return Err(Refusal::denied("only servers may ask this")),
        Asker::Client(_) if Source::syncing_node(&request).is_some() => None,
        // Requests that originate on the agent's own host are charged to that host, unless it is this one.
        Asker::Client(address) => {
            request.client.filter(|client| !client.is_loopback() || address.is_loopback()).or(Some(address))
        }
        Asker::Remote(address) => Some(address),
        Asker::Removed if is_heartbeat => None,
        Asker::Removed => return Err(Refusal::NoPath),
    };
    if request.caller.is_itself() {
        request.caller = Caller::anonymous();
    }
    Ok((request, format))
}
