//! `ListProcesses` and `GetProcessDiagnostics`, served and called.

use prost::Message;
use regex_lite::RegexBuilder;
use tokio::time::timeout;

use super::dial::PROBE;
use super::grpc::{self, BATCH_BYTES_MAX, Code, Status};
use super::messages::{
    About, GetProcessDiagnosticsResponse, ListProcessesRequest, ListProcessesResponse, Pid, matching,
};
use super::{Dialect, ProtoActor, address_of};
use crate::remote::ActorId;

/// The longest list. It stays below the 4 MiB that gRPC's clients take.
const LISTED_MAX: usize = 20_000;
/// The most memory that a peer's regular expression may take. The time of a match grows with it.
const REGEX_BYTES_MAX: usize = 16 << 10;

/// Which names [`ProtoActor::processes`] lists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pattern<'a> {
    /// Those that contain this. The empty text matches all.
    Part(&'a str),
    /// This one.
    Exact(&'a str),
    /// Those in which this regular expression finds a match.
    Regex(&'a str),
}

/// Why a node has not listed or described its processes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CallError {
    /// The node was not asked, because the call would end its process.
    #[error("the node speaks the old dialect, and this call would crash it")]
    OldDialect,
    /// The node can't be reached, or has refused.
    #[error("the call failed: {0}")]
    Failed(String),
}

impl ProtoActor {
    /// The actors of a node whose names match. Only the [new dialect](Dialect::New) has this.
    pub async fn processes(&self, node: &str, pattern: Pattern<'_>) -> Result<Vec<ActorId>, CallError> {
        let (pattern, matching) = match pattern {
            Pattern::Part(text) => (text.into(), matching::PART),
            Pattern::Exact(text) => (text.into(), matching::EXACT),
            Pattern::Regex(text) => (text.into(), matching::REGEX),
        };
        let request = ListProcessesRequest { pattern, matching };
        let response: ListProcessesResponse = self.call_once(node, grpc::LIST_PROCESSES, request).await?;
        Ok(response.pids.into_iter().map(|pid| self.id_of(pid)).collect())
    }

    /// What a node says about one of its actors, for people to read. Only the [new dialect](Dialect::New) has this.
    pub async fn diagnostics(&self, node: &str, name: &str) -> Result<String, CallError> {
        let request = About { pid: Some(Pid { address: address_of(node).into(), id: name.into(), request_id: 0 }) };
        let response: GetProcessDiagnosticsResponse = self.call_once(node, grpc::GET_DIAGNOSTICS, request).await?;
        Ok(response.text)
    }

    async fn call_once<A: Message + Default>(
        &self,
        node: &str,
        method: &str,
        request: impl Message,
    ) -> Result<A, CallError> {
        // Whatever the node answers shows its dialect.
        let touched = if self.dialect_of(node).is_none() { self.touch(node, PROBE).await.err() } else { None };
        match (self.dialect_of(node), touched) {
            (Some(Dialect::New), _) => {}
            (None, Some(error)) => return Err(CallError::Failed(error.to_string())),
            _ => return Err(CallError::OldDialect),
        }
        let call = async {
            let (client, _connection) = self.connect(node).await.map_err(Status::unavailable)?;
            let (_writer, mut reader) = grpc::call(client, &self.origin(node), method, &request).await?;
            reader.expect(BATCH_BYTES_MAX).await
        };
        let answer = timeout(self.remote.settings().peer_timeout, call).await.map_err(Status::unavailable);
        answer.flatten().map_err(|status| CallError::Failed(status.text))
    }

    pub(super) fn serve_list(&self, request: ListProcessesRequest) -> Result<ListProcessesResponse, Status> {
        let pattern = &*request.pattern;
        let matches: &dyn Fn(&str) -> bool = match request.matching {
            matching::PART => &|name| name.contains(pattern),
            matching::EXACT => &|name| name == pattern,
            matching::REGEX => {
                let regex = RegexBuilder::new(pattern).size_limit(REGEX_BYTES_MAX).build().map_err(Status::invalid)?;
                &move |name| regex.is_match(name)
            }
            other => return Err(Status::invalid(format!("there is no match type {other}"))),
        };
        let actors = self.remote.system().actors();
        let names = actors.iter().map(crate::Pid::name).filter(|name| matches(name));
        let mut pids: Vec<_> = names.take(LISTED_MAX + 1).map(|name| self.pid_here(&name)).collect();
        if pids.len() > LISTED_MAX {
            return Err(Status::new(Code::ResourceExhausted, format!("more than {LISTED_MAX} actors match")));
        }
        pids.sort();
        Ok(ListProcessesResponse { pids })
    }

    pub(super) fn serve_diagnostics(&self, request: About) -> Result<GetProcessDiagnosticsResponse, Status> {
        let name = request.pid.ok_or(Status::invalid("the request has no PID"))?.id;
        let status = self.remote.system().lookup(&name).and_then(|pid| pid.status());
        let status = status.ok_or(Status::new(Code::NotFound, "no actor has this name"))?;
        let text = serde_json::json!({
            "message_type": status.message_type,
            "mailbox_len": status.mailbox_len,
            "received": status.received,
            "parent": status.parent.map(|parent| parent.to_string()),
        });
        Ok(GetProcessDiagnosticsResponse { text: text.to_string() })
    }
}
