//! Compiled rules, kept so that a request pays for neither parsing nor merging.
//!
//! There are two tables, both bounded: what is known about each secret, and the compiled form of each set of rules. A
//! thousand tokens of one role share one entry in the second. Unknown secrets are never kept, so guessing evicts
//! nothing.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorate_acl::{Authorizer, DefaultPolicy};
use quorate_base::panics::OrAbort as _;
use quorate_protocol::{Bearer, Caller, Held, Holder, Refusal};
use quorate_state::{Grants, Index, Revocation, SecretDigest, State, Token};
use ring::digest::{Context, SHA256};
use tokio::time::Instant;

use crate::local::generations::Generations;

/// The most memory that each table may take: some 50,000 tokens with a kilobyte of rules.
const TABLE_BYTES_MAX: usize = 128 << 20;
/// What an entry takes besides its rules.
const ENTRY_BYTES: usize = 1 << 10;
/// An idle token is confirmed after 2, 4, 8 and so on sweeps, and at least this often: about once an hour.
const CONFIRM_SWEEPS_MAX: u64 = 64;

/// See the module's description.
pub(crate) struct Cache {
    known: Mutex<Generations<SecretDigest, Entry>>,
    compiled: Mutex<Generations<[u8; 32], Arc<Authorizer>>>,
}

struct Entry {
    held: Arc<Held>,
    source: Source,
    /// How many sweeps there were since it was learned.
    sweeps: u64,
}

/// Where the knowledge about a secret came from, which says how long it holds.
#[derive(Clone)]
pub(crate) enum Source {
    /// A server's own state. It holds while that has the same token, and no policy or role has changed.
    State { token: Arc<Token>, rules_changed: Index },
    /// A server that was asked at this time about this caller.
    Server(Instant, Caller),
    /// The primary datacenter, which was asked about this caller.
    Primary(Arc<Resolved>, Caller),
}

/// What the primary datacenter said about a token.
pub(crate) struct Resolved {
    pub(crate) holder: Holder,
    pub(crate) grants: Grants,
    /// Whether this server has had copies of all policies and roles in `grants`. If so, a missing one was deleted.
    pub(crate) had_copies: bool,
    pub(crate) revocation: Revocation,
    pub(crate) asked: Instant,
    /// The index of this server's state that `holder` is up to date with.
    pub(crate) index: Index,
}

impl Default for Cache {
    fn default() -> Self {
        Self { known: Generations::new(TABLE_BYTES_MAX).into(), compiled: Generations::new(TABLE_BYTES_MAX).into() }
    }
}

/// What an entry with this many bytes of rules counts for. Even the largest is kept: compiling it for each request
/// would cost more.
fn weight(rules_bytes: usize) -> usize {
    (ENTRY_BYTES + rules_bytes).min(TABLE_BYTES_MAX / 8)
}

impl Cache {
    /// What is known about a secret, if `holds` accepts its source.
    pub(crate) fn get(&self, secret: &SecretDigest, holds: impl FnOnce(&Source) -> bool) -> Option<Arc<Held>> {
        self.known.lock().or_abort().get(secret).filter(|entry| holds(&entry.source)).map(|entry| entry.held.clone())
    }

    /// What the primary datacenter said about a secret, however long ago.
    pub(crate) fn resolved(&self, secret: &SecretDigest) -> Option<(Arc<Held>, Arc<Resolved>)> {
        match self.known.lock().or_abort().get(secret)? {
            Entry { held, source: Source::Primary(resolved, _), .. } => Some((held.clone(), resolved.clone())),
            _ => None,
        }
    }

    /// Whether anything is known about a secret.
    pub(crate) fn contains(&self, secret: &SecretDigest) -> bool {
        self.known.lock().or_abort().contains(secret)
    }

