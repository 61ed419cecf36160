//! Sessions.

use std::sync::Arc;

use quorate_archive::structs::{Wire as _, read_session, session_id};
use quorate_base::msgpack::Value;
use quorate_protocol::{Answer, Reply};
use quorate_state::{Response, Session, SessionId};
use uuid::Uuid;

use super::entries::list;
use super::read::Read;
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;

/// No session has the nil id. Asking for it still gives an index.
pub(super) fn get(id: Option<SessionId>) -> Read {
    read("Session.Get").with("SessionID", id.map_or(Uuid::nil(), SessionId::get))
}

pub(super) fn on_node(node: &str) -> Read {
    read("Session.NodeSessions").with("Node", node)
}

pub(super) fn all() -> Read {
    read("Session.List")
}

fn read(method: &'static str) -> Read {
    Read::new(method, |result| sessions(result).map(Answer::Sessions))
}

/// A session that can't be read is an error: leaving it out would tell its owner that it has ended.
fn sessions(result: &Value<'_>) -> Result<Vec<Arc<Session>>, Error> {
    list(result, "Sessions").map(|it| read_session(it).map(Arc::new).ok_or_else(invalid_id)).collect()
}

fn invalid_id() -> Error {
    Error::malformed("a session's id is not a UUID")
}

/// Consul replaces the id with one of its own.
pub(super) async fn create(call: &Call, session: &Session) -> Result<Response, Error> {
    let arguments = Fields::new().with("Op", "create").with("Session", session.write());
    let returned = call.write("Session.Apply", arguments).await?;
    session_id(&returned.value()?).map(Response::Session).ok_or_else(invalid_id)
}

pub(super) async fn destroy(call: &Call, id: SessionId) -> Result<Response, Error> {
    let arguments = Fields::new().with("Op", "destroy").with("Session", Fields::new().with("ID", id.get()));
    call.write("Session.Apply", arguments).await.map(|_| Response::Done)
}

/// Gives a session its full time to live again.
pub(crate) async fn renew_session(call: &Call, id: SessionId) -> Result<Reply, Error> {
    let returned = call.read("Session.Renew", Fields::new().with("SessionID", id.get())).await?;
    Ok(Reply::Session(sessions(&returned.value()?)?.pop()))
}
