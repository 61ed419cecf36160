//! Changes documents, together with what the failover controller publishes in keys and in the catalog. Nothing waits
//! for documents, so they have no topic.

use crate::effects::Effects;
use crate::{DocumentChange, Refusal, Response, State, TxnError};

impl State {
    /// Carries out the whole change, or nothing of it.
    pub(super) fn change_documents(&mut self, change: DocumentChange, effects: &mut Effects) -> Response {
        let DocumentChange { since, documents, steps, events } = change;
        if since != self.documents_changed() {
            return Response::Flag(false);
        }
        // The steps go first, because only they can fail.
        if let Err(errors) = self.apply_txn(steps, effects)
            && let Some(TxnError { operation, reason }) = errors.first()
        {
            return Response::Refused(Refusal::Invalid(format!("step {operation} failed: {reason}")));
        }
        for (key, content) in documents {
            if self.documents.set(key, content) {
                self.documents.changed = Some(effects.index);
                effects.unwatched();
            }
        }
        events.into_iter().for_each(|event| effects.note(|| event));
        Response::Flag(true)
    }
}