    /// Drops the tokens that have left `state`, and the rules that nobody holds. Returns the tokens from other sources
    /// that are due to be confirmed.
    pub(crate) fn sweep(&self, state: &State) -> BTreeMap<SecretDigest, Source> {
        let mut due = BTreeMap::new();
        self.known.lock().or_abort().retain(|secret, Entry { source, sweeps, .. }| {
            if matches!(source, Source::State { .. }) {
                return state.token_by_secret(secret).is_some();
            }
            *sweeps += 1;
            if *sweeps > 1 && (sweeps.is_power_of_two() || sweeps.is_multiple_of(CONFIRM_SWEEPS_MAX)) {
                due.insert(*secret, source.clone());
            }
            true
        });
        self.compiled.lock().or_abort().retain(|_, authorizer| Arc::strong_count(authorizer) > 1);
        due
    }

    /// Forgets all secrets.
    pub(crate) fn forget_all(&self) {
        *self.known.lock().or_abort() = Generations::new(TABLE_BYTES_MAX);
    }

    pub(crate) fn forget(&self, secret: &SecretDigest) {
        self.known.lock().or_abort().remove(secret);
    }

    /// Compiles the rules of a secret's holder, and keeps them.
    pub(crate) fn learn(
        &self,
        secret: SecretDigest,
        holder: &Holder,
        source: Source,
        default: DefaultPolicy,
    ) -> Result<Arc<Held>, Refusal> {
        let held = self.compile(Bearer::Token(holder.accessor), &holder.rules, default)?;
        let held = Arc::new(Held { expires_ms: holder.expires_ms, ..held });
        let entry = Entry { held: held.clone(), source, sweeps: 0 };
        self.known.lock().or_abort().insert(secret, entry, weight(holder.bytes()));
        Ok(held)
    }

    /// Compiles rules. This takes about 30 ms per megabyte, unless the same rules were compiled before.
    pub(crate) fn compile(&self, bearer: Bearer, rules: &[Arc<str>], default: DefaultPolicy) -> Result<Held, Refusal> {
        let digest = digest_of(rules, default);
        let known = self.compiled.lock().or_abort().get(&digest).cloned();
        let authorizer = match known {
            Some(authorizer) => authorizer,
            None => {
                // Only an archive can bring such a policy. Skipping it could lose a `deny`.
                let unreadable = |error| Refusal::denied(format!("a policy of this token can't be read: {error}"));
                let parsed: Result<Vec<_>, _> = rules.iter().map(|text| quorate_acl::parse(text)).collect();
                let parsed = parsed.map_err(unreadable)?;
                let authorizer = Arc::new(Authorizer::new(parsed.iter().map(|it| &it.rules), default));
                let bytes = rules.iter().map(|text| text.len()).sum();
                self.compiled.lock().or_abort().insert(digest, authorizer.clone(), weight(bytes));
                authorizer
            }
        };
        Ok(Held { bearer, expires_ms: None, digest, authorizer })
    }
}

fn digest_of(rules: &[Arc<str>], default: DefaultPolicy) -> [u8; 32] {
    let mut context = Context::new(&SHA256);
    context.update(&[default as u8]);
    for text in rules {
        context.update(&text.len().to_le_bytes());
        context.update(text.as_bytes());
    }
    let mut digest = [0; 32];
    digest.copy_from_slice(context.finish().as_ref());
    digest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn learn(cache: &Cache, source: Source) -> Arc<Held> {
        let holder =
            Holder { accessor: uuid::Uuid::nil(), expires_ms: None, rules: Vec::new(), allows_by_default: false };
        cache.learn(SecretDigest::of("secret"), &holder, source, DefaultPolicy::Deny).unwrap()
    }

    #[test]
    fn a_token_that_left_the_state_is_freed_with_its_rules() {
        let cache = Cache::default();
        let source = Source::State { token: Arc::default(), rules_changed: 0 };
        let rules = Arc::downgrade(&learn(&cache, source).authorizer);
        assert!(rules.upgrade().is_some());
        assert!(cache.sweep(&State::default()).is_empty());
        assert!(rules.upgrade().is_none());
    }

    #[test]
    fn an_idle_token_is_confirmed_with_growing_pauses() {
        let cache = Cache::default();
        learn(&cache, Source::Server(Instant::now(), Caller::with_token("secret")));
        let due: Vec<u64> = (1..=200).filter(|_| !cache.sweep(&State::default()).is_empty()).collect();
        assert_eq!(due, [2, 4, 8, 16, 32, 64, 128, 192]);
    }
}
