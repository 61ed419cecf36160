//! On any server: carries requests to the leader, and caches the answers to reads for when there is none.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use hyper::StatusCode;
use quorate_base::panics::OrAbort as _;
use quorate_failover::Failover;
use quorate_node::FailoverGateway;
use quorate_protocol::Access;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use super::message::{Answered, encode_outcome};
use super::request::{Failure, MARK, Read, Request};
use crate::admission::ANONYMOUS;
use crate::answer::Answer;
use crate::settings::Settings;

/// How long the leader may take. It waits for a few probes and a commit at most.
const TIMEOUT: Duration = Duration::from_secs(30);
/// How many answers are cached.
const CACHED_MAX: usize = 256;
/// How large they may be together. A cluster takes about 1 kB for each server.
const CACHED_BYTES_MAX: usize = 8 << 20;

/// The way to the leader's controller.
pub struct Gateway {
    failover: Failover,
    settings: watch::Receiver<Settings>,
    /// Oldest first.
    cache: Mutex<VecDeque<(Read, Instant, Bytes)>>,
}

impl FailoverGateway for Gateway {
    fn answer(&self, accessor: Option<Uuid>, access: Access, message: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move { encode_outcome(self.ask(accessor, access, &message).await) })
    }
}

impl Gateway {
    /// Of the settings, only those count that forbid changes.
    pub fn new(failover: Failover, settings: watch::Receiver<Settings>) -> Self {
        Self { failover, settings, cache: Mutex::default() }
    }

    async fn ask(&self, accessor: Option<Uuid>, access: Access, message: &[u8]) -> Result<Answered, Failure> {
        let request = Request::decode(access, message)?;
        let body = match &request {
            Request::Read(read) => return self.with_cache(read, self.call("", &request, Failure::unavailable).await),
            Request::Plan(_) | Request::Operation(_) => self.call("", &request, Failure::unavailable).await?,
            Request::Begin(..) | Request::Acknowledge(..) => {
                self.call(&self.admit_change(accessor)?, &request, Failure::uncertain).await?
            }
        };
        Ok(Answered { body, age_ms: None })
    }

    /// Returns the caller's name for the audit.
    fn admit_change(&self, accessor: Option<Uuid>) -> Result<String, Failure> {
        let settings = self.settings.borrow();
        let forbidden = |text| Failure::new(StatusCode::FORBIDDEN, text);
        match accessor {
            _ if settings.is_read_only => Err(forbidden("failover.api.read_only is set on the server")),
            Some(accessor) => Ok(format!("token {accessor}")),
            // Without ACLs, these routes must not open what orchestrator's API keeps closed.
            None if settings.allows_anonymous_mutations && settings.users.is_empty() => Ok(ANONYMOUS.to_owned()),
            None => Err(forbidden(
                "changes to databases need an ACL token (with acl:write if the default policy is allow), or \
                 failover.api with allow_anonymous_mutations and no users",
            )),
        }
    }

    /// `lost` makes the failure for a call that was sent and got no answer.
    async fn call(&self, who: &str, request: &Request, lost: fn(String) -> Failure) -> Result<Bytes, Failure> {
        if !self.failover.node().is_in_touch() {
            return Err(Failure::unavailable("No cluster leader; nothing was done"));
        }
        let call = [MARK, &Answer::bare((who, request)).body].concat();
        let answer = timeout(TIMEOUT, self.failover.call(call.into())).await;
        let answer = answer.map_err(|_| lost(format!("the leader has not answered within {TIMEOUT:?}")))?;
        match Answer::decode(&answer.map_err(|error| lost(error.to_string()))?) {
            Some(Answer { status: StatusCode::OK, body }) => Ok(body),
            Some(Answer { status: StatusCode::INTERNAL_SERVER_ERROR, .. }) => {
                Err(Failure::unavailable("the leader runs a release without this route; nothing was done"))
            }
            Some(Answer { status, body }) => Err(Failure::new(status, String::from_utf8_lossy(&body))),
            None => Err(lost("the leader's answer can't be read".to_owned())),
        }
    }

    fn with_cache(&self, read: &Read, answer: Result<Bytes, Failure>) -> Result<Answered, Failure> {
        let mut cache = self.cache.lock().or_abort();
        if answer.as_ref().is_err_and(|failure| failure.status == StatusCode::SERVICE_UNAVAILABLE)
            && let Some((_, at, body)) = cache.iter().find(|(cached, ..)| cached == read)
        {
            return Ok(Answered { body: body.clone(), age_ms: Some(at.elapsed().as_millis() as u64) });
        }
        cache.retain(|(cached, ..)| cached != read);
        let body = answer?;
        // A copy, since the answer may be a part of a connection's much larger buffer.
        cache.push_back((read.clone(), Instant::now(), Bytes::copy_from_slice(&body)));
        while cache.len() > CACHED_MAX || cache.iter().map(|(.., body)| body.len()).sum::<usize>() > CACHED_BYTES_MAX {
            cache.pop_front();
        }
        Ok(Answered { body, age_ms: None })
    }
}
