//! Replaces the built-in certificate authority. Nothing waits for it, so it has no topic and no index.

use std::sync::Arc;

use crate::{BuiltInCa, ROOTS_MAX, Refusal, Response, State};

impl State {
    /// Replaces the CA, if the new one is its next revision.
    pub(super) fn set_ca(&mut self, new: BuiltInCa) -> Response {
        if new.roots.len() > ROOTS_MAX {
            let text =
                format!("{ROOTS_MAX} roots are still trusted, which is the limit; wait until the oldest has ended");
            return Response::Refused(Refusal::Invalid(text));
        }
        if new.revision.checked_sub(1) != Some(self.ca.as_ref().map_or(0, |old| old.revision)) {
            return Response::Flag(false);
        }
        self.ca = Some(Arc::new(new));
        Response::Flag(true)
    }
}
