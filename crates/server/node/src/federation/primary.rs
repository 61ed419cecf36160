//! Which requests a secondary sends to the primary, and how it waits for a write to come back.

use std::sync::Arc;

use quorate_protocol::{
    AclQuery, AclRequest, Ask, Body, Consistency, LinkState, Query, ReadError, Refusal, Reply, Request, Served, calls,
};
use quorate_state::{ANONYMOUS_TOKEN, AclEntry, AclId, Feed, State, Token, Topic};
use tokio::time::Instant;

use super::{Datacenters, REPLICATION_WAIT, not_copied};
use crate::routing::link::Link;
use crate::routing::{LeaderWait, next_try};

impl Datacenters {
    /// The primary, if a request has to go there. The refusals are Consul's.
    pub(crate) async fn primary_for(&self, request: &Request, wait: LeaderWait) -> Result<Option<String>, Refusal> {
        if let Body::Config(_) = request.body {
            return self.primary_of_config(wait).await;
        }
        if self.acl.config().is_none() || !self.acl.is_secondary() {
            return Ok(None);
        }
        // A local token that was created a moment ago must not be mistaken for a global one.
        let names_token = matches!(
            request.body,
            Body::Logout | Body::Acl(AclRequest::Delete(AclId::Token(_)) | AclRequest::CloneToken(..))
        );
        if names_token && self.is_global(request)? {
            self.catch_up(Consistency::Default, wait).await?;
        } else if let Body::Ask(Ask { query: Query::Acl(AclQuery::OwnToken), consistency, .. }) = request.body
            && self.is_global(request)?
        {
            self.catch_up(consistency, wait).await?;
        }
        let is_global = self.is_global(request)?;
        Ok(self.local.remote_primary(&self.store.published()).filter(|_| is_global).map(str::to_owned))
    }

    pub(crate) async fn catch_up(&self, consistency: Consistency, wait: LeaderWait) -> Result<(), ReadError> {
        let deadline = Instant::now() + wait.0;
        loop {
            match self.role.ready(consistency, wait).await {
                Err(ReadError::NotLeader { .. }) if Instant::now() < deadline => next_try(deadline).await,
                ready => return ready.map(drop),
            }
        }
    }

    fn is_global(&self, request: &Request) -> Result<bool, Refusal> {
        let state = self.store.published();
        let replicates = self.acl.replicates_tokens();
        let local_or = |reason: &str| if replicates { Ok(false) } else { Err(Refusal::Rejected(reason.to_owned())) };
        let logins = || local_or("Token replication is required for auth methods to function");
        let is_global = |token: Option<&Arc<Token>>| token.is_none_or(|token| !token.is_local);
        let lacks_tokens = !replicates || state.token(ANONYMOUS_TOKEN).is_none();
        match &request.body {
            Body::Acl(change) => match change {
                AclRequest::Bootstrap(_) => Err(Refusal::Rejected(Refusal::AclsDisabled.to_string())),
                AclRequest::CreateToken(token, _) | AclRequest::Write(AclEntry::Token(token)) if token.is_local => {
                    local_or("Local tokens are disabled")
                }
                AclRequest::Write(AclEntry::AuthMethod(method)) if replicates && method.token_locality == "global" => {
                    Err(only_in_primary())
                }
                AclRequest::Write(AclEntry::AuthMethod(_) | AclEntry::BindingRule(_))
                | AclRequest::Delete(AclId::AuthMethod(_) | AclId::BindingRule(_)) => logins(),
                // Until the first copy, what is here is this datacenter's own.
                AclRequest::Delete(id) if !state.has_read_only_acls() && state.acl_entry(id).is_some() => Ok(false),
                AclRequest::CloneToken(accessor, _) | AclRequest::Delete(AclId::Token(accessor)) => {
                    Ok(is_global(state.token(*accessor).or_else(|| state.token_with_secret_id(*accessor))))
                }
                AclRequest::CreateToken(..) | AclRequest::Write(_) | AclRequest::Delete(_) => Ok(true),
            },
            Body::Login(login) if state.auth_method(&login.method).is_some_and(|it| it.token_locality == "global") => {
                Err(only_in_primary())
            }
            Body::Login(_) => logins(),
            Body::Logout => logins().map(|_| is_global(state.token_by_secret(&request.caller.digest()))),
            Body::Ask(Ask { query: Query::Acl(query), .. }) => match query {
                AclQuery::OwnToken => {
                    let primary = self.local.remote_primary(&state).unwrap_or_default();
                    Ok(self.acl.needs_primary(&request.caller) && (lacks_tokens || self.is_up(primary)))
                }
                AclQuery::Entry(AclId::Token(accessor)) | AclQuery::Expanded(accessor) => {
                    Ok(lacks_tokens && state.token(*accessor).is_none())
                }
                AclQuery::Tokens(_) => Ok(!replicates),
                AclQuery::Entry(AclId::AuthMethod(_) | AclId::BindingRule(_))
                | AclQuery::AuthMethods
                | AclQuery::BindingRules(_) => logins(),
                AclQuery::Entry(_)
                | AclQuery::PolicyNamed(_)
                | AclQuery::RoleNamed(_)
                | AclQuery::Policies
                | AclQuery::Roles(_) => Ok(false),
            },
            _ => Ok(false),
        }
    }

