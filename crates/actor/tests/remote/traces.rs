//! Traces across nodes, as OpenTelemetry's SDK records them.

use std::sync::{Arc, Mutex};

use opentelemetry::trace::{SpanId, TracerProvider as _};
use opentelemetry_sdk::error::OTelSdkResult;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::trace::{SdkTracerProvider, SpanData, SpanExporter};
use quorate_actor::cluster::{Cluster, Kind, providers};
use quorate_actor::trace::{OpenTelemetry, TRACEPARENT, TRACESTATE};
use quorate_actor::{Envelope, Headers, System};
use tracing::subscriber::DefaultGuard;
use tracing::{Dispatch, Instrument as _, info_span};
use tracing_subscriber::layer::SubscriberExt as _;

use crate::remote::*;

#[derive(Clone, Debug, Default)]
struct Spans(Arc<Mutex<Vec<SpanData>>>);

impl SpanExporter for Spans {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        self.0.lock().unwrap().extend(batch);
        Ok(())
    }
}

impl Spans {
    /// Records the spans of this thread.
    fn record() -> (Self, (Dispatch, DefaultGuard)) {
        let spans = Self::default();
        let tracer = SdkTracerProvider::builder().with_simple_exporter(spans.clone()).build().tracer("test");
        // With a single subscriber, tracing lets any thread decide for all whether a line of code is of interest.
        let second = Dispatch::new(tracing_subscriber::registry());
        let subscriber = tracing_subscriber::registry().with(tracing_opentelemetry::layer().with_tracer(tracer));
        (spans, (second, tracing::subscriber::set_default(subscriber)))
    }

    /// The names of the spans, or of their actors, from the root to the span `end`.
    fn path(&self) -> String {
        let spans = std::mem::take(&mut *self.0.lock().unwrap());
        let end = spans.iter().find(|span| span.name == "end");
        let path = std::iter::successors(end, |child| {
            let parent = spans.iter().find(|span| span.span_context.span_id() == child.parent_span_id)?;
            assert_eq!(parent.span_context.trace_id(), child.span_context.trace_id());
            Some(parent)
        });
        let names = path.map(|span| match span.attributes.iter().find(|it| it.key.as_str() == "actor") {
            Some(actor) => actor.value.to_string(),
            None => span.name.to_string(),
        });
        Vec::from_iter(names).into_iter().rev().collect::<Vec<_>>().join(" ")
    }
}

#[derive(Protocol)]
enum Trip {
    /// Each stop is a way to send and an actor, such as `tell far/x`. The answer has the headers at the last stop.
    Go(Vec<String>, Reply<Headers>),
}

struct Guide(Cluster);

fn find(cluster: &Cluster, name: &str) -> Address<Trip> {
    match name.split_once('/') {
        Some(("guide", identity)) => cluster.address("guide", identity),
        Some((_, name)) => cluster.remote().address(&cluster.home("guide", "7").unwrap().node, name),
        None => cluster.system().lookup(name).unwrap().address().unwrap(),
    }
}

impl Actor for Guide {
    type Message = Trip;

    async fn receive(&mut self, cx: &mut Context<Self>, Trip::Go(stops, reply): Trip) -> Result<(), Failure> {
        let Some((stop, rest)) = stops.split_first() else {
            info_span!("end").in_scope(|| reply.send(cx.headers().clone()));
            return Ok(());
        };
        let (way, name) = stop.split_once(' ').unwrap();
        let (next, rest) = (find(&self.0, name), rest.to_vec());
        match way {
            "tell" => next.tell(Trip::Go(rest, reply)).await?,
            "forward" => cx.forward(&next, Trip::Go(rest, reply)).await?,
            "ask" => reply.finish(next.ask(|it| Trip::Go(rest, it)).await),
            _ => cx.reenter(async {}, move |_, _, ()| Ok(next.try_tell(Trip::Go(rest, reply))?)),
        }
        Ok(())
    }
}

/// Two members with the guides `x` and `y`. The second has this system, and also hosts virtual guides.
async fn members(system: impl Fn() -> System) -> [Cluster; 2] {
    let provider = providers::Test::new();
    let far = Cluster::builder(&pipes::node(&system()).await, provider.clone());
    let far = far.kind(Kind::new("guide", |it| Guide(it.cluster().clone()))).start().await.unwrap();
    let near = Cluster::builder(&pipes::node(&System::builder().propagator(w3c()).build()).await, provider);
    let members = [near.start().await.unwrap(), far];
    for (member, name) in members.iter().flat_map(|member| ["x", "y"].map(|name| (member, name))) {
        let own = member.clone();
        member.remote().register::<Trip>().unwrap();
        member.system().spawn_named(name, Props::new(move || Guide(own.clone()))).unwrap();
    }
    members
}

fn w3c() -> OpenTelemetry<TraceContextPropagator> {
    OpenTelemetry::new(TraceContextPropagator::new())
}

fn go(stops: &[&str]) -> impl FnOnce(Reply<Headers>) -> Trip {
    |reply| Trip::Go(stops.iter().map(ToString::to_string).collect(), reply)
}

#[tokio::test(start_paused = true)]
async fn a_trace_follows_tells_and_asks_to_remote_and_virtual_actors() {
    let (spans, _recording) = Spans::record();
    let [near, _far] = members(|| System::builder().propagator(w3c()).build()).await;
    let cases: [(&[&str], _); 4] = [
        (&["tell y", "tell far/x"], "request x y x end"),
        (&["ask far/y", "forward x"], "request x y x end"),
        (&["forward guide/7", "ask guide/8"], "request x $virtual/guide/7 $virtual/guide/8 end"),
        (&["reenter far/y"], "request x x y end"),
    ];
    for (stops, path) in cases {
        async { find(&near, "x").ask(go(stops)).await.unwrap() }.instrument(info_span!("request")).await;
        testkit::settle().await;
        assert_eq!(spans.path(), path);
    }
    assert_eq!(find(&near, "far/x").ask(go(&[])).await, Ok(Headers::new()));
    testkit::settle().await;
    assert_eq!(spans.path(), "end");
}

#[tokio::test(start_paused = true)]
async fn a_context_from_outside_goes_on_and_a_node_without_a_propagator_sees_its_headers() {
    const TRACE: &str = "4bf92f3577b34da6a3ce929d0e0e4736";
    let (spans, _recording) = Spans::record();
    let [near, _far] = members(System::new).await;
    let send = |parent: String| {
        let envelope = |reply| Envelope::new(go(&["tell far/x"])(reply)).with_header(TRACESTATE, "congo=t61");
        find(&near, "x").ask_with(|reply| envelope(reply).with_header(TRACEPARENT, parent))
    };
    let headers = send(format!("00-{TRACE}-00f067aa0ba902b7-01")).await.unwrap();
    let span = spans.0.lock().unwrap().iter().find(|span| span.name == "receive").unwrap().clone();
    assert_eq!(span.parent_span_id, SpanId::from_hex("00f067aa0ba902b7").unwrap());
    assert_eq!(headers[TRACEPARENT], format!("00-{TRACE}-{}-01", span.span_context.span_id()));
    assert_eq!(headers[TRACESTATE], "congo=t61");

    let headers = send("nonsense".into()).await.unwrap();
    assert!(headers[TRACEPARENT].starts_with("00-") && !headers.contains_key(TRACESTATE), "{headers:?}");
}
