//! Which streams share their queries about the catalog, and whose token those queries use.
//!
//! Tokens that may read all services and nodes get the same answers, so any one of them can ask for all. A token that a
//! server has refused or filtered for is never used that way again.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, Weak};

use quorate_base::panics::OrAbort as _;
use quorate_protocol::Caller;
use tokio::sync::watch;

/// Whether a stream takes part in the shared queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sharing {
    Yes,
    No,
    /// A server has shown that its token can't read everything, whatever this agent has cached.
    Never,
}

/// The token of one stream.
pub(crate) struct Token {
    pub(crate) caller: Caller,
    sharing: watch::Sender<Sharing>,
}

impl Token {
    pub(crate) fn sharing(&self) -> watch::Receiver<Sharing> {
        self.sharing.subscribe()
    }

    pub(super) fn set(&self, new: Sharing) {
        self.sharing.send_if_modified(|old| *old != Sharing::Never && std::mem::replace(old, new) != new);
    }
}

/// The tokens of all streams. The oldest comes first, since it is the likeliest to stay.
#[derive(Default)]
pub(super) struct Tokens(Mutex<VecDeque<Weak<Token>>>);

/// A token that a shared query uses. It doesn't keep that token in use after its stream has ended.
pub(super) struct Borrowed {
    pub(super) caller: Caller,
    token: Weak<Token>,
    sharing: watch::Receiver<Sharing>,
}

impl Tokens {
    pub(super) fn add(&self, caller: Caller) -> Arc<Token> {
        let token = Arc::new(Token { caller, sharing: watch::Sender::new(Sharing::No) });
        let mut all = self.0.lock().or_abort();
        all.retain(|token| token.strong_count() > 0);
        all.push_back(Arc::downgrade(&token));
        token
    }

    /// `None` if no stream shares.
    pub(super) fn borrow(&self) -> Option<Borrowed> {
        let all = self.0.lock().or_abort();
        let token = all.iter().filter_map(Weak::upgrade).find(|token| *token.sharing.borrow() == Sharing::Yes)?;
        Some(Borrowed { caller: token.caller.clone(), token: Arc::downgrade(&token), sharing: token.sharing() })
    }

    /// Makes a token the last choice. A failure may be due to it, such as a rate limit.
    pub(super) fn put_last(&self, borrowed: Borrowed) {
        let mut all = self.0.lock().or_abort();
        all.retain(|token| !token.ptr_eq(&borrowed.token));
        all.push_back(borrowed.token);
    }
}

impl Borrowed {
    /// Waits until its stream has ended, or no longer shares.
    pub(super) async fn recalled(&self) {
        let _ = self.sharing.clone().wait_for(|sharing| *sharing != Sharing::Yes).await;
    }

    /// Has its stream read for itself from now on.
    pub(super) fn exclude(self) {
        if let Some(token) = self.token.upgrade() {
            token.set(Sharing::Never);
        }
    }
}
