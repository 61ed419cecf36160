//! Keeps a member's summary in the key `quorate-actor/CLUSTER/members/ID`.
//!
//! A session holds the key. It ends with the check of the member's service, and then the servers delete the key.

use std::time::Duration;

use quorate_api::client::{Client, Error, PutCondition, Query, Write};
use quorate_api::session::LockDelay;
use quorate_api::{ServiceCheck, SessionCreate};
use tokio::time::Instant;

use crate::cluster::membership::{Call, SummaryStore};

/// Ends a session that its member no longer uses. It outlasts several missed refreshes.
const SESSION_TTL: &str = "30s";

/// The pause after a denied request. The agent logs each of them.
const DENIED_PAUSE: Duration = Duration::from_secs(300);

pub(super) struct SummaryKey {
    client: Client,
    prefix: String,
    session: Option<Session>,
    denied_at: Option<Instant>,
}

struct Session {
    id: String,
    member: String,
}

impl SummaryKey {
    pub(super) fn new(client: Client, cluster: &str) -> Self {
        Self { client, prefix: format!("quorate-actor/{cluster}/members/"), session: None, denied_at: None }
    }

    /// Returns false if the key can't be locked.
    async fn write(&mut self, member: &str, json: &str) -> Result<bool, Error> {
        let key = format!("{}{member}", self.prefix);
        // The read comes first, so that a token without access to the key creates no session.
        let stored = self.client.kv_get(&key, &Query::default()).await?.value;
        let session = self.live_session(member).await?;
        if stored.is_some_and(|pair| pair.session == session && pair.value_bytes() == json.as_bytes()) {
            return Ok(true);
        }
        self.client.kv_put(&key, json, &Write { condition: PutCondition::Acquire(session), ..Write::default() }).await
    }

    /// Renews the session, which writes nothing, or creates one. That of a former id has ended with its service.
    async fn live_session(&mut self, member: &str) -> Result<String, Error> {
        if let Some(session) = self.session.as_ref().filter(|session| session.member == member)
            && self.client.session_renew(&session.id).await?.is_some()
        {
            return Ok(session.id.clone());
        }
        let wanted = SessionCreate {
            name: "quorate-actor summary".into(),
            behavior: Some("delete".into()),
            ttl: SESSION_TTL.into(),
            lock_delay: Some(LockDelay(Default::default())),
            service_checks: Some(vec![ServiceCheck { id: format!("service:{member}"), ..ServiceCheck::default() }]),
            ..SessionCreate::default()
        };
        let id = self.client.session_create(&wanted).await?;
        self.session = Some(Session { id: id.clone(), member: member.to_owned() });
        Ok(id)
    }
}

impl SummaryStore for SummaryKey {
    fn store<'a>(&'a mut self, member: &'a str, json: &'a str) -> Call<'a, ()> {
        Box::pin(async move {
            if self.denied_at.is_none_or(|at| at.elapsed() >= DENIED_PAUSE) {
                match self.write(member, json).await {
                    Ok(true) => return Ok(()),
                    Ok(false) => return Err("a different session holds its key".into()),
                    Err(error) if error.status() == Some(403) => self.denied_at = Some(Instant::now()),
                    Err(error) => return Err(error.into()),
                }
            }
            Err(format!("the token needs key:write for {} and session:write for the agent's node", self.prefix).into())
        })
    }
}
