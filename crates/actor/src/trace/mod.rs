//! Traces that follow messages from actor to actor, and from node to node.
//!
//! Give each system a [`Propagator`]. A message that is sent within a span then carries that span's context in the
//! [W3C headers](https://www.w3.org/TR/trace-context/) `traceparent` and `tracestate`. Its actor handles it in a child
//! span named `receive`, whether it is local, remote or virtual. So does what follows from the handler through
//! [`reenter`](crate::Context::reenter), [`request`](crate::Context::request) or the stash.
//!
//! With the feature `opentelemetry`, `OpenTelemetry` is the propagator for `tracing-opentelemetry`.
//!
//! - A message without a context gets no span, unless its actor is [traced](crate::Props::traced).
//! - An envelope that has a `traceparent` already keeps it.
//! - The spans have the level `INFO` and the target `quorate_actor`. A filter that drops them ends the trace.
//! - A node without a propagator, or of an earlier release, sees ordinary [headers](crate::Context::headers).
//!   [`propagate_headers`](crate::middleware::propagate_headers) passes them on.
//! - Timers, reminders and the subscribers of a topic don't continue a trace.

#[cfg(feature = "opentelemetry")]
mod open_telemetry;

use tracing::Span;

#[cfg(feature = "opentelemetry")]
pub use self::open_telemetry::OpenTelemetry;
use crate::envelope::Headers;

/// The header with the trace, the span and whether they are sampled.
pub const TRACEPARENT: &str = "traceparent";
/// The header with what vendors add to that.
pub const TRACESTATE: &str = "tracestate";

/// Turns a trace context into headers and back. See [`SystemBuilder::propagator`](crate::SystemBuilder::propagator).
pub trait Propagator: Send + Sync + 'static {
    /// Adds the context of the current span, if there is one: [`TRACEPARENT`], and any other headers.
    fn inject(&self, headers: &mut Headers);

    /// Makes the context in the headers the parent of a new span. Headers that it can't read must be ignored.
    fn extract(&self, headers: &Headers, span: &Span);
}

/// Which messages an actor handles in a span.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tracing {
    Off,
    /// Those that carry a context.
    Continued,
    Always,
}