    /// Whether a different datacenter answers and has a leader.
    pub(super) fn is_up(&self, datacenter: &str) -> bool {
        self.wan().and_then(|wan| wan.link(datacenter)).is_ok_and(|link| link.state() == LinkState::Up)
    }

    /// Has the primary answer a request. A write returns when it is in effect here too.
    pub(crate) async fn forward_to_primary(self: &Arc<Self>, primary: &str, request: Request) -> Served {
        let link = match self.wan().and_then(|wan| wan.link(primary)) {
            Ok(link) => link,
            Err(refusal) => return Served::Now(Err(refusal)),
        };
        let request = Request { caller: self.acl.for_remote(request.caller), datacenter: "".into(), ..request };
        if let Body::Config(change) = request.body {
            return Served::Now(Box::pin(self.configure_in(&link, request.caller, *change)).await);
        }
        let Body::Ask(ask) = &request.body else { return Served::Now(self.write_in(&link, request).await) };
        let is_own_token = ask.query == Query::Acl(AclQuery::OwnToken);
        let this = self.clone();
        let waits = ask.wait.is_some();
        let read = Box::pin(async move {
            let _permit = waits.then(|| this.parked.take_permit(request.client)).transpose()?;
            if is_own_token {
                // The primary would also accept its own local tokens.
                this.acl.permissions_in_state(&request.caller).await?;
            }
            link.ask(request).await
        });
        if waits { Served::Later(read) } else { Served::Now(read.await) }
    }

    async fn write_in(&self, link: &Link, request: Request) -> Result<Reply, Refusal> {
        let creates_token = matches!(request.body, Body::Acl(AclRequest::CreateToken(..) | AclRequest::CloneToken(..)));
        let reply = link.ask(request).await?;
        let has_token = self.acl.tokens.replication().token().is_some();
        if !has_token && !self.store.published().has_read_only_acls() {
            // Nothing is copied yet, and this may be the very write that sets replication up.
            self.acl.forget_all();
            return Ok(reply);
        }
        // A new token works without its copy, and its secret must not be lost.
        if self.is_copied(link, &reply).await || creates_token {
            return Ok(reply);
        }
        Err(not_copied(link))
    }

    async fn is_copied(&self, link: &Link, written: &Reply) -> bool {
        let index = if let Reply::Acl(Some(entry)) = written {
            entry.stamp().modified
        } else {
            let Ok(index) = link.call(calls::last_deletion().to(&link.datacenter)).await else { return false };
            index
        };
        let has_it = |state: &State| {
            let has_reached =
                state.cursor(&Feed::Acls).is_some_and(|it| it.source == link.datacenter && it.index >= index);
            // The primary may have moved since.
            has_reached
                || matches!(written, Reply::Acl(Some(new))
                    if state.acl_entry(&new.id()).is_some_and(|it| state.acl_named(it).is_same_as(new)))
        };
        self.until(&[Topic::Replicas], REPLICATION_WAIT, has_it).await
    }
}

fn only_in_primary() -> Refusal {
    Refusal::Rejected(
        "Invalid Auth Method: TokenLocality 'global' can only be used in the primary datacenter".to_owned(),
    )
}
