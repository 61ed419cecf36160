//! Singletons.

use quorate_actor::cluster::providers::Test;
use quorate_actor::cluster::{ClusterBuilder, Kind};
use quorate_actor::remote::Protocol;
use quorate_actor::testkit::Probe;
use quorate_actor::{Actor, Address, AskError, Context, Epoch, Failure, Reply, SendError, System};

use crate::services::members::{Member, until};

#[derive(Protocol)]
enum Question {
    Where(Reply<String>),
}

#[derive(Debug)]
enum Life {
    Began(Epoch),
    Ended,
}

struct Chief {
    node: String,
    lives: Address<Life>,
}

impl Actor for Chief {
    type Message = Question;

    async fn started(&mut self, cx: &mut Context<Self>) -> Result<(), Failure> {
        Ok(self.lives.try_tell(Life::Began(cx.epoch()))?)
    }

    async fn receive(&mut self, _: &mut Context<Self>, Question::Where(reply): Question) -> Result<(), Failure> {
        reply.send(self.node.clone());
        Ok(())
    }
}

impl Drop for Chief {
    fn drop(&mut self) {
        let _ = self.lives.try_tell(Life::Ended);
    }
}

fn with_chief(lives: Address<Life>) -> impl Fn(ClusterBuilder) -> ClusterBuilder {
    move |member| {
        let lives = lives.clone();
        member.singleton(Kind::new("chief", move |it| Chief {
            node: it.cluster().remote().node().to_string(),
            lives: lives.clone(),
        }))
    }
}

/// Checks that the running one ends, and that its successor begins only then. Returns the new epoch.
async fn succession(lives: &mut Probe<Life>, before: Epoch) -> Epoch {
    match lives.expect_many(2).await[..] {
        [Life::Ended, Life::Began(epoch)] if epoch > before => epoch,
        ref other => panic!("after {before}: {other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn it_starts_without_a_message_and_again_when_it_stops() {
    let mut lives = Probe::new(&System::new());
    let member = Member::start(&Test::new(), with_chief(lives.address())).await;
    let Life::Began(epoch) = lives.expect().await else { panic!("it has not begun") };
    member.singleton::<Question>("chief").pid().stop();
    succession(&mut lives, epoch).await;
}

#[tokio::test(start_paused = true)]
async fn there_is_one_at_a_time_while_members_join_leave_and_die() {
    let mut lives = Probe::new(&System::new());
    let mut members = Member::many(4, &Test::new(), with_chief(lives.address())).await;
    let mut take_host = async || {
        let runs_it = |member: &Member| member.activations().iter().any(|it| member.is_home_of(&it.kind, &it.identity));
        until(|| members.iter().any(runs_it)).await;
        let host = members.remove(members.iter().position(runs_it).unwrap());
        assert_eq!(members[0].singleton("chief").ask(Question::Where).await.unwrap(), **host.remote().node());
        let epoch = host.activations()[0].epoch;
        (host, epoch)
    };

    let (host, epoch) = take_host().await;
    let Life::Began(mut last) = lives.expect().await else { panic!("it has not begun") };
    while last != epoch {
        last = succession(&mut lives, last).await;
    }
    host.leave().await.unwrap();
    succession(&mut lives, epoch).await;

    let (host, epoch) = take_host().await;
    drop(host);
    succession(&mut lives, epoch).await;
}

#[tokio::test(start_paused = true)]
async fn no_second_one_can_be_had_by_another_identity() {
    let lives = Probe::new(&System::new());
    let member = Member::start(&Test::new(), with_chief(lives.address())).await;
    let answer = member.address("chief", "rival").ask(Question::Where).await;
    assert_eq!(answer, Err(AskError::Undelivered(SendError::Refused)));
}
