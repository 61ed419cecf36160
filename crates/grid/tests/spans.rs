//! The spans in which links run. This is a program of its own, because `tracing` remembers for a whole process that
//! nobody wanted a span.

use quorate_actor::System;
use quorate_actor::cluster::providers::Test;
use quorate_actor::remote::Remote;
use quorate_grid::actors::Actors;
use quorate_grid::hosts::{Host, OnDeath};
use quorate_grid::{Builder, Descriptor};
use tracing::Span;
use tracing_subscriber::Registry;
use tracing_subscriber::fmt::FormattedFields;
use tracing_subscriber::fmt::format::DefaultFields;
use tracing_subscriber::prelude::*;
use tracing_subscriber::registry::LookupSpan as _;

/// Its name and its fields, as a log would show them.
fn current_span() -> String {
    let shown = Span::current().with_subscriber(|(id, subscriber)| {
        let span = subscriber.downcast_ref::<Registry>().unwrap().span(id).unwrap();
        format!("{} {}", span.name(), span.extensions().get::<FormattedFields<DefaultFields>>().unwrap())
    });
    shown.unwrap_or_default()
}

#[tokio::test]
async fn a_link_runs_in_the_span_of_its_subsystem() {
    tracing_subscriber::registry().with(tracing_subscriber::fmt::layer().with_ansi(false).with_test_writer()).init();
    let system = Builder::new("test");
    let inner = system.inner("inner", |system| {
        let (input, output) = (system.input("in").crosses(), system.output("out").crosses());
        input.map(|_: u8| current_span()).to(output);
        (input, output)
    });
    system.input("in").crosses().through(inner).to(system.output("out").crosses());
    let system = system.build().unwrap();

    let remote = Remote::builder(&System::new()).start().await.unwrap();
    let host = Host::builder("a", &system).start(&remote, Test::new()).await.unwrap();
    host.apply(Descriptor::new(1, "a", OnDeath::Wait)).await.unwrap();
    let (inlet, outlet, _) = Actors::new(&system).detach_all().start(&System::new()).unwrap();
    for (name, (inlet, outlet)) in [("subsystem ", host.open()), ("system ", (inlet, outlet))] {
        inlet.send(system.port("/in").unwrap(), 0_u8).await.unwrap();
        drop(inlet);
        let span = outlet.collect().await.unwrap().take(system.port::<String>("/out").unwrap()).remove(0);
        assert!(span.starts_with(name) && span.ends_with(r#"path="/inner""#), "{span}");
    }
}
