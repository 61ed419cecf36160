//! Which streams share their queries about the catalog, and whose token those queries use.
//!
//! Tokens that may read all services and nodes get the same answers, so any one of them can ask for all. If it has lost
//! that permission, the server refuses instead of filtering: see [`Caller::borrowed`].

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use quorate_base::panics::OrAbort as _;
use quorate_protocol::Caller;
use tokio::sync::watch;
use tokio::time::Instant;

use super::room::Allowance;

/// How long a token shares nothing after a server has refused it. That outlasts this agent's cached copy, by default.
const EXCLUSION: Duration = Duration::from_mins(1);

/// What decides which queries a stream gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Scope {
    /// Whether it takes part in the shared queries.
    pub(super) shares: bool,
    /// A digest of its token's rules. New rules get new queries, because Consul's servers don't end a wait for them.
    pub(super) rules: Option<[u8; 32]>,
}

/// The token of one stream.
pub(crate) struct Token {
    pub(crate) caller: Caller,
    /// Streams with the same token have the same one.
    pub(super) allowance: Allowance,
    scope: watch::Sender<Scope>,
    excluded_until: Mutex<Instant>,
}

impl Token {
    pub(crate) fn scope(&self) -> watch::Receiver<Scope> {
        self.scope.subscribe()
    }

    pub(super) fn set(&self, mut new: Scope) {
        new.shares &= Instant::now() >= *self.excluded_until.lock().or_abort();
        self.scope.send_if_modified(|old| std::mem::replace(old, new) != new);
    }

    fn stop_sharing(&self) {
        self.scope.send_if_modified(|scope| std::mem::take(&mut scope.shares));
    }
}

/// The tokens of all streams. The newest comes first, since a rolling deployment replaces it last.
#[derive(Default)]
pub(super) struct Tokens(Mutex<VecDeque<Weak<Token>>>);

impl Tokens {
    pub(super) fn add(&self, caller: Caller) -> Arc<Token> {
        let mut all = self.0.lock().or_abort();
        all.retain(|token| token.strong_count() > 0);
        let same = all.iter().filter_map(Weak::upgrade).find(|token| token.caller == caller);
        let token = Arc::new(Token {
            caller,
            allowance: same.map(|token| token.allowance.clone()).unwrap_or_default(),
            scope: watch::Sender::default(),
            excluded_until: Mutex::new(Instant::now()),
        });
        all.push_front(Arc::downgrade(&token));
        token
    }

    /// The caller for a shared query. `lender` is replaced if its stream has ended or no longer shares. `None` if no
    /// stream does.
    pub(super) fn borrow(&self, lender: &mut Weak<Token>) -> Option<Caller> {
        let all = self.0.lock().or_abort();
        let mut candidates = std::iter::once(&*lender).chain(&*all).filter_map(Weak::upgrade);
        let token = candidates.find(|token| token.scope.borrow().shares)?;
        *lender = Arc::downgrade(&token);
        Some(token.caller.borrowed())
    }

    /// Has a stream read for itself, whatever this agent has cached about its token.
    pub(super) fn exclude(lender: &Weak<Token>) {
        if let Some(token) = lender.upgrade() {
            *token.excluded_until.lock().or_abort() = Instant::now() + EXCLUSION;
            token.stop_sharing();
        }
    }

    /// Has all streams read for themselves, until their tokens are reviewed again.
    pub(super) fn stop_sharing(&self) {
        self.0.lock().or_abort().iter().filter_map(Weak::upgrade).for_each(|token| token.stop_sharing());
    }

    /// Makes a token the last choice. A failure may be due to it, such as a rate limit.
    pub(super) fn put_last(&self, lender: Weak<Token>) {
        let mut all = self.0.lock().or_abort();
        all.retain(|token| !token.ptr_eq(&lender));
        all.push_back(lender);
    }
}
