//! Middleware, tracing spans and the log.

use std::io;
use std::sync::Arc;

use quorate_actor::middleware::{BoxFuture, Next, ReceiveMiddleware, propagate_headers};
use quorate_actor::testkit::{Probe, advance};
use quorate_actor::{Context, Envelope, Failure, SendError, SpawnError, System};
use tracing::subscriber::DefaultGuard;

use crate::kernel::stage::Order::{self, Fail, Note};
use crate::kernel::stage::{Log, Puppet, SECOND, Stage, give, play, run, within};

/// Logs the way in and out, adds 1 to each note, drops note 0, and forgives failures.
struct Layer(&'static str, Log);

impl ReceiveMiddleware<Puppet> for Layer {
    fn receive<'a>(
        &'a self,
        cx: &'a mut Context<Puppet>,
        order: Order,
        next: Next<'a, Puppet>,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            self.1.write(format!("{} in", self.0));
            let outcome = match order {
                Note(0) => Ok(()),
                Note(number) => next.run(cx, Note(number + 1)).await,
                other => next.run(cx, other).await,
            };
            self.1.write(format!("{} {}", self.0, if outcome.is_ok() { "out" } else { "forgives" }));
            Ok(())
        })
    }
}

#[test]
fn receive_middleware_nests_and_can_change_drop_and_forgive() {
    play(async |stage| {
        let layer = |name| Layer(name, stage.log.clone());
        let a = stage.spawn(stage.props("a").on_receive(layer("outer")).on_receive(layer("inner"))).await;
        for (order, log) in [
            (Note(1), "outer in, inner in, a 3, inner out, outer out"),
            (Note(0), "outer in, outer out"),
            (Fail("oops"), "outer in, inner in, inner forgives, outer out"),
        ] {
            give(&a, [order]);
            assert_eq!(stage.seen().await, log);
        }
    });
}

#[test]
fn send_middleware_runs_in_order_and_can_refuse() {
    play(async |stage| {
        let props =
            stage.props("a").on_send(propagate_headers).on_send(|outgoing| match outgoing.message.downcast_ref() {
                Some(13_u32) => outgoing.refuse(),
                _ => outgoing.headers.entry("path".to_owned()).or_default().push_str(", a"),
            });
        let (a, mut probe) = (stage.spawn(props).await, Probe::<u32>::new(&stage.system));
        let (first, second) = (probe.address(), probe.address());
        let order = run(move |_, cx| cx.tell(&first, 1).now().unwrap());
        a.send(Envelope::new(order).with_header("path", "test")).await.unwrap();
        assert_eq!(probe.expect_envelope().await.headers()["path"], "test, a");
        assert_eq!(within(&a, move |cx| cx.tell(&second, 13).now()).await, Err(SendError::Refused));
        assert_eq!(stage.seen().await, "lost an order (refused)");
    });
}

#[test]
fn spawn_middleware_renames_and_refuses() {
    play(async |stage| {
        let system = System::builder()
            .on_spawn(|spawning| {
                spawning.name.make_ascii_lowercase();
                Ok(())
            })
            .on_spawn(|spawning| match spawning.parent {
                Some(parent) => Err(format!("no {} for {parent}", spawning.name)),
                None => Ok(()),
            });
        let (parent, props) = (system.build().spawn_named("ADA", stage.props("a")).unwrap(), stage.props("b"));
        let refusal = within(&parent, |cx| cx.spawn_named("CHILD", props).unwrap_err()).await;
        assert_eq!(refusal, SpawnError::Refused("no child for ada".to_owned()));
    });
}

impl io::Write for &Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        Log::write(self, String::from_utf8_lossy(line).trim().replace(", ", "; "));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Sends what this thread traces to the stage's log.
fn trace(stage: &Stage) -> (tracing::Dispatch, DefaultGuard) {
    // With a single subscriber, tracing lets any thread decide for all whether a line of code is of interest.
    let second = tracing::Dispatch::new(tracing_subscriber::fmt().finish());
    let subscriber = tracing_subscriber::fmt()
        .with_ansi(false)
        .without_time()
        .with_target(false)
        .with_writer(Arc::new(stage.log.clone()));
    (second, tracing::subscriber::set_default(subscriber.finish()))
}

#[test]
fn a_trace_follows_a_message_from_actor_to_actor() {
    play(async |stage| {
        let _tracing = trace(&stage);
        let [a, b] = ["a", "b"].map(|name| stage.system.spawn_named(name, stage.props(name).traced()).unwrap());
        let relay = run(move |_, _| give(&b, [run(|_, _| tracing::info!("arrived"))]));
        tracing::info_span!("request").in_scope(|| give(&a, [relay]));
        assert_eq!(stage.seen_with("arrived").await, "INFO request:receive{actor=a}:receive{actor=b}: arrived");
    });
}

#[test]
fn a_flood_of_dead_letters_makes_a_few_lines() {
    play(async |stage| {
        let _tracing = trace(&stage);
        let a = stage.puppet("a").await;
        a.pid().poison();
        (0..100).for_each(|_| _ = a.try_tell(Note(1)));
        assert_eq!(stage.seen().await.matches("WARN dead letter").count(), 3);
        advance(SECOND).await;
        a.try_tell(Note(1)).unwrap_err();
        assert!(stage.seen_with("WARN").await.ends_with("suppressed=97"));
    });
}

#[test]
fn an_ask_without_an_answer_is_logged_with_its_type_and_its_actor() {
    play(async |stage| {
        let _tracing = trace(&stage);
        let a = stage.system.spawn_named("a", stage.props("a")).unwrap();
        a.ask(|_: quorate_actor::Reply<()>| Note(1)).await.unwrap_err();
        let line = stage.seen_with("WARN").await;
        assert!(line.contains("all::kernel::") && line.contains(r#"for the actor "a": the actor dropped"#), "{line}");
    });
}
