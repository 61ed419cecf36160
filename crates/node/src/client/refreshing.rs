//! The tokens that are being refreshed in the background, so that each is asked about only once at a time.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, PoisonError};

use crate::caller::Caller;

/// See the module's description. Only cached tokens are refreshed, so the cache's bound holds here, too.
#[derive(Default)]
pub(crate) struct Refreshing(Arc<Mutex<HashSet<Caller>>>);

/// A refresh that lasts as long as this lives.
pub(crate) struct Refresh(Arc<Mutex<HashSet<Caller>>>, Caller);

impl Refreshing {
    /// Begins a refresh, unless one is under way.
    pub(crate) fn begin(&self, caller: &Caller) -> Option<Refresh> {
        let is_new = self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(caller.clone());
        is_new.then(|| Refresh(self.0.clone(), caller.clone()))
    }
}

impl Drop for Refresh {
    fn drop(&mut self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.1);
    }
}
