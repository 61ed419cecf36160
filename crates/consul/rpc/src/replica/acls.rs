//! Copies Consul's policies, roles and global tokens.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_archive::structs::{field, read_policy, read_role, read_token};
use quorate_base::Backoff;
use quorate_base::msgpack::Value;
use quorate_protocol::{Consistency, Delta, FederationReply, Pull, Refusal, Reply};
use quorate_state::{ANONYMOUS_SECRET, ANONYMOUS_TOKEN, AclEntry, AclId, Change, Grants, Policy, Record, Token};
use tokio::time::Instant;

use super::check_whole;
use super::version::Version;
use crate::call::Call;
use crate::error::Error;
use crate::fields::Fields;
use crate::message::QueryMeta;

/// How often the indexes are polled. Blocking queries would cost more: each returns a whole list, changed or not, and
/// none can be cancelled.
const POLLING: Backoff = Backoff::from_millis(50, 400);

/// How many entries are asked for at once.
const BATCH_MAX: usize = 2_048;

/// How often the tables are read before a pull gives up on finding them in agreement.
const ATTEMPTS_MAX: usize = 4;

/// What stands for a secret that the caller may not see.
const REDACTED: &str = "<hidden>";

pub(super) async fn pull(call: &Call, pull: &Pull) -> Result<Delta, Error> {
    let deadline = Instant::now() + pull.wait;
    let mut polling = POLLING;
    loop {
        let mut delta = version(call).await?.delta(call, pull);
        if delta.is_full {
            Tables::read(call, pull).await?.fill(&mut delta, pull);
        }
        if delta.is_full || Instant::now() >= deadline {
            return Ok(delta);
        }
        polling.wait().await;
    }
}

pub(crate) async fn last_deletion(call: &Call) -> Result<Reply, Error> {
    Ok(FederationReply::LastDeletion(version(call).await?.index()).into())
}

/// An empty batch has the index of its table, and needs no permission.
async fn version(call: &Call) -> Result<Version, Error> {
    let index =
        |method| async move { Ok::<_, Error>(QueryMeta::of(&call.read(method, Fields::new()).await?.value()?).index) };
    let (tokens, roles, policies) =
        tokio::try_join!(index("ACL.TokenBatchRead"), index("ACL.RoleBatchRead"), index("ACL.PolicyBatchRead"))?;
    Ok(Version(vec![tokens, roles, policies]))
}

/// All global entries.
struct Tables {
    /// Policies, then roles.
    rules: Vec<AclEntry>,
    tokens: Vec<Token>,
}

impl Tables {
    /// Consul can't return all tables from one state, so an entry is read before those that it links to.
    async fn read(call: &Call, pull: &Pull) -> Result<Self, Error> {
        for _ in 0..ATTEMPTS_MAX {
            let global = Fields::new().with("IncludeGlobal", true);
            let mut tokens = list(call, ("ACL.TokenList", global), "Tokens", read_token).await?;
            if pull.wants_tokens {
                tokens = with_secrets(call, tokens).await?;
            }
            let roles = list(call, ("ACL.RoleList", Fields::new()), "Roles", read_role).await?;
            let Some(policies) = policies(call).await? else { continue };
            let policies = policies.into_iter().map(Arc::new).map(AclEntry::Policy);
            let rules = policies.chain(roles.into_iter().map(Arc::new).map(AclEntry::Role)).collect();
            let tables = Self { rules, tokens };
            if tables.are_whole() {
                return Ok(tables);
            }
        }
        Err(Refusal::Failed("the primary's ACLs are not set up, or kept changing while they were read".to_owned())
            .into())
    }

