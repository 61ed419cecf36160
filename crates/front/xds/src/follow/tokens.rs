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

/// Whether a stream takes part in the shared queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sharing {
    Yes,
    No,
}

/// The token of one stream.
pub(crate) struct Token {
    pub(crate) caller: Caller,
    /// Streams with the same token have the same one.
    pub(super) allowance: Allowance,
    sharing: watch::Sender<Sharing>,
    excluded_until: Mutex<Instant>,
}

impl Token {
    pub(crate) fn sharing(&self) -> watch::Receiver<Sharing> {
        self.sharing.subscribe()
    }

    pub(super) fn set(&self, sharing: Sharing) {
        let new = if Instant::now() < *self.excluded_until.lock().or_abort() { Sharing::No } else { sharing };
        self.sharing.send_if_modified(|old| std::mem::replace(old, new) != new);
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
            sharing: watch::Sender::new(Sharing::No),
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
        let token = candidates.find(|token| *token.sharing.borrow() == Sharing::Yes)?;
        *lender = Arc::downgrade(&token);
        Some(token.caller.borrowed())
    }

    /// Has a stream read for itself, whatever this agent has cached about its token.
    pub(super) fn exclude(lender: &Weak<Token>) {
        if let Some(token) = lender.upgrade() {
            *token.excluded_until.lock().or_abort() = Instant::now() + EXCLUSION;
            token.set(Sharing::No);
        }
    }

    /// Makes a token the last choice. A failure may be due to it, such as a rate limit.
    pub(super) fn put_last(&self, lender: Weak<Token>) {
        let mut all = self.0.lock().or_abort();
        all.retain(|token| !token.ptr_eq(&lender));
        all.push_back(lender);
    }
}
