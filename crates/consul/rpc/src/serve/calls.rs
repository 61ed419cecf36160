//! One call, from the bytes of its request to those of its answer.

use std::pin::pin;
use std::sync::Arc;

use bytes::{Buf as _, Bytes};
use quorate_archive::structs::field;
use quorate_base::account::Charge;
use quorate_base::msgpack::Value;
use quorate_base::panics::contain;
use quorate_node::Asker;
use quorate_protocol::Refusal;

use super::context::{Context, Output};
use super::method::Method;
use super::peer::ConsulPeer;
use super::{refusal, table};
use crate::fields::Fields;
use crate::request::{CALL_BYTES, Request, Unread};
use crate::yamux::Answer;

/// Where an error is cut off, since it may quote a request. The call's own charge must cover it.
const ERROR_CHARACTERS_MAX: usize = 2_000;
/// Where a method's name is cut off when it is quoted.
const NAME_CHARACTERS_MAX: usize = 100;

/// What a connection may be used for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// The calls of a member of a pool.
    Member,
    /// Asking for a certificate. An agent does that before it joins.
    Enrolment,
}

/// The error of a call in the words that Consul's agents act on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
struct CallFailure(String);

/// A result, with its own charge if it is long; or the text of an error.
type Concluded = Result<(Output, Option<Charge>), CallFailure>;

pub(super) async fn answer(peer: &Arc<ConsulPeer>, scope: Scope, request: Result<Request, Unread>) -> Answer {
    let request = match request {
        Ok(request) => request,
        Err(unread) => return refuse(peer, unread),
    };
    let answer = match request.decode() {
        Ok((header, arguments)) => {
            let name = format!("{:.NAME_CHARACTERS_MAX$}", field(&header, "ServiceMethod").text());
            let concluded = contain(pin!(run(peer, scope, &name, &arguments))).await;
            let concluded = concluded.unwrap_or_else(|panicked| Err(CallFailure(panicked.to_string())));
            encode(peer, &name, field(&header, "Seq").unsigned(), concluded)
        }
        Err(unread) => refuse(peer, unread),
    };
    Answer { charge: answer.charge.or(Some(request.into_charge())), ..answer }
}

/// Consul doesn't look at the method and the number in an answer, which are unknown here.
fn refuse(peer: &ConsulPeer, unread: Unread) -> Answer {
    peer.warn(&unread);
    let text = if let Unread::NoRoom(no_room) = unread { refusal::text(&no_room.into()) } else { unread.to_string() };
    encode(peer, "", 0, Err(CallFailure(text)))
}

async fn run(peer: &Arc<ConsulPeer>, scope: Scope, name: &str, arguments: &Value<'_>) -> Concluded {
    // Anybody may ask for a certificate, and strangers must not fill the table.
    let count = |refusal: &Refusal| {
        if scope == Scope::Member {
            peer.shared.unsupported.note(name, refusal, peer.address);
        }
    };
    let admitted = admit(peer, scope, name, arguments).await.inspect_err(count);
    let (method, context) = admitted.map_err(|refusal| CallFailure(refusal::text(&refusal)))?;
    let outcome = async { (method.handler)(&context, arguments)?.await }.await.inspect_err(count);
    let text = if context.may_have_written() { refusal::text_after_write } else { refusal::text };
    outcome.and_then(|output| charged(peer, output)).map_err(|refusal| CallFailure(text(&refusal)))
}

async fn admit(
    peer: &Arc<ConsulPeer>,
    scope: Scope,
    name: &str,
    arguments: &Value<'_>,
) -> Result<(&'static Method, Context), Refusal> {
    let context = match scope {
        Scope::Member => Context::admit(peer).await?,
        Scope::Enrolment => Context::new(peer, Asker::Client(peer.address)),
    };
    let method = table::find(name).filter(|_| table::ENROLMENTS.contains(&name) == (scope == Scope::Enrolment));
    let Some(method) = method else {
        if scope == Scope::Member {
            peer.shared.unsupported.add(&format!("the method {name}"), peer.address);
        }
        // After these words, agents fall back to older methods.
        return Err(Refusal::Rejected(format!("rpc: can't find method {name}")));
    };
    method.check(arguments)?;
    Ok((method, context.with_options(arguments)?))
}

fn charged(peer: &ConsulPeer, output: Output) -> Result<(Output, Option<Charge>), Refusal> {
    if output.0.len() <= CALL_BYTES {
        return Ok((output, None));
    }
    let mut charge = peer.charge();
    charge.add(output.0.len())?;
    Ok((output, Some(charge)))
}

fn encode(peer: &ConsulPeer, method: &str, sequence: u64, concluded: Concluded) -> Answer {
    peer.shared.calls_served.increment();
    let (error, (output, charge)) = match concluded {
        Ok(result) => (String::new(), result),
        // An empty text would mean success.
        Err(CallFailure(text)) if text.is_empty() => ("the request failed".to_owned(), (Output::empty(), None)),
        Err(CallFailure(text)) => (format!("{text:.ERROR_CHARACTERS_MAX$}"), (Output::empty(), None)),
    };
    if !error.is_empty() {
        peer.shared.calls_failed.increment();
    }
    let header = Fields::new().with("ServiceMethod", method).with("Seq", sequence).with("Error", error);
    Answer { bytes: Bytes::from(header.to_bytes()).chain(output.0.into()), charge }
}
