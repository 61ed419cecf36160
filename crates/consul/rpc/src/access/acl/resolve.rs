//! Finds the rules of the caller's token, by the calls that any token may make about itself.
//!
//! As for Consul's own agents, any server answers, so this works without a leader.

use std::sync::Arc;

use quorate_archive::structs::field;
use quorate_protocol::{Caller, Consistency, FederationReply, Holder, Refusal, Reply};
use quorate_state::{ANONYMOUS_SECRET, AclEntry, Policy, Revocation, Token};
use uuid::Uuid;

use super::default_policy::allows_by_default;
use super::entries::{Kind, policy_ids, refuse_legacy_token, role_ids};
use super::read::{fetch, own_token};
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;

/// What a server answers if it is asked for a role or a policy that doesn't count for the token.
const NOT_LINKED: &str = "Permission denied";
/// What a server says to a stale read if it needs the primary datacenter and can't reach it.
const PRIMARY_IS_DOWN: [&str; 4] =
    ["rpc error getting client", "No path to datacenter", "Remote DC has no server", "the ACL Datacenter"];
/// From this release on, Consul ignores the rules of legacy tokens.
const WITHOUT_LEGACY_RULES: [u32; 3] = [1, 11, 0];

pub(crate) async fn resolve(call: &Call) -> Result<Reply, Error> {
    let call = call.by(Caller::with_token(call.caller().token().unwrap_or(ANONYMOUS_SECRET)));
    let is_local = call.datacenter() == call.local_datacenter();
    let holder = match (Resolver { call: &call, consistency: Consistency::STALE }).holder().await {
        // No other server would do better, so `down_policy` applies at once.
        Err(error) if is_local && PRIMARY_IS_DOWN.iter().any(|part| error.says(part)) => {
            Err(Refusal::Remote(error.to_string()).into())
        }
        // A follower may lack a new token, and a token may change between two calls. The leader has the last word.
        Err(error) if is_denial(&error) => Resolver { call: &call, consistency: Consistency::Default }.holder().await,
        holder => holder,
    };
    holder.map(Reply::Holder)
}

/// The rules that the caller's token has in a secondary datacenter, if the primary shows it all of its policies.
pub(crate) async fn resolve_for(call: &Call, datacenter: &str) -> Result<Reply, Error> {
    const WITHHELD: &str =
        "this token has policies that don't count in the primary; reading them needs acl.tokens.replication";
    let resolver = Resolver { call, consistency: Consistency::Default };
    let token = resolver.token().await?;
    let entries = resolver.with_roles(token.clone()).await?;
    let ids = policy_ids(&entries);
    let policies = match resolver.policies(&ids).await {
        Ok(policies) if policies.len() == ids.len() => policies,
        Err(error) if !error.says(NOT_LINKED) => return Err(error),
        _ => return Err(Refusal::denied(WITHHELD).into()),
    };
    let rules = Holder::rules_in(policies, &Vec::from_iter(entries.iter().filter_map(AclEntry::grants)), datacenter);
    let holder = Holder { accessor: token.accessor, expires_ms: token.expires_ms(), rules, allows_by_default: false };
    Ok(FederationReply::Resolve(holder, token.grants.clone().into(), Revocation::of(&token), None).into())
}

fn is_denial(error: &Error) -> bool {
    matches!(error, Error::Refused(Refusal::Denied(_))) || error.says(NOT_LINKED) || error.says("ACL not found")
}

struct Resolver<'a> {
    call: &'a Call,
    consistency: Consistency,
}

impl Resolver<'_> {
    async fn holder(&self) -> Result<Holder, Error> {
        let token = self.token().await?;
        let entries = self.with_roles(token.clone()).await?;
        let policies = match self.policies(&policy_ids(&entries)).await {
            Err(error) if error.says(NOT_LINKED) => self.policies_one_by_one(&entries).await?,
            policies => policies?,
        };
        let grants = Vec::from_iter(entries.iter().filter_map(AclEntry::grants));
        let rules = Holder::rules_in(policies, &grants, self.call.datacenter());
        let allows_by_default = allows_by_default(self.call, rules.clone(), self.consistency).await?;
        Ok(Holder { accessor: token.accessor, expires_ms: token.expires_ms(), rules, allows_by_default })
    }

    async fn token(&self) -> Result<Arc<Token>, Error> {
        let returned = self.call.query("ACL.TokenRead", own_token(self.call), self.consistency, None).await?;
        let result = returned.value()?;
        if self.call.version() < WITHOUT_LEGACY_RULES {
            refuse_legacy_token(&result)?;
        }
        let source = field(&result, "SourceDatacenter").text();
        match Kind::Token.all_in(&result)?.pop() {
            // Servers without tokens of their own pass the call on to the primary, which also finds its local ones.
            Some(AclEntry::Token(token)) if token.is_local && source != self.call.datacenter() => {
                Err(Refusal::denied(format!("This is a local token in datacenter {source:?}")).into())
            }
            Some(AclEntry::Token(token)) => Ok(token),
            _ => Err(Refusal::unknown_token().into()),
        }
    }

    async fn with_roles(&self, token: Arc<Token>) -> Result<Vec<AclEntry>, Error> {
        let mut entries = vec![AclEntry::Token(token)];
        if let Some(ids) = role_ids(&entries) {
            entries.extend(fetch(self.call, Kind::Role, "ACL.RoleResolve", ids, self.consistency).await?);
        }
        Ok(entries)
    }

    async fn policies(&self, ids: &[Uuid]) -> Result<Vec<Arc<Policy>>, Error> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let ids = Fields::new().with("PolicyIDs", ids);
        let entries = fetch(self.call, Kind::Policy, "ACL.PolicyResolve", ids, self.consistency).await?;
        Ok(entries
            .into_iter()
            .filter_map(|it| if let AclEntry::Policy(policy) = it { Some(policy) } else { None })
            .collect())
    }

    /// Consul refuses a whole batch if one policy comes from a role, and is only for other datacenters.
    async fn policies_one_by_one(&self, entries: &[AclEntry]) -> Result<Vec<Arc<Policy>>, Error> {
        let mut policies = Vec::new();
        for id in policy_ids(entries) {
            match self.policies(&[id]).await {
                Err(error) if error.says(NOT_LINKED) => {}
                found => policies.extend(found?),
            }
        }
        // A policy that was just replaced is refused in the same words, and its successor may deny something.
        if self.with_roles(self.token().await?).await? != entries {
            return Err(Refusal::denied("the token is being changed; try again").into());
        }
        Ok(policies)
    }
}
