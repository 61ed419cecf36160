//! Where a system hands [trace contexts](crate::trace) to its propagator.

use tracing::{Span, info_span};

use super::System;
use crate::envelope::{Headers, Label};
use crate::failure::caught;
use crate::pid::Process;
use crate::trace::{TRACEPARENT, TRACESTATE, Tracing};

/// The filters of existing programs name it.
const SPAN_TARGET: &str = "quorate_actor::actor::lifecycle";

impl System {
    /// Gives a message the current context, unless it has one.
    #[inline]
    pub(crate) fn start_trace(&self, label: &mut Label) {
        if self.0.propagator.is_some() && !label.headers().contains_key(TRACEPARENT) {
            self.replace_trace(label);
        }
    }

    /// Gives a message the current context, if there is one.
    pub(crate) fn replace_trace(&self, label: &mut Label) {
        let Some(propagator) = &self.0.propagator else { return };
        let mut context = Headers::new();
        if caught(|| propagator.inject(&mut context)).is_ok() && !context.is_empty() {
            label.headers_mut().remove(TRACESTATE);
            label.headers_mut().append(&mut context);
        }
    }

    /// The span in which an actor handles a message.
    pub(crate) fn span_for(&self, tracing: Tracing, label: &Label, actor: &dyn Process) -> Span {
        let propagator = self.0.propagator.as_ref().filter(|_| label.headers().contains_key(TRACEPARENT));
        if tracing != Tracing::Always && propagator.is_none() {
            return Span::none();
        }
        let parent = label.span().and_then(Span::id);
        let span = info_span!(target: SPAN_TARGET, parent: parent, "receive", actor = %actor.name());
        if let Some(propagator) = propagator {
            drop(caught(|| propagator.extract(label.headers(), &span)));
        }
        span
    }
}
