//! Acknowledged writes are durable: whatever crashed, every server has all of them once the cluster has settled. What a
//! restore has undone is gone.

use super::{Property, View};
use crate::clients::UNDONE;

#[derive(Default)]
pub(super) struct AcknowledgedWrites;

impl Property for AcknowledgedWrites {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        if !view.settled {
            return Ok(());
        }
        let journal = view.accounts.journal();
        for server in view.servers {
            if server.inside.state.key(UNDONE.as_bytes()).is_some() {
                return Err(format!("{} still has what a restore has undone", server.id()));
            }
            for (key, value) in &journal {
                let found = server.inside.state.key(key.as_bytes()).map(|entry| entry.value.to_vec());
                if found.as_deref() != Some(value.as_bytes()) {
                    return Err(format!("{} lost the acknowledged {key}: it has {found:?}", server.id()));
                }
            }
        }
        Ok(())
    }
}
