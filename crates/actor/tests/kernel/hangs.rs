//! Situations in which actors could wait for each other for ever.

use quorate_actor::testkit::advance;
use quorate_actor::{
    Actor, Address, Context, Directive, Failure, Mailbox, Overflow, Props, Reason, Reply, SendError, Strategy,
};

use crate::kernel::stage::Order::{Fail, Note};
use crate::kernel::stage::{SECOND, hold, play, within};

/// Makes its child fail, and then sends it more than its mailbox holds.
struct Feeder(Props<crate::kernel::stage::Puppet>);

impl Actor for Feeder {
    type Message = Reply<Result<(), SendError>>;

    async fn receive(&mut self, cx: &mut Context<Self>, reply: Self::Message) -> Result<(), Failure> {
        let child = cx.spawn(self.0.clone().mailbox(Mailbox::bounded(1, Overflow::Wait)))?;
        let feeding = async {
            for order in [Fail("restart"), Note(1), Note(2), Note(3)] {
                child.tell(order).await?;
            }
            Ok(())
        };
        reply.send(feeding.await);
        Ok(())
    }
}

#[test]
fn a_parent_that_waits_for_room_in_a_failed_childs_mailbox_gets_on() {
    for (strategy, outcome) in [
        (Strategy::all_for_one(), Ok(())),
        (Strategy::one_for_one().decided_by_parent(), Err(SendError::Stopped)),
        (Strategy::one_for_one().always(Directive::Escalate), Err(SendError::Stopped)),
    ] {
        play(async |stage| {
            let child = stage.props("c").supervised(strategy);
            let parent = stage.system.spawn(Props::new(move || Feeder(child.clone()))).unwrap();
            assert_eq!(parent.ask(|reply| reply).timeout(60 * SECOND).await, Ok(outcome));
        });
    }
}

#[test]
fn only_the_descendant_that_hangs_is_killed() {
    play(async |stage| {
        let root = stage.puppet("root").await;
        let middle = stage.child(&root, stage.props("middle").child_stop_timeout(15 * SECOND)).await;
        let leaf = stage.child(&middle, stage.props("leaf")).await;
        let _held = hold(&leaf).await;
        root.pid().stop();
        assert_eq!(leaf.pid().terminated().await, Reason::Killed);
        assert_eq!(middle.pid().terminated().await, Reason::Stopped);
        assert_eq!(root.pid().terminated().await, Reason::Stopped);
    });
}

#[test]
fn poison_ends_an_actor_that_never_starts() {
    play(async |stage| {
        let props = stage.props_with("a", |hook| if hook == "started" { Err(Failure::new("no")) } else { Ok(()) });
        let actor = stage.spawn(props.supervised(Strategy::one_for_one().backoff(SECOND, SECOND).unlimited())).await;
        actor.pid().poison();
        advance(2 * SECOND).await;
        assert_eq!(stage.system.actors(), []);
    });
}

#[test]
fn an_actor_does_not_wait_for_room_in_its_own_mailbox_behind_an_adapter() {
    play(async |stage| {
        let actor = stage.spawn(stage.props("a").mailbox(Mailbox::bounded(1, Overflow::Wait))).await;
        let outcomes = within(&actor, |cx| {
            let notes: Address<u32> = cx.address().adapt(Note);
            [1, 2].map(|number| cx.tell(&notes, number).outcome())
        });
        assert_eq!(outcomes.await, [Some(Ok(())), Some(Err(SendError::Full))]);
    });
}
