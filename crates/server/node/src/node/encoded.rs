//! Answers the encoded requests of other nodes.

use std::sync::Arc;

use bytes::Bytes;
use quorate_protocol::{Caller, Refusal, Reply, Request, message};

use super::Node;

/// Who sent an encoded request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asker {
    /// A server.
    Server,
    /// A client agent, at this address.
    Client(std::net::IpAddr),
}

/// Handles an encoded request from another node. A server's request is never forwarded again: retrying elsewhere is
/// up to the sender. A client agent's request is forwarded, because the agent doesn't know the leader.
pub(crate) async fn serve_bytes(node: &Arc<Node>, request: &[u8], from: Asker) -> Bytes {
    let (request, format) = match read_request(request, from) {
        Ok(read) => read,
        Err(refusal) => return message::encode_reply(&Err(refusal), quorate_state::FORMAT_FIRST),
    };
    let wait = node.leader_wait().for_others();
    let reply = match from {
        Asker::Server => node.serve_here(&request, wait).await.reply().await,
        Asker::Client(_) => node.serve(request, wait).await.reply().await,
    };
    let is_long = match &reply {
        Ok(Reply::Answered(answered)) => answered.answer.answer.is_long(),
        Ok(Reply::Txn(answer)) => answer.is_long(),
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
        Ok(read) => read,
        Err(refusal) => return (message::encode_reply(&Err(refusal), quorate_state::FORMAT_FIRST), None),
    };
    match node.serve(request, node.leader_wait().for_others()).await.reply().await {
        Ok(Reply::Archive(archive)) => {
            let (head, pieces) = archive.split();
            (message::encode_reply(&Ok(Reply::Archive(head)), format), Some(pieces))
        }
        reply => (message::encode_reply(&reply, format), None),
    }
}

pub(crate) fn read_request(bytes: &[u8], from: Asker) -> Result<(Request, quorate_state::Format), Refusal> {
    let read = message::decode_request(bytes);
    let (mut request, format) =
        read.map_err(|error| Refusal::Other(format!("a node sent a request that can't be read: {error}")))?;
    if let Asker::Client(address) = from {
        // Requests that originate on the agent's own host are charged to that host.
        request.client = request.client.filter(|client| !client.is_loopback()).or(Some(address));
        if request.caller.is_itself() {
            request.caller = Caller::anonymous();
        }
    }
    Ok((request, format))
}
