//! What a secondary asks a primary of Consul about tokens, and about where its data came from.

use std::sync::Arc;

use quorate_protocol::{
    AclQuery, Answer, Ask, Body, Caller, Consistency, FederationReply, FederationRequest, Holder, Origin, Query,
    Refusal, Reply, Request,
};
use quorate_state::{ANONYMOUS_SECRET, AclEntry, Feed, Grants, Revocation, State, Token};

use super::Acl;
use super::tokens::AgentToken;
use crate::wan::Link;

impl Acl {
    /// What a primary of ours would reply to [`FederationRequest::Resolve`].
    pub(super) async fn resolve_in_foreign(&self, link: &Link, caller: &Caller) -> Result<Reply, Refusal> {
        let caller = Caller::with_token(caller.token().unwrap_or(ANONYMOUS_SECRET));
        let own = query(link, caller.clone(), Query::Acl(AclQuery::OwnToken), Consistency::Default);
        let token = token_in(link.ask(own).await?).filter(|it| !it.is_local).ok_or_else(Refusal::unknown_token)?;
        let (rules, origin) = tokio::try_join!(self.foreign_rules(link, caller, &token), origin_of(link))?;
        let holder =
            Holder { accessor: token.accessor, expires_ms: token.expires_ms(), rules, allows_by_default: false };
        Ok(FederationReply::Resolve(holder, token.grants.clone().into(), Revocation::of(&token), Some(origin.0)).into())
    }

    /// Consul shows a token only those of its policies that count in the primary, so asking as the token comes last.
    async fn foreign_rules(&self, link: &Link, caller: Caller, token: &Token) -> Result<Vec<Arc<str>>, Refusal> {
        let (state, datacenter) = (self.store.snapshot(), self.local.datacenter());
        if has_copies(&state, &token.grants) {
            return Ok(Holder::rules_of(&token.grants, &state, datacenter));
        }
        let replication = self.for_remote(self.tokens.get(AgentToken::Replication));
        let expand = query(link, replication, Query::Acl(AclQuery::Expanded(token.accessor)), Consistency::Default);
        let entries = match link.ask(expand).await.map(entries_in) {
            Err(Refusal::Denied(_)) => {
                let resolve = Request::by(caller, FederationRequest::Resolve(datacenter.to_owned()).into());
                return match link.ask(resolve.to(&link.datacenter)).await?.into_federation() {
                    Some(FederationReply::Resolve(holder, ..)) => Ok(holder.rules),
                    _ => Err(Refusal::wrong_reply()),
                };
            }
            Ok(entries) if entries.is_empty() => return Err(Refusal::unknown_token()),
            entries => entries?,
        };
        let policy = |entry: &AclEntry| if let AclEntry::Policy(it) = entry { Some(it.clone()) } else { None };
        let grants = Vec::from_iter(entries.iter().filter_map(AclEntry::grants));
        Ok(Holder::rules_in(entries.iter().filter_map(policy).collect(), &grants, datacenter))
    }
}

/// Whether the policies and roles of these grants have been copied.
pub(super) fn has_copies(state: &State, grants: &Grants) -> bool {
    state.cursor(&Feed::Acls).is_some()
        && grants.policies.iter().all(|link| state.policy(link.id).is_some())
        && grants.roles.iter().all(|link| state.role(link.id).is_some())
}

/// The origin of a primary of either kind. Anybody may ask for what it is made of.
pub(crate) async fn origin_of(link: &Link) -> Result<Origin, Refusal> {
    match token_of(link, Caller::with_token(ANONYMOUS_SECRET)).await {
        Ok(Some(anonymous)) => return Ok(Origin::of_acls(&anonymous)),
        Ok(None) => return Err(Refusal::Remote(format!("{:?} has not set up its ACLs yet", link.datacenter))),
        Err(Refusal::AclsDisabled) => {}
        Err(refusal) => return Err(refusal),
    }
    match link.send(query(link, Caller::anonymous(), Query::ServiceRoots, Consistency::Consistent)).await {
        Ok(Reply::Answered(answered)) => match &answered.answer.answer {
            Answer::ServiceRoots(roots) => Ok(Origin::of_ca(&roots.cluster_id)),
            _ => Err(Refusal::wrong_reply()),
        },
        Ok(_) => Err(Refusal::wrong_reply()),
        Err(refusal) if refusal == Refusal::connect_disabled() => Ok(Origin::UNKNOWN),
        Err(refusal) => Err(refusal),
    }
}

/// A caller's token, as the primary has it now.
pub(crate) async fn token_of(link: &Link, caller: Caller) -> Result<Option<Arc<Token>>, Refusal> {
    link.send(query(link, caller, Query::Acl(AclQuery::OwnToken), Consistency::Consistent)).await.map(token_in)
}

fn query(link: &Link, caller: Caller, query: Query, consistency: Consistency) -> Request {
    Request::by(caller, Body::Ask(Ask { query, consistency, wait: None, near: None })).to(&link.datacenter)
}

fn entries_in(reply: Reply) -> Vec<AclEntry> {
    let Reply::Answered(answered) = reply else { return Vec::new() };
    if let Answer::Acl(entries) = &answered.answer.answer { entries.clone() } else { Vec::new() }
}

fn token_in(reply: Reply) -> Option<Arc<Token>> {
    if let AclEntry::Token(token) = entries_in(reply).pop()? { Some(token) } else { None }
}
