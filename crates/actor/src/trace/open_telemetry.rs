//! The propagator for programs that use `tracing-opentelemetry`.

use opentelemetry::Context;
use opentelemetry::propagation::{Extractor, Injector, TextMapPropagator};
use opentelemetry::trace::TraceContextExt as _;
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt as _;

use super::Propagator;
use crate::envelope::Headers;

/// Carries the contexts of `tracing-opentelemetry` 0.34 and `opentelemetry` 0.33. For other versions, implement
/// [`Propagator`] yourself: it takes a call to each method of their `TextMapPropagator`.
///
/// ```
/// use opentelemetry_sdk::propagation::TraceContextPropagator;
/// use quorate_actor::{System, trace::OpenTelemetry};
///
/// # #[tokio::main(flavor = "current_thread")] async fn main() {
/// let system = System::builder().propagator(OpenTelemetry::new(TraceContextPropagator::new())).build();
/// # }
/// ```
#[derive(Debug)]
pub struct OpenTelemetry<P>(P);

impl<P: TextMapPropagator> OpenTelemetry<P> {
    /// Uses `TraceContextPropagator`, or a composite that includes it, such as one that adds baggage.
    pub fn new(propagator: P) -> Self {
        Self(propagator)
    }
}

impl<P: TextMapPropagator + Send + Sync + 'static> Propagator for OpenTelemetry<P> {
    fn inject(&self, headers: &mut Headers) {
        // A program may also start spans through OpenTelemetry's own API.
        let context = Some(Span::current().context()).filter(Context::has_active_span);
        self.0.inject_context(&context.unwrap_or_else(Context::current), &mut Carrier(headers));
    }

    fn extract(&self, headers: &Headers, span: &Span) {
        // It fails only if nobody records the span.
        let _ = span.set_parent(self.0.extract_with_context(&Context::new(), &Carrier(headers)));
    }
}

struct Carrier<H>(H);

impl Injector for Carrier<&mut Headers> {
    fn set(&mut self, key: &str, value: String) {
        if !value.is_empty() {
            self.0.insert(key.to_owned(), value);
        }
    }
}

impl Extractor for Carrier<&Headers> {
    fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    fn keys(&self) -> Vec<&str> {
        self.0.keys().map(String::as_str).collect()
    }
}
