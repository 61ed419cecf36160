//! Writes audit entries that go with no other change of the registry.

use quorate_topology::{AuditEntry, InstanceKey};

use crate::controller::Controller;
use crate::error::Error;

impl Controller {
    pub(crate) async fn audit(&self, who: &str, operation: &str, key: &InstanceKey, text: String) -> Result<(), Error> {
        let noted = self.change(|registry, at_ms| {
            let key = Some(key.clone());
            registry.note(AuditEntry { at_ms, who: who.into(), operation: operation.into(), key, message: text });
            Ok(())
        });
        noted.await
    }
}
