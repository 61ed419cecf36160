//! A watch never misses the last change: once the cluster has settled, what each watcher last saw is the current
//! content.

use super::{Property, View};
use crate::clients::watched;

#[derive(Default)]
pub(super) struct Watches;

impl Property for Watches {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        let Some(server) = view.servers.first().filter(|_| view.settled) else {
            return Ok(());
        };
        for (prefix, last_seen) in view.accounts.last_seen() {
            let present = watched(&server.inside.state, &prefix);
            if last_seen != present {
                return Err(format!("a watcher of {prefix:?} last saw {last_seen:?}, but the content is {present:?}"));
            }
        }
        Ok(())
    }
}
