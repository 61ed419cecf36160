//! The leader makes its cluster one that nodes join with tokens. That cluster is new, or is in use and open.

use quorate_protocol::{ClusterBootstrap, Refusal};
use quorate_state::{
    ANONYMOUS_TOKEN, AclEntry, AclOperation, BuiltInCa, FORMAT_OF_JOINING_LATER, Federate, Link, OPEN_POLICY,
    OPEN_POLICY_NAME, Operation, Policy, PreparedQuery, Response, RosterOperation, Rotation, Secret, Token,
};

use super::Ca;
use super::membership::Membership;
use super::roster::change;
use super::signing::not_made;
use crate::acl::commit;
use crate::routing::LeaderWait;
use crate::server::Leading;

impl Ca {
    /// Each step may be repeated. The last one makes the cluster, so an interruption leaves none half made. After a denial,
    /// asking again won't help.
    pub(super) async fn bootstrap(&self, bootstrap: &ClusterBootstrap, wait: LeaderWait) -> Result<(), Refusal> {
        let leader = self.registrar(wait).await?.leader;
        let state = self.store.snapshot();
        // While the cluster is open, each of its servers may make it: the first may be lost, or several start at once.
        let made = Membership::of(&state).ok();
        let is_open = |ca: &BuiltInCa| ca.cluster.as_ref().is_some_and(|keys| keys.rotation == Rotation::Open);
        let has_root = |ca: &BuiltInCa| ca.roots.iter().any(|root| bootstrap.ca.roots.contains(root));
        if let Some(Membership { ca, roster, .. }) = &made
            && (has_root(ca) || !is_open(ca) || !is_open(&bootstrap.ca))
        {
            let is_ours = roster.node(&bootstrap.node.name).is_some_and(|node| node.id == bootstrap.node.id);
            return is_ours
                .ok_or_else(|| Refusal::denied("a different server has made the cluster; join with a token"));
        }
        if bootstrap.federation.is_none() && state.federation().is_some() {
            return Err(Refusal::denied("this cluster is in a federation, which has to be secured by hand"));
        }
        if is_open(&bootstrap.ca) {
            match leader.commit(&Operation::ActivateFormat(FORMAT_OF_JOINING_LATER)).await {
                Err(Refusal::Rejected(reason)) => return Err(Refusal::denied(reason)),
                activated => activated?,
            };
        }
        if made.is_none() && (bootstrap.admits_anonymous || state.bootstrapped().is_none()) {
            self.clear_query_tokens(leader).await?;
        }
        change(leader, RosterOperation::Join(bootstrap.node.clone())).await?;
        for token in &bootstrap.tokens {
            change(leader, RosterOperation::AddToken(token.clone(), 0)).await?;
        }
        match bootstrap.federation.clone() {
            Some(access) => {
                let replaces = state.roster().and_then(|roster| roster.federation.as_ref()).map(|old| old.version);
                let federate = Federate { replaces, access, token: None, is_removal: false };
                change(leader, RosterOperation::Federate(federate)).await?;
            }
            None => self.create_first_token(leader, bootstrap).await?,
        }
        if bootstrap.admits_anonymous && made.is_none() {
            self.admit_anonymous(leader).await?;
        }
        let ca = match made {
            Some(made) => made.succeeded_by(&bootstrap.ca, &self.local.host).map_err(not_made)?,
            None => BuiltInCa { revision: state.ca().map_or(0, |old| old.revision) + 1, ..bootstrap.ca.clone() },
        };
        match leader.commit(&Operation::SetCa(ca.into())).await? {
            Response::Flag(true) => Ok(()),
            _ => Err(Refusal::Conflict("a different server has just changed the cluster's keys".to_owned())),
        }
    }

    async fn create_first_token(&self, leader: Leading<'_>, bootstrap: &ClusterBootstrap) -> Result<(), Refusal> {
        let state = self.store.snapshot();
        if state.token_by_secret(&bootstrap.management_token.digest()).is_some() {
            return Ok(());
        }
        let token = self.acl.management_token(bootstrap.management_token.clone(), "First management token");
        let operation = match state.bootstrapped() {
            None => AclOperation::Bootstrap(token, None),
            Some(_) => AclOperation::Create(AclEntry::Token(token)),
        };
        commit(leader, operation).await.map(drop)
    }

    /// Without ACLs, the token of a prepared query was ignored. It would now be unknown, and stop the query.
    async fn clear_query_tokens(&self, leader: Leading<'_>) -> Result<(), Refusal> {
        let state = self.store.snapshot();
        let is_unknown = |token: &Secret| !token.exposed.is_empty() && state.token_by_secret(&token.digest()).is_none();
        for query in Vec::from_iter(state.queries().filter(|query| is_unknown(&query.token))) {
            let query = PreparedQuery { token: Secret::default(), ..PreparedQuery::clone(query) };
            leader.commit(&Operation::QueryUpdate(query.into())).await?;
        }
        Ok(())
    }

    /// Lets requests without a token do all that they could without ACLs.
    async fn admit_anonymous(&self, leader: Leading<'_>) -> Result<(), Refusal> {
        let state = self.store.snapshot();
        if state.policy(OPEN_POLICY).is_none() {
            let policy = Policy {
                id: OPEN_POLICY,
                name: OPEN_POLICY_NAME.to_owned(),
                description: "Lets programs work without a token, as before; delete it when all have one".to_owned(),
                rules: quorate_acl::open_rules().into(),
                ..Policy::default()
            };
            commit(leader, AclOperation::Create(AclEntry::Policy(policy.into()))).await?;
        }
        let anonymous =
            state.token(ANONYMOUS_TOKEN).ok_or_else(|| Refusal::Failed("ACLs are not set up yet".into()))?;
        let mut anonymous = Token::clone(anonymous);
        anonymous.grants.policies.push(Link::to(OPEN_POLICY));
        commit(leader, AclOperation::Update(AclEntry::Token(anonymous.into()))).await.map(drop)
    }
}
