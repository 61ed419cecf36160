//! Real threads and the real clock. Whatever the interleaving, each message is handled once or its sender is told.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use quorate_actor::router::Routing;
use quorate_actor::{Actor, Context, Failure, Mailbox, Overflow, Props, SendError, Strategy, System};
use tokio::task::JoinSet;

const SENDERS: usize = 4;
const MESSAGES: u64 = 5_000;

/// Counts messages, and checks that those of each sender come in order.
struct Tally {
    handled: Arc<AtomicU64>,
    last: [u64; SENDERS],
}

impl Actor for Tally {
    type Message = (usize, u64);

    async fn receive(&mut self, _: &mut Context<Self>, (sender, number): (usize, u64)) -> Result<(), Failure> {
        assert!(std::mem::replace(&mut self.last[sender], number) < number);
        self.handled.fetch_add(1, Relaxed);
        if number % 1_000 == 0 { Err(Failure::new("a restart now and then")) } else { Ok(()) }
    }
}

fn tally() -> (Props<Tally>, Arc<AtomicU64>) {
    let handled = Arc::new(AtomicU64::new(0));
    let shared = handled.clone();
    let props = Props::new(move || Tally { handled: shared.clone(), last: [0; SENDERS] });
    (props.supervised(Strategy::one_for_one().unlimited()).mailbox(Mailbox::bounded(32, Overflow::Wait)), handled)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn exactly_what_try_tell_accepts_is_handled() {
    let (system, (props, handled)) = (System::new(), tally());
    let tally = system.spawn(props).unwrap();
    let send = |sender| (1..=MESSAGES).filter(|number| tally.try_tell((sender, *number)).is_ok()).count() as u64;
    let accepted: u64 = std::thread::scope(|scope| {
        let threads = Vec::from_iter((0..SENDERS).map(|sender| scope.spawn(move || send(sender))));
        threads.into_iter().map(|thread| thread.join().unwrap()).sum()
    });
    system.shutdown().await;
    assert_eq!(handled.load(Relaxed), accepted);
    let mut refused = system.metrics().dead_letters;
    refused.remove(&SendError::Failed);
    assert_eq!(accepted + refused.values().sum::<u64>(), SENDERS as u64 * MESSAGES);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_pool_that_is_resized_under_load_loses_nothing() {
    let (system, (props, handled)) = (System::new(), tally());
    let pool = system.spawn_pool(Routing::round_robin(), 1, props).await.unwrap();
    let mut senders = JoinSet::new();
    for sender in 0..SENDERS {
        let pool = pool.clone();
        senders.spawn(async move {
            for number in 1..=MESSAGES {
                pool.address().tell((sender, number)).await.unwrap();
                if number % 100 == 0 {
                    pool.resize(1 + (number as usize / 100 + sender) % 5).await.unwrap();
                }
            }
        });
    }
    senders.join_all().await;
    system.shutdown().await;
    assert_eq!(handled.load(Relaxed), SENDERS as u64 * MESSAGES);
}
