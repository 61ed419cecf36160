//! Reads for people who look into a cluster. A server answers them, because they go through far more than they return,
//! or through entries that the caller may not read as a whole. They never wait for a change and are not cached.

mod access;
mod keys;

use quorate_state::State;

pub use self::access::{AccessQuery, Explanation, MatchedRule, Subject};
pub use self::keys::{KeyMatch, KeySearch, Lock, SearchResult, locks};

/// What is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Inspect {
    /// Keys whose name or value contains a text.
    Keys(KeySearch),
    /// The keys that sessions hold.
    Locks,
    /// Whether a token may do something, and why.
    Access(Box<AccessQuery>),
    /// The auth methods that work in a browser. Anybody may ask.
    LoginMethods,
}

/// The answer to the [`Inspect`] of the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Inspected {
    /// What the search found.
    Keys(SearchResult),
    /// By key.
    Locks(Vec<Lock>),
    /// The decision with its reason.
    Access(Explanation),
    /// The name and the display name of each.
    LoginMethods(Vec<(String, String)>),
}

impl Inspected {
    /// Whether encoding it should be left to another thread.
    pub fn is_long(&self) -> bool {
        const LONG_ENTRIES: usize = 256;
        let entries = match self {
            Self::Keys(result) => result.matches.len(),
            Self::Locks(locks) => locks.len(),
            Self::Access(explanation) => explanation.rules.len(),
            Self::LoginMethods(methods) => methods.len(),
        };
        entries > LONG_ENTRIES
    }
}

/// Answers [`Inspect::LoginMethods`].
pub fn login_methods(state: &State) -> Vec<(String, String)> {
    let methods = state.auth_methods().filter(|method| method.kind == "oidc");
    methods.map(|method| (method.name.clone(), method.display_name.clone())).collect()
}