    /// A link to nothing means that a policy was deleted meanwhile, and what has replaced it may deny something.
    fn are_whole(&self) -> bool {
        let ids = BTreeSet::from_iter(self.rules.iter().map(AclEntry::id));
        let has_targets = |grants: &Grants| {
            grants.policies.iter().all(|link| ids.contains(&AclId::Policy(link.id)))
                && grants.roles.iter().all(|link| ids.contains(&AclId::Role(link.id)))
        };
        self.tokens.iter().any(|token| token.accessor == ANONYMOUS_TOKEN)
            && self.tokens.iter().all(|token| has_targets(&token.grants))
            && self.rules.iter().filter_map(AclEntry::grants).all(has_targets)
    }

    fn fill(self, delta: &mut Delta, pull: &Pull) {
        let ids = delta.rules.insert(self.rules.iter().map(AclEntry::id).collect());
        delta.changes.extend(self.rules.into_iter().map(Change::Acl));
        for mut token in self.tokens {
            if token.accessor == ANONYMOUS_TOKEN {
                token.secret = ANONYMOUS_SECRET.into();
            } else if !pull.wants_tokens {
                ids.push(AclId::Token(token.accessor));
                if pull.cursor.as_ref().is_some_and(|since| token.stamp.modified > since.index) {
                    delta.changes.push(Change::TokenChanged(token.accessor));
                }
                continue;
            }
            delta.changes.push(Change::Acl(AclEntry::Token(token.into())));
        }
    }
}

/// Older releases list tokens without their secrets.
async fn with_secrets(call: &Call, listed: Vec<Token>) -> Result<Vec<Token>, Error> {
    let (stubs, mut tokens): (Vec<_>, Vec<_>) = listed.into_iter().partition(|token| token.secret.exposed.is_empty());
    for batch in stubs.chunks(BATCH_MAX) {
        let ids = Fields::new().with("AccessorIDs", Vec::from_iter(batch.iter().map(|token| token.accessor)));
        tokens.extend(list(call, ("ACL.TokenBatchRead", ids), "Tokens", read_token).await?);
    }
    if tokens.iter().any(|token| matches!(&*token.secret.exposed, "" | REDACTED)) {
        return Err(Refusal::denied("copying tokens needs acl = \"write\"").into());
    }
    Ok(tokens)
}

/// All policies with their rules; `None` if one is missing. Consul doesn't say whether it was deleted or withheld.
async fn policies(call: &Call) -> Result<Option<Vec<Policy>>, Error> {
    let stubs = list(call, ("ACL.PolicyList", Fields::new()), "Policies", read_policy).await?;
    let mut policies = Vec::new();
    for batch in stubs.chunks(BATCH_MAX) {
        let ids = Fields::new().with("PolicyIDs", Vec::from_iter(batch.iter().map(|policy| policy.id)));
        policies.extend(list(call, ("ACL.PolicyBatchRead", ids), "Policies", read_policy).await?);
    }
    Ok((policies.len() == stubs.len()).then_some(policies))
}

/// The entries in one field of a call's result.
async fn list<T: Clone + Into<AclEntry> + Send + 'static>(
    call: &Call,
    (method, arguments): (&'static str, Fields),
    name: &'static str,
    read: fn(&Value<'_>) -> Option<T>,
) -> Result<Vec<T>, Error> {
    let returned = call.query(method, arguments, Consistency::Consistent, None).await?;
    let release = call.version();
    let entries = call.decode(returned, move |result| {
        if field(result, "Removed").is_true() || QueryMeta::of(result).is_filtered_by_acls {
            return Err(Refusal::denied("the primary withheld some ACL entries").into());
        }
        let entries = field(result, name).items().iter().filter(|entry| !is_legacy_token(entry));
        let read_whole = |original| {
            let entry = read(original).ok_or_else(|| Error::malformed("an ACL entry has an invalid id or time"))?;
            check_whole(release, original, || Record::Acl(entry.clone().into())).map(|()| entry)
        };
        entries.map(read_whole).collect()
    });
    entries.await
}

/// Without its own rules such a token could do more, so it is not copied. Whoever uses it is told why.
fn is_legacy_token(entry: &Value<'_>) -> bool {
    field(entry, "Legacy").is_true() || matches!(field(entry, "AccessorID"), Value::Bytes([]))
}
