//! Requests over a way that loses and repeats them.

use std::time::Duration;

use quorate_actor::at_least_once::{Answers, RequestId, Sender};
use quorate_actor::{Actor, Address, AskError, Context, Failure, Props, Reply, System};
use tokio::time::Instant;

struct Add(RequestId, Reply<u64>);

struct Counter {
    count: u64,
    answers: Answers<u64>,
}

impl Actor for Counter {
    type Message = Add;

    async fn receive(&mut self, _: &mut Context<Self>, Add(id, reply): Add) -> Result<(), Failure> {
        if self.answers.is_new(id) {
            self.count += 1;
            self.answers.record(id, self.count);
        }
        self.answers.reply(id, reply);
        Ok(())
    }
}

fn counter(system: &System, senders: usize) -> Address<Add> {
    system.spawn(Props::new(move || Counter { count: 0, answers: Answers::remembering(senders) })).unwrap()
}

/// Makes one request, and returns its id.
async fn add(counter: &Address<Add>, sender: &mut Sender) -> RequestId {
    let mut last = None;
    sender.ask(counter, |id, reply| Add(*last.insert(id), reply)).await.unwrap();
    last.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_request_whose_answers_are_lost_takes_effect_once() {
    let system = System::new();
    let (counter, mut sender) = (counter(&system, 10), Sender::new(&system));
    for expected in 1..=3 {
        let (mut tries, mut lost) = (0, Vec::new());
        let answer = sender.ask(&counter, |id, reply| {
            tries += 1;
            if tries == 3 {
                return Add(id, reply);
            }
            lost.push(reply);
            Add(id, Reply::from_fn(drop))
        });
        assert_eq!((answer.await, tries), (Ok(expected), 3));
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_copy_of_an_earlier_request_changes_nothing() {
    let system = System::new();
    let (counter, mut sender) = (counter(&system, 10), Sender::new(&system));
    let (first, second) = (add(&counter, &mut sender).await, add(&counter, &mut sender).await);
    assert_eq!(counter.ask(|reply| Add(first, reply)).await, Err(AskError::Unanswered));
    assert_eq!(counter.ask(|reply| Add(second, reply)).await, Ok(2));
}

#[tokio::test(start_paused = true)]
async fn the_oldest_senders_are_forgotten() {
    let system = System::new();
    let (counter, mut ids) = (counter(&system, 2), Vec::new());
    for _ in 0..5 {
        ids.push(add(&counter, &mut Sender::new(&system)).await);
    }
    assert_eq!(counter.ask(|reply| Add(ids[3], reply)).await, Ok(4));
    assert_eq!(counter.ask(|reply| Add(ids[0], reply)).await, Ok(6));
}

#[tokio::test(start_paused = true)]
async fn a_sender_gives_up_when_its_patience_ends() {
    let system = System::new();
    let (counter, started) = (counter(&system, 10), Instant::now());
    counter.pid().stop();
    counter.pid().terminated().await;
    let outcome = Sender::new(&system).patience(Duration::from_secs(10)).ask(&counter, Add).await;
    assert!(matches!(outcome, Err(AskError::Undelivered(_))), "{outcome:?}");
    assert_eq!(started.elapsed().as_secs(), 9);
}
