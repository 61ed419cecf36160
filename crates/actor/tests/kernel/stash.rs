//! The stash, and behaviours.

use quorate_actor::testkit::Probe;
use quorate_actor::{Actor, Address, Behavior, Context, Envelope, Failure, Props, StashFull};

use crate::kernel::stage::Order::{self, Note};
use crate::kernel::stage::{give, play, run, within};

fn stash(order: Order) -> Order {
    run(|_, cx| cx.stash(order).unwrap())
}

#[test]
fn stashed_messages_come_back_oldest_first_and_before_the_mailbox() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        a.send(Envelope::new(stash(run(|a, cx| a.say(&cx.headers()["who"])))).with_header("who", "Ada")).await.unwrap();
        give(&a, [stash(Note(1)), stash(Note(2)), Note(3), run(|_, cx| cx.unstash_all()), Note(4)]);
        assert_eq!(stage.seen().await, "a 3, a Ada, a 1, a 2, a 4");
    });
}

#[test]
fn the_stash_is_bounded() {
    play(async |stage| {
        let a = stage.spawn(stage.props("a").stash_capacity(1)).await;
        let outcomes = within(&a, |cx| (cx.stash(Note(1)), cx.stash(Note(2)), cx.stash_len())).await;
        assert_eq!(outcomes, (Ok(()), Err(StashFull { capacity: 1 }), 1));
        assert_eq!(stage.seen().await, "lost 2 (full)");
    });
}

#[test]
fn a_restart_unstashes_and_an_end_makes_dead_letters() {
    play(async |stage| {
        let a = stage.puppet("a").await;
        give(&a, [stash(Note(1)), stash(Note(2)), Order::Fail("oops"), Note(3), stash(Note(4))]);
        assert_eq!(stage.seen().await, "a restarting (oops), a dropped, a started, a 1, a 2, a 3");
        a.pid().poison();
        assert_eq!(stage.seen_with("lost").await, "lost 4 (stopped)");
    });
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Mood {
    Calm,
    Cross,
    Asleep,
}

/// Says in which mood it hears each word. Asleep, it keeps them for later.
struct Listener(Behavior<Mood>, Address<(Mood, &'static str)>);

impl Actor for Listener {
    type Message = &'static str;

    async fn receive(&mut self, cx: &mut Context<Self>, word: &'static str) -> Result<(), Failure> {
        match (*self.0.current(), word) {
            (_, "wake") => {
                self.0.pop();
                cx.unstash_all();
            }
            (Mood::Asleep, word) => cx.stash(word)?,
            (_, "sleep") => self.0.push(Mood::Asleep),
            (_, "insult") => self.0.switch(Mood::Cross),
            (mood, word) => self.1.tell((mood, word)).await?,
        }
        Ok(())
    }
}

#[test]
fn an_actor_returns_to_the_behaviour_below() {
    play(async |stage| {
        let mut heard = Probe::new(&stage.system);
        let address = heard.address();
        let listener = stage.system.spawn(Props::new(move || Listener(Behavior::new(Mood::Calm), address.clone())));
        for word in ["one", "insult", "sleep", "two", "wake", "wake", "three"] {
            listener.as_ref().unwrap().tell(word).await.unwrap();
        }
        assert_eq!(heard.expect_many(3).await, [(Mood::Calm, "one"), (Mood::Cross, "two"), (Mood::Cross, "three")]);
    });
}

#[test]
fn switching_clears_the_stack() {
    let mut behavior = Behavior::new(0);
    (1..=3).for_each(|level| behavior.push(level));
    assert_eq!([behavior.pop(), behavior.pop()], [Some(3), Some(2)]);
    behavior.switch(9);
    assert_eq!((behavior.pop(), *behavior.current()), (None, 9));
}

#[test]
#[should_panic = "pushed and not popped"]
fn the_stack_is_bounded() {
    let mut behavior = Behavior::new(0);
    (0..Behavior::<usize>::DEPTH_MAX).for_each(|level| behavior.push(level));
}
