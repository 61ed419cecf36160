//! Tell, ask, forward, senders and headers.

use quorate_actor::testkit::Probe;
use quorate_actor::{ASK_TIMEOUT, AskError, Envelope, Mailbox, Overflow, Reply, SendError};
use tokio::time::Instant;

use crate::kernel::stage::Order::{self, Count, Note};
use crate::kernel::stage::{SECOND, give, hold, play, run, within};

#[test]
fn messages_arrive_in_order_also_through_an_adapter() {
    play(async |stage| {
        let mut probe = Probe::<u64>::new(&stage.system);
        let (direct, adapted) = (probe.address(), probe.address().adapt(|number: u32| u64::from(number)));
        for number in (0..1_000).step_by(2) {
            direct.tell(number.into()).await.unwrap();
            adapted.tell(number + 1).await.unwrap();
        }
        assert_eq!(probe.expect_many(1_000).await, Vec::from_iter(0..1_000));
    });
}

#[test]
fn each_asker_gets_its_own_answer() {
    play(async |stage| {
        let mut server = Probe::<(u32, Reply<u32>)>::new(&stage.system);
        let asks = Vec::from_iter((0..10).map(|number| server.address().ask(|reply| (number, reply))));
        server.expect_many(10).await.into_iter().rev().for_each(|(number, reply)| reply.send(number));
        for (number, ask) in (0..).zip(asks) {
            assert_eq!(ask.await, Ok(number));
        }
    });
}

#[test]
fn an_ask_times_out_and_is_counted() {
    play(async |stage| {
        let mut server = Probe::<Reply<()>>::new(&stage.system);
        let (address, start) = (server.address(), Instant::now());
        assert_eq!(address.ask(|reply| reply).timeout(SECOND).await, Err(AskError::TimedOut));
        assert_eq!(start.elapsed(), SECOND);
        assert_eq!(address.ask(|reply| reply).await, Err(AskError::TimedOut));
        assert_eq!(start.elapsed(), SECOND + ASK_TIMEOUT);
        assert_eq!(stage.system.metrics().asks_timed_out, 2);
        let late = server.expect().await;
        assert!(!late.is_awaited());
        late.send(());
    });
}

#[test]
fn asks_that_overlap_time_out_each_at_its_own_time() {
    play(async |stage| {
        let (server, start) = (Probe::<Reply<()>>::new(&stage.system), Instant::now());
        let ask = async |delay: u32, timeout: u32| {
            tokio::time::sleep(delay * SECOND).await;
            assert_eq!(server.address().ask(|reply| reply).timeout(timeout * SECOND).await, Err(AskError::TimedOut));
            start.elapsed().as_secs()
        };
        assert_eq!(tokio::join!(ask(0, 9), ask(1, 2), ask(2, 9), ask(4, 0), ask(20, 1)), (9, 3, 11, 4, 21));
    });
}

#[test]
fn the_time_of_an_ask_includes_the_wait_for_room() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").mailbox(Mailbox::bounded(1, Overflow::Wait))).await;
        let _held = hold(&a).await;
        give(&a, [Note(1)]);
        assert_eq!(a.ask(Count).await, Err(AskError::TimedOut));
        assert_eq!(stage.seen().await, "lost an order (full)");
    });
}

#[test]
fn nobody_waits_for_an_answer_that_can_not_come() {
    play(async |stage| {
        let (a, start) = (stage.puppet("a").await, Instant::now());
        let crash = a.ask(|reply: Reply<()>| run(move |_, _| panic!("with {reply:?}")));
        assert_eq!(crash.await, Err(AskError::Unanswered));
        let overtaken = a.ask(Count);
        a.pid().stop();
        assert_eq!(overtaken.await, Err(AskError::Unanswered));
        assert_eq!(a.ask(Count).await, Err(AskError::Undelivered(SendError::Stopped)));
        assert!(start.elapsed() < SECOND);
    });
}

#[test]
fn a_reply_from_a_function_is_called_exactly_once() {
    play(async |stage| {
        let reply = || {
            let log = stage.log.clone();
            Reply::<u8>::from_fn(move |outcome| log.write(format!("{outcome:?}")))
        };
        reply().send(1);
        reply().fail(AskError::TimedOut);
        drop(reply());
        assert_eq!(stage.seen().await, "Ok(1), Err(TimedOut), Err(Unanswered)");
    });
}

#[test]
fn forwarding_keeps_the_sender_the_headers_and_the_way_back() {
    play(async |stage| {
        let (origin, proxy) = (stage.puppet("origin").await.pid(), stage.puppet("proxy").await);
        let mut server = Probe::<Reply<u32>>::new(&stage.system);
        let target = server.address();
        let ask = proxy.ask_with(|reply| {
            let order = run(move |_, cx| cx.forward(&target, reply).now().unwrap());
            Envelope::new(order).with_sender(origin.clone()).with_header("tenant", "acme")
        });
        let request = server.expect_envelope().await;
        assert_eq!((request.sender(), &*request.headers()["tenant"]), (Some(&origin), "acme"));
        request.message.send(7);
        assert_eq!(ask.await, Ok(7));
        // They do not stick to the next message.
        assert!(within(&proxy, |cx| cx.sender().is_none() && cx.headers().is_empty()).await);
    });
}

#[test]
fn a_request_names_its_sender_and_is_answered_by_a_message() {
    play(async |stage| {
        let (a, mut server) = (stage.puppet("a").await, Probe::<Reply<u32>>::new(&stage.system));
        for _ in 0..2 {
            let target = server.address();
            within(&a, move |cx| cx.request(&target, |reply| reply, |answer| Note(answer.unwrap_or(0)))).await;
        }
        give(&a, [Note(1)]);
        let request = server.expect_envelope().await;
        assert_eq!(request.sender(), Some(&a.pid()));
        assert_eq!(stage.seen().await, "a 1");
        request.message.send(7);
        assert_eq!(stage.seen().await, "a 7");
        tokio::time::sleep(ASK_TIMEOUT).await;
        assert_eq!(stage.seen().await, "a 0");
    });
}

#[test]
fn an_actor_does_not_wait_for_room_in_its_own_mailbox() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").mailbox(Mailbox::bounded(1, Overflow::Wait))).await;
        let outcomes =
            within(&a, |cx| [1, 2].map(|number| cx.tell(&cx.address(), Order::Note(number)).outcome())).await;
        assert_eq!(outcomes, [Some(Ok(())), Some(Err(SendError::Full))]);
        assert_eq!(stage.seen().await, "lost 2 (full), a 1");
    });
}

#[test]
fn a_boxed_error_becomes_a_failure_and_keeps_its_type() {
    let parse = || -> Result<u8, Box<dyn std::error::Error + Send + Sync>> { Ok("x".parse()?) };
    let handle = || -> Result<u8, quorate_actor::Failure> { Ok(parse()?) };
    assert!(handle().unwrap_err().downcast_ref::<std::num::ParseIntError>().is_some());
}

#[test]
fn a_long_text_in_an_error_is_cut_between_characters() {
    let detail = quorate_actor::Detail::new(format!("a{}", "é".repeat(600)));
    assert_eq!(detail.as_str(), format!("a{}", "é".repeat(511)));
}
