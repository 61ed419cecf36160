//! What a secondary asks a primary of Consul about tokens, and about where its data came from.

use std::sync::Arc;

use quorate_node::extension::{Link, Resolution, Store, has_copies};
use quorate_protocol::{AclQuery, Answered, Call, Caller, Consistency, Holder, Origin, Query, Refusal, Request, calls};
use quorate_state::{ANONYMOUS_SECRET, AclEntry, Revocation, Token};

/// What a primary of ours would reply to [`calls::resolve_for`].
pub(crate) async fn resolve(
    link: &Link,
    store: &Store,
    caller: &Caller,
    replication: Caller,
) -> Result<Resolution, Refusal> {
    let caller = Caller::with_token(caller.token().unwrap_or(ANONYMOUS_SECRET));
    let own = query(link, caller.clone(), Query::Acl(AclQuery::OwnToken), Consistency::Default);
    let token = token_in(own.via(|request| link.ask(request)).await?);
    let token = token.filter(|it| !it.is_local).ok_or_else(Refusal::unknown_token)?;
    let (rules, origin) = tokio::try_join!(rules_of(link, store, caller, &token, replication), origin_of(link))?;
    let holder = Holder { accessor: token.accessor, expires_ms: token.expires_ms(), rules, allows_by_default: false };
    Ok((holder, token.grants.clone().into(), Revocation::of(&token), Some(origin.0)))
}

/// Consul shows a token only those of its policies that count in the primary, so asking as the token comes last.
async fn rules_of(
    link: &Link,
    store: &Store,
    caller: Caller,
    token: &Token,
    replication: Caller,
) -> Result<Vec<Arc<str>>, Refusal> {
    let state = store.snapshot();
    let datacenter = link.origin();
    if has_copies(&state, &token.grants) {
        return Ok(Holder::rules_of(&token.grants, &state, datacenter));
    }
    let expand = query(link, replication, Query::Acl(AclQuery::Expanded(token.accessor)), Consistency::Default);
    let entries = match expand.via(|request| link.ask(request)).await.map(entries_in) {
        Err(Refusal::Denied(_)) => {
            let resolve = calls::resolve_for(datacenter.to_owned()).by(caller).to(&link.datacenter);
            let (holder, ..) = resolve.via(|request| link.ask(request)).await?;
            return Ok(holder.rules);
        }
        Ok(entries) if entries.is_empty() => return Err(Refusal::unknown_token()),
        entries => entries?,
    };
    let policy = |entry: &AclEntry| if let AclEntry::Policy(it) = entry { Some(it.clone()) } else { None };
    let grants = Vec::from_iter(entries.iter().filter_map(AclEntry::grants));
    Ok(Holder::rules_in(entries.iter().filter_map(policy).collect(), &grants, datacenter))
}

/// The origin of a primary of either kind. Anybody may ask for what it is made of.
pub(super) async fn origin_of(link: &Link) -> Result<Origin, Refusal> {
    match token_of(link, Caller::with_token(ANONYMOUS_SECRET)).await {
        Ok(Some(anonymous)) => return Ok(Origin::of_acls(&anonymous)),
        Ok(None) => return Err(Refusal::Remote(format!("{:?} has not set up its ACLs yet", link.datacenter))),
        Err(Refusal::AclsDisabled) => {}
        Err(refusal) => return Err(refusal),
    }
    let roots = query(link, Caller::anonymous(), Query::ServiceRoots, Consistency::Consistent);
    match link.call(roots).await {
        Ok(answered) => Ok(Origin::of_ca(&answered.content().service_roots()?.cluster_id)),
        Err(Refusal::ConnectDisabled) => Ok(Origin::UNKNOWN),
        Err(refusal) => Err(refusal),
    }
}

/// A caller's token, as the primary has it now.
pub(super) async fn token_of(link: &Link, caller: Caller) -> Result<Option<Arc<Token>>, Refusal> {
    link.call(query(link, caller, Query::Acl(AclQuery::OwnToken), Consistency::Consistent)).await.map(token_in)
}

fn query(link: &Link, caller: Caller, query: Query, consistency: Consistency) -> Call<Answered, Request> {
    calls::read(query, consistency).by(caller).to(&link.datacenter)
}

fn entries_in(answered: Answered) -> Vec<AclEntry> {
    answered.content().acl().unwrap_or_default().to_vec()
}

fn token_in(answered: Answered) -> Option<Arc<Token>> {
    if let AclEntry::Token(token) = entries_in(answered).pop()? { Some(token) } else { None }
}
