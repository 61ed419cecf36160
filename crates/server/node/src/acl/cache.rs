//! Compiled rules, kept so that a request pays for neither parsing nor merging.
//!
//! There are two tables, both bounded: what is known about each secret, and the compiled form of each set of rules. A
//! thousand tokens of one role share one entry in the second. Unknown secrets are never kept, so guessing evicts
//! nothing.

use std::sync::{Arc, Mutex};

use quorate_acl::{Authorizer, DefaultPolicy};
use quorate_base::panics::OrAbort as _;
use quorate_protocol::{Bearer, Held, Holder, Refusal};
use quorate_state::{Grants, Index, Revocation, SecretDigest, Token};
use ring::digest::{Context, SHA256};
use tokio::time::Instant;

use crate::local::generations::Generations;

/// The most memory that each table may take: some 50,000 tokens with a kilobyte of rules.
const TABLE_BYTES_MAX: usize = 128 << 20;
/// What an entry takes besides its rules.
const ENTRY_BYTES: usize = 1 << 10;

/// See the module's description.
pub(crate) struct Cache {
    known: Mutex<Generations<SecretDigest, (Arc<Held>, Source)>>,
    compiled: Mutex<Generations<[u8; 32], Arc<Authorizer>>>,
}

/// Where the knowledge about a secret came from, which says how long it holds.
#[derive(Clone)]
pub(crate) enum Source {
    /// A server's own state. It holds while that has the same token, and no policy or role has changed.
    State { token: Arc<Token>, rules_changed: Index },
    /// A server that was asked at this time.
    Server(Instant),
    /// The primary datacenter.
    Primary(Arc<Resolved>),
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
        self.known.lock().or_abort().get(secret).filter(|(_, source)| holds(source)).map(|(held, _)| held.clone())
    }

    /// What the primary datacenter said about a secret, however long ago.
    pub(crate) fn resolved(&self, secret: &SecretDigest) -> Option<(Arc<Held>, Arc<Resolved>)> {
        match self.known.lock().or_abort().get(secret)? {
            (held, Source::Primary(resolved)) => Some((held.clone(), resolved.clone())),
            _ => None,
        }
    }

    /// Forgets all secrets.
    pub(crate) fn forget_all(&self) {
        *self.known.lock().or_abort() = Generations::new(TABLE_BYTES_MAX);
    }

    /// Forgets a secret.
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
        self.known.lock().or_abort().insert(secret, (held.clone(), source), weight(holder.bytes()));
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
