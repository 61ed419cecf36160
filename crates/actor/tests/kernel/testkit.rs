//! The test kit must fail when it should. All other tests here show that it passes when it should.

use std::future::pending;

use quorate_actor::testkit::{self, Probe};

use crate::kernel::stage::SECOND;

fn with_probe(test: impl AsyncFnOnce(Probe<u32>)) {
    testkit::run(async |system| test(Probe::named(&system, "probe").with_patience(SECOND)).await);
}

#[test]
#[should_panic = "expected a u32, but none came within 1s"]
fn a_missing_message_fails() {
    with_probe(async |mut probe| _ = probe.expect().await);
}

#[test]
#[should_panic = "expected no message for 2s, but got 7"]
fn an_unwanted_message_fails() {
    with_probe(async |mut probe| {
        probe.address().tell_after(SECOND, 7);
        probe.expect_none(2 * SECOND).await;
    });
}

#[test]
#[should_panic = "expected a matching u32, but none came within 1s"]
fn other_messages_do_not_prolong_a_search() {
    with_probe(async |mut probe| {
        probe.address().tell_every(SECOND / 10, || 1);
        probe.expect_matching(|number| *number == 2).await;
    });
}

#[test]
fn a_search_skips_what_does_not_match() {
    with_probe(async |mut probe| {
        (1..=3).for_each(|number| probe.address().try_tell(number).unwrap());
        assert_eq!([probe.expect_matching(|number| *number == 2).await, probe.expect().await], [2, 3]);
    });
}

#[test]
#[should_panic = "expected probe to end, but it still runs after 1s"]
fn an_actor_that_lives_on_fails() {
    with_probe(async |probe| _ = probe.expect_terminated(&probe.address().pid()).await);
}

#[test]
#[should_panic = "the test waits for something that never happens"]
fn a_deadlock_fails() {
    testkit::run(async |_| pending::<()>().await);
}
