//! The events of the audit log, in the format of Consul Enterprise: one before a request is handled, and one after.
//!
//! **Invariant:** of a body, an event has only the names of what it touches. Every text from the client has passed
//! through a [`Redactor`](crate::redact::Redactor).

mod auth;
mod operations;
mod request;

use std::sync::Arc;

use hyper::StatusCode;
use quorate_api::acl::Time;
use quorate_base::Host;
use quorate_node::Handle;
use quorate_protocol::Caller;
use serde::Serialize;

use self::auth::{Auth, Identities};
pub(crate) use self::operations::Operations;
use self::operations::Touched;
pub(crate) use self::request::AuditedRequest;

/// Takes each event as a line of JSON. It must not block.
pub type AuditSink = Arc<dyn Fn(&[u8]) + Send + Sync>;

/// The status of a request whose client left before the answer, as nginx logs it.
const CLIENT_LEFT: &str = "499";

/// Writes the events of one agent.
pub(crate) struct Auditor {
    host: Host,
    identities: Arc<Identities>,
    sink: AuditSink,
}

impl Auditor {
    pub(crate) fn new(node: &Handle, sink: AuditSink) -> Arc<Self> {
        Arc::new(Self { host: node.host().clone(), identities: Arc::new(Identities::new(node.clone())), sink })
    }

    /// Writes the first event of a request.
    pub(crate) async fn start(
        self: Arc<Self>,
        caller: Caller,
        request: AuditedRequest,
        operations: Operations,
    ) -> Operation {
        let auth = self.identities.of(&caller).await;
        let operation = Operation { auditor: self, caller, auth, request, operations, status: None };
        operation.write("OperationStart", None);
        operation
    }
}

/// A request in progress. Dropping it writes the second event, so a client can't avoid that by leaving.
pub(crate) struct Operation {
    auditor: Arc<Auditor>,
    caller: Caller,
    auth: Option<Auth>,
    request: AuditedRequest,
    operations: Operations,
    status: Option<StatusCode>,
}

impl Operation {
    pub(crate) async fn complete(mut self, status: StatusCode) {
        self.status = Some(status);
        // The request may have outlasted an outage during which nobody could confirm its token.
        if self.auth.is_none() && status.is_success() {
            self.auth = self.auditor.identities.of(&self.caller).await;
        }
    }

    fn write(&self, stage: &'static str, response: Option<Response<'_>>) {
        let Auditor { host, sink, .. } = &*self.auditor;
        let now = Time::from_ms(host.wall.now_ms());
        let nobody = Auth::default();
        let payload = Payload {
            id: host.random.uuid().to_string(),
            version: "1",
            r#type: "HTTPEvent",
            timestamp: now,
            auth: self.auth.as_ref().unwrap_or(&nobody),
            request: &self.request,
            operations: self.operations.noted(),
            response,
            stage,
        };
        // These types always encode.
        if let Ok(mut line) = serde_json::to_vec(&Event { created_at: now, event_type: "audit", payload }) {
            line.push(b'\n');
            sink(&line);
        }
    }
}

impl Drop for Operation {
    fn drop(&mut self) {
        let status = self.status.as_ref().map_or(CLIENT_LEFT, StatusCode::as_str);
        self.write("OperationComplete", Some(Response { status }));
    }
}

#[derive(Serialize)]
struct Event<'a> {
    created_at: Time,
    event_type: &'static str,
    payload: Payload<'a>,
}

#[derive(Serialize)]
struct Payload<'a> {
    id: String,
    version: &'static str,
    r#type: &'static str,
    timestamp: Time,
    auth: &'a Auth,
    request: &'a AuditedRequest,
    /// Known once the body has been read, so never in the first event.
    #[serde(skip_serializing_if = "Option::is_none")]
    operations: Option<&'a [Touched]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    response: Option<Response<'a>>,
    stage: &'static str,
}

#[derive(Serialize)]
struct Response<'a> {
    status: &'a str,
}
